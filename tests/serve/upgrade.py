"""A rolling upgrade from the program $OLD. The script `upgrade` runs this."""

import os
import shutil
import signal
import time

import pytest

from load import Load
from members import LACONIC, Lab, Member, assert_same_keys, found, leader_first, until
from rpc import fails


def restart(member: Member, load: Load, program: str) -> None:
    member.process.signal(signal.SIGTERM)
    assert member.process.wait() == 0
    load.progress()
    # The leader keeps its messages to a member that is down for 2 s.
    time.sleep(2.5)
    member.command[0] = program
    member.start()
    member.wait_until_ready()
    load.progress()


def elect(member: Member, members: list[Member]) -> None:
    until(lambda: [leader_first(members)[0].client.call("MoveLeader", targetID=member.id())])


@pytest.mark.parametrize("first", ["leader", "follower"])
@pytest.mark.parametrize("catch_up", ["log", "snapshot"])
def test_rolling_upgrade_under_load_loses_no_write(lab: Lab, first: str, catch_up: str) -> None:
    members = [Member(lab) for _ in range(3)]
    for member in members:
        member.command[0] = os.environ["OLD"]
    members = found(members, f"--snapshot-count={20 if catch_up == 'snapshot' else 100_000}")
    one, two, three = members if first == "leader" else members[::-1]
    # The old program rejects the default authority, which is the list of addresses.
    load = Load(lab, members, default_authority="members")
    load.progress()
    # The new program follows the old one.
    restart(one, load, LACONIC)
    # The old program follows the new one, and catches up from it.
    elect(one, members)
    restart(three, load, os.environ["OLD"])
    restart(two, load, LACONIC)
    # The last old member leads until its turn.
    elect(three, members)
    load.progress()
    restart(three, load, LACONIC)
    load.finish(members)
    assert_same_keys(members)
    if catch_up == "snapshot":
        assert all("received a snapshot" in member.process.log() for member in members)
    print(f"{len(load.written)} writes were acknowledged, and {len(load.failures)} calls failed")


def test_old_member_never_meets_users_or_roles(lab: Lab) -> None:
    members = [Member(lab) for _ in range(3)]
    for member in members:
        member.command[0] = os.environ["OLD"]
    found(members)

    def change(member: Member, program: str) -> None:
        member.process.kill()
        member.command[0] = program
        member.start()

    *new, last = members
    for member in new:
        change(member, LACONIC)
        member.wait_until_ready()
    with fails("FAILED_PRECONDITION", "running and upgraded"):
        new[0].client.call("RoleAdd", name="first")
    new[0].client.call("AuthDisable")
    assert_same_keys(members)
    last.process.kill()
    shutil.copytree(last.folder, lab.folder / "old")
    change(last, LACONIC)
    last.wait_until_ready()
    until(lambda: new[0].client.call("RoleAdd", name="first"))
    last.command.append("--data-dir=old")
    change(last, os.environ["OLD"])
    for member in new:
        member.process.wait_for("every member needs a newer Laconic")
