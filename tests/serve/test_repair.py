"""Damaged values, slow reads, and the bounds on a member's disk and memory."""

import os
import shutil
import signal
from pathlib import Path

import pytest

from members import Lab, Member, assert_same_keys, directory_bytes, found, leader_first, run, until
from rpc import ALL, PATIENCE, fails, put

MIB = 1 << 20
MARKED = b"the value that gets damaged"


def fill(member: Member, prefix: bytes, megabytes: int) -> None:
    value = os.urandom(100_000)
    for batch in range(megabytes):
        puts = [put(prefix + b"/%d/%d" % (number, batch), value) for number in range(10)]
        member.client.call("Txn", success=puts)


def compact(member: Member) -> None:
    member.client.call("Compact", revision=member.client.call("Status").header.revision)


def store_cold(members: list[Member], values: dict[bytes, bytes]) -> None:
    """Afterwards neither the memory nor the log of any member has these values."""
    for key, value in values.items():
        members[0].client.put(key, value)
    fill(members[0], b"filler", 8)
    for member in members:
        member.client.get(b"filler")
        member.client.call("Defragment")


def files_with(member: Member, value: bytes) -> list[Path]:
    files = [*member.files.glob("log-*"), *member.files.glob("values-*")]
    return [file for file in files if value in file.read_bytes()]


def damage(member: Member, value: bytes) -> None:
    (path,) = files_with(member, value)
    with path.open("r+b") as file:
        os.pwrite(file.fileno(), b"T", path.read_bytes().find(value))


def small_disk(lab: Lab, megabytes: int) -> Member:
    member = Member(lab)
    member.directory.mkdir()
    run("mount", "-t", "tmpfs", "-o", f"size={megabytes}m", "disk", member.directory)
    lab.cleanup.callback(run, "umount", "--lazy", member.directory)
    return found([member])[0]


def fill_disk(member: Member, *, with_reserve: bool = True) -> int:
    """Gives all free space to the file `other`, and returns its size."""
    # A running member could write, or make its reserve anew, before the disk is full.
    member.process.signal(signal.SIGSTOP)
    os.waitpid(member.process.child.pid, os.WUNTRACED)
    if not with_reserve:
        (member.files / "reserve").unlink()
    free = shutil.disk_usage(member.directory).free
    run("fallocate", "-l", free, member.directory / "other")
    member.process.signal(signal.SIGCONT)
    return free


def test_r61_each_kind_of_request_gets_a_repaired_value(lab: Lab) -> None:
    members = lab.cluster()
    values = {key: MARKED + key for key in (b"get", b"watch", b"previous", b"kept", b"ordered")}
    store_cold(members, values)
    damaged = members[1]
    for value in values.values():
        damage(damaged, value)
    client = damaged.client
    assert client.get(b"get") == values[b"get"]
    create = {"create_request": {"key": b"watch", "start_revision": 1}}
    responses = client.method("Watch")(iter([create]), PATIENCE)
    assert next(it for it in responses if it.events).events[0].kv.value == values[b"watch"]
    assert client.call("Put", key=b"previous", prev_kv=True).prev_kv.value == values[b"previous"]
    members[0].client.call("Put", key=b"kept", ignore_value=True)
    greater = {"key": b"ordered", "target": 3, "result": 1, "value": MARKED}
    assert client.call("Txn", compare=[greater], success=[put(b"done")]).succeeded
    assert_same_keys(members)
    assert damaged.metric("laconic_repairs_total", "value") >= len(values)
    until(lambda: damaged.metric("laconic_damaged_files_total") >= 1)


def test_r61_the_scrub_repairs_what_no_client_reads(lab: Lab) -> None:
    members = lab.cluster("--scrub-period=1s")
    store_cold(members, {b"key": MARKED})
    damage(members[0], MARKED)
    until(lambda: files_with(members[0], MARKED))
    members[0].process.wait_for("repaired damaged values from member")


def test_r61_a_lost_value_is_named_and_a_backup_can_leave_it_out(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"lost\n", b"an earlier value")
    store_cold([member], {b"lost\n": MARKED, b"sound": b"yes"})
    damage(member, MARKED)
    with fails("DATA_LOSS", "cannot read a value"):
        member.client.call("Put", key=b"lost\n", ignore_value=True)
    (error,) = member.client.call("Status").errors
    assert '"lost\\n" is lost' in error
    until(lambda: member.metric("laconic_lost_values") == 1)

    member.command.append("--backup-without-lost-values")
    member.restart()
    backup = lab.directory / "backup"
    member.etcdctl("snapshot", "save", backup)
    (restored,) = found([Member(lab)], f"--restore={backup}")
    assert (restored.client.get(b"lost\n"), restored.client.get(b"sound")) == (None, b"yes")

    member.client.put(b"lost\n", b"new")
    assert not member.client.call("Status").errors


@pytest.mark.parametrize("how", ["delete", "empty"])
def test_r61_a_lone_member_replaces_the_log_that_it_writes_to(lab: Lab, how: str) -> None:
    member = lab.single()
    member.client.put(b"before", b"1")
    (log,) = member.files.glob("log-*")
    if how == "delete":
        log.unlink()
    else:
        os.truncate(log, 0)
    until(lambda: any(member.files.glob("snapshot-*")))
    member.client.put(b"after", b"2")
    member.restart()
    assert (member.client.get(b"before"), member.client.get(b"after")) == (b"1", b"2")


def test_r65_a_compaction_at_the_deletion_frees_everything(lab: Lab) -> None:
    member = lab.single()
    fill(member, b"k", 80)
    member.client.call("DeleteRange", **ALL)
    compact(member)
    until(lambda: directory_bytes(member) < 40 * MIB)


def test_r65_a_clean_up_works_on_a_full_disk(lab: Lab) -> None:
    member = small_disk(lab, 160)
    fill(member, b"k", 80)
    member.client.call("Defragment")
    free = fill_disk(member)
    member.client.call("DeleteRange", key=b"k/3", range_end=b"l")
    compact(member)
    member.client.call("Defragment")
    size = member.client.call("Status").dbSize
    assert directory_bytes(member) - free < 1.2 * size + 20 * MIB


def test_r65_defragment_says_that_the_disk_is_too_full(lab: Lab) -> None:
    member = small_disk(lab, 100)
    fill(member, b"k", 40)
    member.client.call("DeleteRange", key=b"k/3", range_end=b"l")
    fill_disk(member, with_reserve=False)
    compact(member)
    with fails("RESOURCE_EXHAUSTED", "too full to clean up"):
        member.client.call("Defragment")
    (member.directory / "other").unlink()
    member.client.call("Defragment")


def test_r65_a_stopped_backup_keeps_only_its_own_files(lab: Lab) -> None:
    member = lab.single()
    fill(member, b"old", 20)
    backup = lab.directory / "backup"
    reader = lab.spawn("backup", "etcdctl", "--endpoints", member.url, "snapshot", "save", backup)
    part = backup.with_suffix(".part")
    while not (backup.exists() or (part.exists() and part.stat().st_size)):
        pass
    reader.signal(signal.SIGSTOP)
    for _ in range(10):
        fill(member, b"new", 10)
        compact(member)
    size = member.client.call("Status").dbSize
    until(lambda: directory_bytes(member) < 2 * size + 40 * MIB)
    reader.signal(signal.SIGCONT)
    assert reader.wait() == 0


@pytest.mark.parametrize("restarts", [False, True])
def test_r66_ignore_value_leaves_the_values_on_disk(lab: Lab, restarts: bool) -> None:
    member = lab.single()
    fill(member, b"k", 100)
    before = member.process.memory("RssAnon")
    for number in range(10):
        keys = [b"k/%d/%d" % (number, batch) for batch in range(100)]
        puts = [{"request_put": {"key": key, "ignore_value": True}} for key in keys]
        member.client.call("Txn", success=puts)
    if restarts:
        member.restart()
    assert member.process.memory("RssAnon") < before + 30 * MIB


def test_a_follower_without_room_for_a_snapshot_says_so(lab: Lab) -> None:
    members = [Member(lab) for _ in range(3)]
    late = members[0]
    late.directory.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=20m", "disk", late.directory)
    lab.cleanup.callback(run, "umount", "--lazy", late.directory)
    found(members, "--snapshot-count=5")
    late.process.kill()
    fill(leader_first(members[1:])[0], b"k", 30)
    for member in members[1:]:
        member.restart()
    late.start()
    late.process.wait_for("no room for the snapshot")
    until(lambda: "no room for the snapshot" in " ".join(late.client.call("Status").errors))
    run("mount", "-o", "remount,size=200m", late.directory)
    assert_same_keys(members)


def test_r70_the_responses_of_writes_wait_for_room(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"large", os.urandom(MIB))
    before = member.process.memory("VmHWM")
    txn = {"success": [put(b"small"), *[{"request_range": {"key": b"large"}}] * 20]}
    calls = [member.client.method("Txn").future(txn, PATIENCE) for _ in range(30)]
    while calls:
        assert len(calls.pop().result().responses) == 21
    assert member.process.memory("VmHWM") < before + 300 * MIB
