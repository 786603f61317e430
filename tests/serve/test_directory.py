"""A member owns one subdirectory, and acknowledges only what that can keep (rules R88 and R89)."""

import json
import mmap
import os
import re
import shutil
import signal
import socket
import time
from pathlib import Path

import pytest

from budget import trace_syncs
from disks import PAGE, add_foreign_files, used_bytes, zero
from load import Load
from members import (
    LACONIC,
    PORTS,
    TOOLS,
    Lab,
    Member,
    assert_same_keys,
    found,
    leader_first,
    page,
    run,
    stop,
    until,
)
from rpc import PATIENCE, fails, put
from snapshots import restored, save
from users import CHEAP, add_user

NO_DIRECTORY = "UNAVAILABLE", "has lost its data folder"


def fill(member: Member, count: int = 50, size: int = 100) -> None:
    for number in range(count):
        member.client.put(b"k%03d" % number, bytes([number]) * size)


def count(member: Member) -> int:
    member.wait_until_ready()
    return len(member.client.call("Range", key=b"k", range_end=b"l").kvs)


def empty(directory: Path) -> None:
    """Does what `kubeadm reset` does."""
    for path in directory.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()


@pytest.mark.parametrize("size", [1, 3])
def test_r88_the_operators_files_change_nothing_and_stay_as_they_are(lab: Lab, size: int) -> None:
    members = lab.cluster("--snapshot-count=10", size=size)
    fill(members[0])
    stop(*members, how=signal.SIGTERM)
    checks = [add_foreign_files(member.directory) for member in members]
    for member in members:
        member.start()
    for member, assert_unchanged in zip(members, checks, strict=True):
        assert count(member) == 50
        member.client.call("Defragment")
        assert "repairing" not in member.process.log()
        assert_unchanged()


def test_r88_a_new_member_takes_no_file_for_its_own(lab: Lab) -> None:
    member = Member(lab)
    member.directory.mkdir()
    assert_unchanged = add_foreign_files(member.directory)
    before = set(os.listdir(member.directory))
    found([member])
    assert_unchanged()
    assert set(os.listdir(member.directory)) - before == {"identity", "laconic", "member"}


def test_r88_the_subdirectory_is_no_data_directory_and_needs_its_name(lab: Lab) -> None:
    stop(member := lab.single(), how=signal.SIGTERM)
    assert "name that directory" in run(*member.command, f"--data-dir={member.files}", status=2)
    for directory in member.directory, member.files, lab.directory:
        assert "verdict" in json.loads(run(LACONIC, "doctor", directory, "--json", status=None))
    new = Member(lab)
    new.directory.mkdir()
    new.files.write_text("the program")
    assert "rename the file" in run(*new.command, status=4)
    assert os.listdir(new.directory) == ["laconic"]


def test_r89_a_lone_member_without_its_directory_refuses_writes_and_gives_a_backup(
    lab: Lab,
) -> None:
    fill(member := lab.single(), 30, 200_000)
    member.client.call("Defragment")
    # After a start, no client has read the older files.
    member.restart()
    empty(member.directory)
    # Even the first write is refused, although it may come before the member knows.
    with fails(*NO_DIRECTORY):
        member.client.put(b"late")
    with fails(*NO_DIRECTORY):
        member.client.put(b"later")
    assert "DATA FOLDER LOST" in page(member.metrics, "/readyz")[1]
    assert page(member.metrics, "/livez")[0] == 200
    health = TOOLS / "etcd-3.7/etcdctl", f"--endpoints={member.url}", "endpoint", "health"
    assert "unhealthy" in run(*health, status=1)
    assert count(restored(lab, "laconic", save(member))) == 30
    assert "30 keys" in run(
        LACONIC, "backup", lab.directory / "backups", f"--endpoints={member.url}"
    )
    member.process.signal(signal.SIGTERM)
    assert member.process.wait() == 0
    assert os.listdir(member.directory) == []


def test_r89_a_low_soft_limit_on_open_files_does_not_cost_the_last_backup(lab: Lab) -> None:
    fill(member := lab.single(), 100, 500_000)
    member.client.call("Defragment")
    member.command[:0] = "sh", "-c", 'ulimit -Sn 47; exec "$@"', "sh"
    member.restart()

    empty(member.directory)

    assert count(restored(lab, "laconic", save(member))) == 100


@pytest.mark.parametrize(("limit", "is_too_low"), [(3439, True), (3440, False)])
def test_r89_a_member_names_the_limit_on_open_files_that_its_quota_needs(
    lab: Lab, limit: int, is_too_low: bool
) -> None:
    member = Member(lab)
    member.command[:0] = "sh", "-c", f'ulimit -n {limit}; exec "$@"', "sh"
    found([member])

    assert ("LimitNOFILE to at least 3440" in member.process.log()) == is_too_low


def test_r88_a_member_creates_no_file_in_its_emptied_subdirectory(lab: Lab) -> None:
    fill(member := lab.single())
    empty(member.files)
    member.process.wait_for("the data directory was deleted")
    # A stop saves the history.
    member.process.signal(signal.SIGTERM)
    assert member.process.wait() == 0
    assert os.listdir(member.files) == []


@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_r89_a_member_outlives_a_job_that_deletes_old_files(lab: Lab, how: signal.Signals) -> None:
    fill(member := lab.single(), 10, 200_000)
    member.client.call("Defragment")
    recent = max(member.files.glob("log-*"))
    for file in list(member.directory.rglob("*")):
        if file.is_file() and file != recent:
            file.unlink()
    member.client.put(b"k-late")
    if how == signal.SIGKILL:
        member.process.wait_for("identity: the file was deleted")
        until(lambda: not deleted_but_open(member))
        member.client.call("Defragment")
    stop(member, how=how)
    member.start()
    assert count(member) == 11


def test_r89_a_slow_reset_that_begins_with_the_identity_leaves_nothing(lab: Lab) -> None:
    fill(member := lab.single(), 50, 200_000)
    for file in member.files.glob("identity*"):
        file.unlink()
    for file in list(member.files.iterdir()):
        time.sleep(0.2)
        file.unlink()
    member.process.signal(signal.SIGTERM)
    assert member.process.wait() == 0
    assert os.listdir(member.files) == []


def test_r89_a_slow_reset_that_ends_with_the_identity_is_not_undone(lab: Lab) -> None:
    fill(member := lab.single())
    until((member.files / "history").exists)
    # The member looks at its files before each save.
    member.client.call("Defragment")
    identities = list(member.files.glob("identity*"))
    for file in set(member.files.iterdir()).difference(identities):
        file.unlink()
    member.process.wait_for("the file was deleted")
    member.client.call("Defragment")
    for file in identities:
        file.unlink()
    with fails(*NO_DIRECTORY):
        member.client.put(b"late")


def test_r89_an_idle_member_of_which_only_the_history_is_left_keeps_its_keys(lab: Lab) -> None:
    fill(member := lab.single())
    until((history := member.files / "history").exists)
    member.client.call("Defragment")
    for file in set(member.files.iterdir()) - {history}:
        file.unlink()
    stop(member, how=signal.SIGTERM)
    member.start()
    assert count(member) == 50


def test_r89_a_member_without_its_directory_counts_for_no_quorum(lab: Lab) -> None:
    victim, *others = lab.cluster()
    fill(victim)
    empty(victim.directory)
    victim.process.wait_for("the data directory was deleted")
    others[0].client.put(b"k-with-two")
    leader, follower = leader_first(others)
    stop(follower)
    with fails("UNAVAILABLE", ""):
        leader.client.put(b"alone")
    follower.start()
    assert count(follower) == 51
    assert os.listdir(victim.directory) == []


@pytest.mark.parametrize("size", [1, 3])
def test_r89_root_gets_a_backup_after_all_directories_are_deleted(lab: Lab, size: int) -> None:
    members = lab.cluster(CHEAP, size=size)
    fill(members[0])
    add_user(members[0].client, "root")
    # Nobody has logged in, so the cluster has no key for tokens yet.
    members[0].client.call("AuthEnable")
    for member in members:
        empty(member.directory)
    for member in members:
        member.process.wait_for("the data directory was deleted")
    for member in members:
        backup = LACONIC, "backup", lab.directory / member.name.upper(), "--user=root:ROOT"
        assert "50 keys" in run(*backup, f"--endpoints={member.url}")


def test_a_carry_replaces_no_store(lab: Lab) -> None:
    stop(one := lab.single(), other := lab.single())
    before = sorted(lab.directory.rglob("*"))
    assert "nothing was moved" in run(
        LACONIC, "move", "carry", one.directory, other.directory, status=2
    )
    missing = lab.directory / "missing"
    assert "does not exist" in run(LACONIC, "move", "carry", missing, other.directory, status=2)
    assert sorted(lab.directory.rglob("*")) == before


def test_r89_a_member_serves_again_when_its_directory_is_moved_back(lab: Lab) -> None:
    fill(member := lab.single())
    away = member.directory.rename(lab.directory / "away")
    member.process.wait_for("the data directory was deleted or moved")
    with fails(*NO_DIRECTORY):
        member.client.put(b"refused")
    away.rename(member.directory)
    until(lambda: member.client.put(b"k-back"))
    member.restart()
    assert count(member) == 51


def test_r89_a_clean_stop_writes_a_deleted_log_again(lab: Lab) -> None:
    fill(member := lab.single())
    for file in member.files.glob("log-*"):
        file.unlink()
    member.client.put(b"k-late", b"value")
    member.process.signal(signal.SIGTERM)
    assert member.process.wait() == 0
    member.start()
    assert count(member) == 51


@pytest.mark.extended
def test_r89_a_stop_and_its_supervisors_wait_for_a_slow_repair(lab: Lab) -> None:
    systemd = lab.cleanup.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
    systemd.bind(path := str(lab.directory / "notify"))
    systemd.settimeout(PATIENCE)
    port = next(PORTS)
    command = LACONIC, "cluster", "data", "--port", port
    cluster = lab.spawn("first", *command, env={"NOTIFY_SOCKET": path})
    cluster.wait_for("is ready")
    lab.connect(f"127.0.0.1:{port}").put(b"key", b"value")
    for name in "m1", "m2", "m3":
        pid = (lab.directory / f"data/{name}.pid").read_text().strip()
        threads = Path(f"/proc/{pid}/task").iterdir()
        saver = next(it.name for it in threads if (it / "comm").read_text() == "snapshot\n")
        # The first sync of the repair takes longer than any other wait of a stop.
        delay = "inject=fdatasync:delay_enter=20s:when=1"
        lab.spawn(name, "strace", "-e", delay, "-p", saver).wait_for("attached")
    for file in lab.directory.glob("data/m?/laconic/log-*"):
        file.unlink()
    cluster.signal(signal.SIGINT)
    assert cluster.wait() == 0
    lab.spawn("second", *command).wait_for("is ready")
    assert until(lambda: lab.connect(f"127.0.0.1:{port}").get(b"key")) == b"value"
    assert "m1 repairs its files before it stops" in cluster.log()
    notices = [systemd.recv(100).strip() for _ in range(6)]
    assert notices.count(b"EXTEND_TIMEOUT_USEC=3600000000") == 3


def deleted_but_open(member: Member) -> list[str]:
    targets = map(os.path.realpath, Path(f"/proc/{member.process.child.pid}/fd").iterdir())
    return [path for path in targets if path.startswith(str(member.files)) and "(deleted)" in path]


@pytest.mark.parametrize("pattern", ["log-*", "values-*", "state-*", "snapshot-*", "*-0*"])
@pytest.mark.parametrize("how", [signal.SIGTERM, signal.SIGKILL])
def test_r89_every_deleted_file_is_written_again(
    lab: Lab, pattern: str, how: signal.Signals
) -> None:
    member = lab.single()
    for number in range(20):
        member.client.put(b"k-copied-%d" % number, bytes(50_000))
        member.client.put(b"filler", bytes(150_000))
    member.client.call("Compact", revision=member.client.put(b"filler"))
    member.client.call("Defragment")
    fill(member, 30, 200_000)
    assert "repairing" not in member.process.log()
    deleted = list(member.files.glob(pattern))
    assert deleted
    for file in deleted:
        file.unlink()
    if how == signal.SIGKILL:
        member.process.wait_for("the file was deleted")
        until(lambda: not deleted_but_open(member))
        until(lambda: any(member.files.glob("state-*[0-9]")))
        until(lambda: any(member.files.glob("snapshot-*[0-9]")))
    stop(member, how=how)
    member.start()
    assert count(member) == 50


@pytest.mark.parametrize("pattern", ["log-*", "state-*", "snapshot-*"])
@pytest.mark.parametrize("change", ["replaced", "shorter"])
def test_r89_a_replaced_or_truncated_file_is_written_again(
    lab: Lab, pattern: str, change: str
) -> None:
    fill(member := lab.single(), 10, 200_000)
    member.client.call("Defragment")
    for file in list(member.files.glob(pattern)):
        if change == "replaced":
            os.rename(shutil.copy(file, lab.directory), file)
        else:
            os.truncate(file, 0)
    member.process.wait_for(change)
    member.client.put(b"k-late", b"value")
    stop(member, how=signal.SIGTERM)
    member.start()
    assert count(member) == 11


def test_r89_a_stop_waits_for_the_room_that_its_repair_needs(lab: Lab) -> None:
    member = Member(lab)
    # A disk of this size has no reserve.
    run("mount", "-m", "-t", "tmpfs", "-o", "size=20M", "disk", member.directory)
    lab.cleanup.callback(run, "umount", "--lazy", member.directory)
    found([member])
    fill(member, 10, 200_000)
    filler = member.directory / "filler"
    run("dd", "if=/dev/zero", f"of={filler}", "bs=4K", "count=6000", status=1)
    for file in member.files.glob("log-*"):
        file.unlink()
    until(lambda: re.search("cannot save a snapshot|too full to clean up", member.process.log()))
    member.process.signal(signal.SIGTERM)
    member.process.wait_for("the stop waits for a repair")
    filler.unlink()
    assert member.process.wait() == 0
    member.start()
    assert count(member) == 10


def test_r89_a_repair_ends_although_an_entry_cannot_be_committed(lab: Lab) -> None:
    leader, *followers = lab.cluster()
    fill(leader)
    stop(*followers)
    leader.client.method("Put").future({"key": b"uncommitted"}, 1).exception()
    for file in leader.files.glob("log-*"):
        file.unlink()
    leader.process.signal(signal.SIGTERM)
    assert leader.process.wait() == 0
    for member in leader, *followers:
        member.start()
    assert count(leader) == 50


@pytest.mark.parametrize("has_lost_log", [False, pytest.param(True, marks=pytest.mark.extended)])
def test_r89_a_stop_waits_for_no_absent_member(lab: Lab, has_lost_log: bool) -> None:
    *others, last = members = lab.cluster()
    fill(last, 30, 200_000)
    last.client.call("Defragment")
    # After a start, the values are only on the disk.
    last.restart()
    stop(*others)
    oldest, *newer = sorted(last.files.glob("log-*"))
    os.truncate(oldest, 0)
    if has_lost_log:
        for file in newer:
            file.unlink()
    last.process.signal(signal.SIGTERM)
    assert last.process.wait() == 0

    # A member that had lost the end of its log could not form a majority with one other member.
    for member in members[1:]:
        member.start()
    assert count(last) == 30


@pytest.mark.parametrize("is_stopped", [False, True])
def test_r89_a_directory_that_returns_gets_its_deleted_files_back(
    lab: Lab, is_stopped: bool
) -> None:
    fill(member := lab.single(), 20, 200_000)
    member.client.call("Defragment")
    away = member.files.rename(lab.directory / "away")
    member.process.wait_for("the data directory was deleted or moved")
    for file in away.glob("*-0*"):
        file.unlink()
    if is_stopped:
        trace_syncs(lab, member, "-e", "inject=fdatasync:delay_enter=400ms")
    away.rename(member.files)
    if is_stopped:
        stop(member, how=signal.SIGTERM)
        member.start()
    until(lambda: member.client.put(b"k-back"))
    assert count(member) == 21


def test_r89_writes_during_the_repair_of_a_deleted_log_are_kept(lab: Lab) -> None:
    load = Load(lab, [member := lab.single()])
    load.progress()
    for file in member.files.glob("log-*"):
        file.unlink()
    member.process.wait_for("saved a snapshot")
    load.finish([member])
    stop(member, how=signal.SIGTERM)
    member.start()
    member.wait_until_ready()
    load.finish([member])


def test_r61_the_scrub_reads_the_device_and_not_the_cache(lab: Lab) -> None:
    member, image = Member(lab), lab.directory / "image"
    run("mkfs.ext4", "-q", image, "200M")
    run("mount", "-m", "-o", "loop", image, member.directory)
    lab.cleanup.callback(run, "umount", "--lazy", member.directory)
    found([member], "--scrub-period=2s")
    values = {b"k%04d" % it: b"value%04d:" % it + os.urandom(1_000) for it in range(2_000)}
    pairs = list(values.items())
    for first in range(0, len(pairs), 100):
        member.client.call("Txn", success=[put(*pair) for pair in pairs[first : first + 100]])
        member.client.put(b"junk", os.urandom(300_000))
    # A clean-up writes the values through the cache, which keeps them in large folios.
    member.client.call("Compact", revision=member.client.put(b"junk"), physical=True)
    member.client.call("Defragment")
    run("sync", "-f", member.directory)
    with image.open("r+b") as file, mmap.mmap(file.fileno(), 0) as device:
        while (at := device.find(b"value0525:")) >= 0:
            device[at] = 0
    member.process.wait_for("repaired damaged values")
    assert member.client.get(b"k0525") == values[b"k0525"]


@pytest.mark.parametrize("best", ["damaged", "intact"])
def test_r67_members_that_wait_for_each_other_name_one_command(lab: Lab, best: str) -> None:
    first, second, intact = members = lab.cluster()
    fill(first, 10)
    assert_same_keys(members)
    running = members if best == "intact" else [first, second]
    if best == "damaged":
        stop(intact, how=signal.SIGTERM)
    fill(first, 20)
    for _ in range(3):
        first.client.put(b"filler", os.urandom(4 * PAGE))
    assert_same_keys(running)
    stop(*running, how=signal.SIGTERM)
    for member in first, second:
        (member.files / "term").unlink()
        log = member.files / "log-00000001"
        zero(log, used_bytes(log) - 6 * PAGE, pages=7)
    for member in members:
        member.start()

    def advised(member: Member) -> str:
        member.process.wait_for("wait for each other. Start ")
        return member.process.log().rpartition("wait for each other. Start ")[2].split()[0]

    (name,) = set(map(advised, members))
    chosen = next(member for member in members if member.name == name)
    assert (chosen is intact) == (best == "intact")
    doctor = LACONIC, "doctor", f"--endpoints={intact.url}", "--json"
    command = f"Start {name} once with --force-new-cluster"
    until(lambda: command in json.loads(run(*doctor, status=1))["troubles"][0]["advice"])
    stop(chosen)
    chosen.start("--force-new-cluster")
    assert count(chosen) == 20
