"""Breaks a real etcd, and follows the doctor's steps as they are printed."""

import json
import os
import re
import shutil
import signal

import pytest

from advice import Operator, quoted
from disks import PAGE, zero
from members import LACONIC, Lab, Member, Store, found, leader_first, run, stop, until
from rpc import PATIENCE, fails

pytestmark = [
    pytest.mark.extended,
    pytest.mark.usefixtures("undisturbed"),
    pytest.mark.parametrize("version", ["etcd-3.5", "etcd"]),
]
KEYS = {b"/kept/%d" % number: b"%d" % number * 500 for number in range(50)}


def assert_all_keys(*members: Member) -> None:
    for member in members:
        member.wait_until_ready()
        assert {key: member.client.get(key) for key in KEYS} == KEYS
        member.client.put(b"/written")


def filled(members: list[Member]) -> list[Member]:
    for key, value in KEYS.items():
        members[0].client.put(key, value)
    assert_all_keys(*members)
    return members


def steps_for(name: str, *source: object) -> list[str]:
    """The steps for this trouble; none if the doctor does not report it as going on."""
    troubles = json.loads(run(LACONIC, "doctor", "--json", *source, status=None))["troubles"]
    current = [it for it in troubles if it["name"] == name and it["is_ongoing"]]
    return [step for trouble in current for step in trouble["steps"]]


def operator_at(*members: Member) -> Operator:
    return Operator(*members, dial_timeout=f"{PATIENCE}s")


def change_members(operator: Operator, command: str) -> str:
    """etcd refuses that until its members have been connected for five seconds."""

    def attempt() -> str | None:
        output = operator.shell(command, status=None)
        return None if "unhealthy cluster" in output else output

    output = until(attempt)
    assert "Error" not in output, output
    return output


def replace(member: Member, others: list[Member], trouble: str) -> None:
    """Lets `member` fail to start, and follows the steps for a healthy majority."""
    member.start()
    member.process.wait()
    operator = operator_at(*leader_first(others))
    steps = steps_for(trouble, member.process.path)
    # A removed member has no step that removes it, and none for a lost majority.
    if trouble == "member_removed":
        *_, check, keep, add, start = steps
        remove = ""
    else:
        *_, check, keep, remove, add, start, otherwise = steps
        assert otherwise.startswith("Only without a healthy majority")

    operator.follow(check)
    if member.files.exists():
        operator.shell(quoted(keep, "mv")[0])
    if remove:
        listing, removal = quoted(remove, "etcdctl")
        assert member.peer_url in operator.shell(listing)
        change_members(operator, removal)
    printed = change_members(operator, quoted(add, "etcdctl")[0])
    (cluster,) = re.findall(r'ETCD_INITIAL_CLUSTER="(.*)"', printed)
    member.start(*quoted(start, "--"), f"--initial-cluster={cluster}")

    assert_all_keys(member, *others)
    assert not any("member remove" in step for step in steps_for(trouble, member.process.path))


def test_a_damaged_database(lab: Lab, version: Store) -> None:
    *others, member = filled(lab.cluster(store=version))
    stop(member, how=signal.SIGTERM)
    zero(member.files / "snap/db", 2 * PAGE, pages=1_000)
    replace(member, others, "damaged_files")


def test_a_removed_member(lab: Lab, version: Store) -> None:
    *others, member = filled(lab.cluster(store=version))
    change_members(operator_at(*others), f"etcdctl member remove {member.id():x}")
    member.process.wait()
    replace(member, others, "member_removed")


def test_a_wiped_member(lab: Lab, version: Store) -> None:
    *others, member = filled(lab.cluster(store=version))
    stop(member)
    shutil.rmtree(member.directory)
    member.process.path.unlink()
    replace(member, others, "lost_folder")


def test_a_lost_majority(lab: Lab, version: Store) -> None:
    survivor, *lost = filled(lab.cluster(store=version))
    stop(*lost, survivor)
    survivor.start()
    survivor.process.wait_for("failed to publish local member")
    silent = run(LACONIC, "doctor", f"--endpoints={survivor.url}", status=4)
    assert "waiting for a majority" in silent

    *_, copy, force, _ = until(lambda: steps_for("lost_majority", survivor.process.path))
    stop(survivor)
    operator_at(survivor).shell(quoted(copy, "cp")[0])
    survivor.start(*quoted(force, "--"))
    assert_all_keys(survivor)


def test_a_full_quota_on_a_nearly_full_disk(lab: Lab, version: Store) -> None:
    tight, other, down = members = [Member(lab, version) for _ in range(3)]
    run(
        "mount",
        "-m",
        "-t",
        "tmpfs",
        "-o",
        "size=200m,mode=700",
        "disk",
        disk := lab.directory / "d",
    )
    lab.cleanup.callback(run, "umount", "--lazy", disk)
    tight.command.append(f"--data-dir={disk}/etcd")
    filled(found(members, "--quota-backend-bytes=8000000"))
    stop(down, how=signal.SIGTERM)
    leader_first([tight, other])
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        for number in range(10_000):
            tight.client.put(b"/state/%d" % (number % 20), bytes(100_000))

    room, *steps = steps_for("quota_full", f"--endpoints={tight.url}", "--for=4s")
    (junk := disk / "junk").write_bytes(bytes(shutil.disk_usage(disk).free - 1_000_000))
    (megabytes,) = re.findall(r"`df -h`.* up to ([\d.]+) MB", room)
    lacking = int(float(megabytes) * 1e6) - shutil.disk_usage(disk).free
    assert lacking > 0, "the first step must stop the operator"
    os.truncate(junk, junk.stat().st_size - lacking)

    assert down.url not in " ".join(steps)
    operator_at(tight).follow(" ".join(steps))
    assert (lab.directory / "backup.db").exists()
    assert_all_keys(tight, other)
