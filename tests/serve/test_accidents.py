"""Bad pages, old directories and outdated figures lose no write (rules R78 to R83)."""

import os
import shutil
import signal
from functools import partial
from pathlib import Path

import pytest

from disks import PAGE, used_bytes, zero
from members import (
    Lab,
    Member,
    assert_same_keys,
    directory_bytes,
    found,
    initial_cluster,
    leader_first,
    move_leader,
    run,
    stop,
    until,
)
from rpc import ALL, PATIENCE, fails, put

KEYS = 60
MIB = 1 << 20


def write(member: Member) -> None:
    for number in range(KEYS):
        until(partial(member.client.put, b"k%02d" % number, b"v" * 300))


def count(member: Member) -> int:
    member.wait_until_ready()
    return int(member.client.call("Range", key=b"k", range_end=b"l").count)


def settled(lab: Lab) -> list[Member]:
    members = lab.cluster()
    for member in members:
        member.process.wait_for("ready to serve")
    return members


def copy_of(member: Member) -> Path:
    return Path(shutil.copytree(member.directory, f"{member.directory}.copy"))


def put_back(member: Member, copy: Path | None) -> None:
    shutil.rmtree(member.directory)
    if copy:
        copy.rename(member.directory)


def with_state_file(member: Member) -> Path:
    """Stops the member once its log has given up its first segment."""
    for _ in range(3):
        member.client.put(b"filler", bytes(600_000))
    member.client.call("Defragment")
    stop(member)
    assert any(member.files.glob("snapshot-*"))
    return max(member.files.glob("state-*"))


def move_leader_to(members: list[Member], target: Member) -> bool:
    move_leader(members, target)
    return True


def test_r78_the_last_page_of_the_only_running_copy_is_restored(lab: Lab) -> None:
    victim, keeper, behind = lab.cluster()
    stop(behind)
    write(victim)
    stop(victim, keeper)
    log = max(victim.files.glob("log-*"))
    zero(log, used_bytes(log) - 1)
    victim.start()
    behind.start()
    assert count(behind) == KEYS
    assert victim.metric("laconic_repairs_total", "log") == 1


def test_r78_a_lone_member_restores_its_state_file(lab: Lab) -> None:
    member = lab.single()
    write(member)
    zero(with_state_file(member), 0)
    member.start()
    assert count(member) == KEYS
    assert member.metric("laconic_repairs_total", "index") == 1


@pytest.mark.parametrize("is_empty", [False, True])
def test_r80_an_outdated_directory_waits_and_catches_up(lab: Lab, is_empty: bool) -> None:
    keeper, victim, behind = members = settled(lab)
    stop(victim)
    copy = copy_of(victim)
    victim.start()
    # This write needs the other two, so one has stored the other's start.
    stop(keeper)
    assert_same_keys([behind, victim])
    keeper.start()
    stop(behind)
    write(keeper)
    stop(keeper, victim)
    put_back(victim, None if is_empty else copy)
    for _ in range(3):
        stop(victim)
        victim.start()
        until(victim.id)
    behind.start()
    victim.process.wait_for("another member knows a later state of this directory")
    keeper.start()
    assert [count(member) for member in members] == [KEYS] * 3


def test_r80_members_that_began_anew_stop_when_the_intact_one_returns(lab: Lab) -> None:
    keeper, *others = members = settled(lab)
    write(keeper)
    stop(*members)
    for member in others:
        put_back(member, None)
    for _ in range(3):
        stop(*others)
        for member in others:
            member.start()
        until(lambda: others[0].client.put(b"k00", b"forked"))
        assert_same_keys(others)
    keeper.start()
    for member in others:
        assert member.process.wait() == 4
        assert "has been in use since" in run(*member.command, status=4)
    keeper.process.wait_for("has an old or empty directory")
    stop(keeper)
    keeper.start("--force-new-cluster")
    assert (count(keeper), keeper.client.get(b"k00")) == (KEYS, b"v" * 300)


def test_r80_a_copy_of_another_members_directory_is_refused(lab: Lab) -> None:
    one, other = lab.cluster(size=2)
    stop(one, other)
    put_back(other, copy_of(one))
    assert f"and not to {other.name}" in run(*other.command, status=4)


def test_r81_a_member_keeps_the_writes_that_the_leader_lacks(lab: Lab) -> None:
    keeper, *others = members = settled(lab)
    assert_same_keys(members)
    # Like the images of running machines, these copies are from after the last start.
    copies = [copy_of(member) for member in others]
    write(keeper)
    stop(keeper, how=signal.SIGTERM)
    stop(*others)
    for member, copy in zip(others, copies, strict=True):
        put_back(member, copy)
        member.start()
    # The keeper may have seen a new leader as it stopped, and their term must be later.
    for member in others * 2:
        until(partial(move_leader_to, others, member))
    keeper.start()
    keeper.process.wait_for("the leader lacks writes that this member has committed")
    until(lambda: others[0].client.call("Alarm").alarms)
    with fails("UNAVAILABLE", ""):
        keeper.client.get(b"k00")
    stop(*members)
    keeper.start("--force-new-cluster")
    assert count(keeper) == KEYS


def test_r82_giving_up_entries_says_how_many_and_keeps_the_files(lab: Lab) -> None:
    member = lab.single()
    write(member)
    stop(member)
    log = member.files / "log-00000001"
    zero(log, 5 * PAGE, pages=2)
    values = log.read_bytes().count(b"v" * 300)
    refusal = run(*member.command, status=4)
    member.start("--force-new-cluster")
    left = count(member)
    assert f"gives up {KEYS - left} entries" in refusal and f"the {left} keys" in refusal
    member.client.call("Defragment")
    member.restart()
    assert (member.files / "aside-1" / log.name).read_bytes().count(b"v" * 300) == values


def test_r82_no_advice_puts_an_empty_store_in_place_of_a_damaged_one(lab: Lab) -> None:
    member = lab.single()
    write(member)
    with_state_file(member).unlink()
    before = {file: file.read_bytes().count(b"v" * 300) for file in member.files.iterdir()}
    assert sum(before.values()) >= KEYS
    assert "--force-new-cluster" not in run(*member.command, status=4)
    assert "--restore" in run(*member.command, "--force-new-cluster", status=4)
    assert {file: file.read_bytes().count(b"v" * 300) for file in before} == before


def test_r67_the_founder_of_a_grown_cluster_still_knows_the_others(lab: Lab) -> None:
    founder = lab.single()
    members = [founder]
    for member in Member(lab), Member(lab):
        founder.client.call("MemberAdd", peerURLs=[member.peer_url])
        members.append(member)
        member.start(initial_cluster(members), "--initial-cluster-state=existing")
        member.process.wait_for("ready to serve")
    write(founder)
    with_state_file(founder)
    for file in founder.files.iterdir():
        if file.name != "identity":
            file.unlink()
    founder.start()
    assert count(founder) == KEYS


def test_r83_a_follower_decides_by_what_the_leader_has_answered(lab: Lab) -> None:
    members = lab.cluster("--quota-backend-bytes=1000000")
    for attempt in range(4):
        leader, *followers = leader_first(members)
        follower = followers[attempt % 2].client
        follower.put(b"k", bytes(900_000))
        revision = leader.client.call("DeleteRange", **ALL).header.revision
        leader.client.call("Compact", revision=revision)
    for attempt in range(4):
        revision = leader.client.put(b"k")
        leader.client.call("Compact", revision=revision)
        if attempt % 2:
            assert follower.call("HashKV").compact_revision == revision
        create = {"create_request": {"key": b"k", "start_revision": revision - 1}}
        responses = follower.method("Watch")(iter([create]), PATIENCE)
        assert next(it for it in responses if it.events or it.canceled).compact_revision == revision


@pytest.mark.parametrize("disk", ["ext4 with only its reserve", "ramfs"])
def test_r83_a_clean_up_uses_the_room_that_it_really_has(lab: Lab, disk: str) -> None:
    point, image = lab.directory / "disk", lab.directory / "image"
    point.mkdir()
    if disk == "ramfs":
        run("mount", "-t", "ramfs", "disk", point)
    else:
        run("mkfs.ext4", "-q", "-m30", image, "400M")
        run("mount", "-o", "loop", image, point)
    lab.cleanup.callback(run, "umount", "--lazy", point)
    member = Member(lab)
    member.directory.symlink_to(point)
    found([member])
    for number in range(20):
        member.client.call("Txn", success=[put(b"k%d" % number, os.urandom(MIB))])
    if disk != "ramfs":
        run("fallocate", "-l", shutil.disk_usage(point).free + 20 * MIB, point / "other")
    assert shutil.disk_usage(point).free == 0
    before = directory_bytes(member)
    member.client.call("Compact", revision=member.client.call("DeleteRange", **ALL).header.revision)
    member.client.call("Defragment")
    assert directory_bytes(member) < before - 15 * MIB
