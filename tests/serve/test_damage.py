"""Members repair damaged files under load, without an operator (rules R61, R67 and R68)."""

import contextlib
import os
import random
import signal
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc
import pytest

from disks import PAGE, used_bytes
from load import balanced
from members import LACONIC, Lab, Member, assert_same_keys, leader_first, run, stop, until
from rpc import put

KINDS = [
    "newest segment",
    "segment of the log",
    "segment with only values",
    "snapshot-*",
    "state-*[0-9]",
    "values-*",
    "identity",
    "identity.copy",
    "term",
    "reserve",
    "member",
]
HARMS = ["flip", "shorten", "delete"]
WRITERS = 4
VALUE_BYTES = 3 * PAGE
"""Parity cannot restore that much."""
LARGE_KEYS = 40
"""Of each writer. It overwrites them in turn, so that files become sparse."""


def value_of(number: int, size: int) -> bytes:
    return number.to_bytes(8, "big") + random.Random(number).randbytes(size)


class Writers:
    """Each write makes a small key of its own, and overwrites a large one."""

    def __init__(self, lab: Lab, members: list[Member]) -> None:
        self.client, self.stopped = balanced(lab, members), threading.Event()
        self.acknowledged: list[int] = []
        pool = lab.cleanup.enter_context(ThreadPoolExecutor(WRITERS))
        lab.cleanup.callback(self.stopped.set)
        self.jobs = [pool.submit(self.work, first) for first in range(WRITERS)]

    def work(self, number: int) -> None:
        while not self.stopped.wait(0.02):
            number += WRITERS
            small = put(b"small/%09d" % number, value_of(number, 100))
            large = put(b"large/%d" % (number % (WRITERS * LARGE_KEYS)), value_of(number, 20_000))
            with contextlib.suppress(grpc.RpcError):
                self.client.call("Txn", 5, success=[small, large])
                self.acknowledged.append(number)

    def progress(self, writes: int = 20) -> None:
        goal = len(self.acknowledged) + writes
        until(lambda: len(self.acknowledged) >= goal)

    def check(self, member: Member) -> None:
        """Reads every value at `member`, which must have every acknowledged write."""
        acknowledged = set(self.acknowledged)
        found = set()
        for kv in until(lambda: member.client.call("Range", key=b"large/", range_end=b"t")).kvs:
            number = int.from_bytes(kv.value[:8], "big")
            is_small = kv.key.startswith(b"small/")
            assert kv.value == value_of(number, 100 if is_small else 20_000), kv.key
            if is_small:
                found.add(number)
        assert acknowledged <= found


def files_of(member: Member, kind: str) -> list[Path]:
    if kind == "member":
        return sorted(member.directory.glob(kind))
    if "segment" not in kind:
        return sorted(member.files.glob(kind))
    segments = sorted(member.files.glob("log-*"))
    if kind == "newest segment":
        return segments[-1:]
    first = max((int(file.name[-8:]) for file in member.files.glob("snapshot-*")), default=0)
    is_in_log = kind == "segment of the log"
    return [file for file in segments if (int(file.name[-8:]) >= first) == is_in_log]


def flip(file: Path, at: int, bit: int) -> None:
    with file.open("r+b") as opened:
        (byte,) = os.pread(opened.fileno(), 1, at) or b"\0"
        os.pwrite(opened.fileno(), bytes([byte ^ 1 << bit]), at)


def harm(file: Path, how: str, draw: random.Random) -> None:
    at = draw.randrange(used_bytes(file) or 1)
    if how == "delete":
        file.unlink()
    elif how == "shorten":
        os.truncate(file, at)
    else:
        flip(file, at, draw.randrange(8))


def harm_one(member: Member, kind: str, how: str, draw: random.Random) -> str | None:
    """Returns the file's name, or `None` if the member has no such file just now."""
    with contextlib.suppress(FileNotFoundError):
        if files := files_of(member, kind):
            harm(file := draw.choice(files), how, draw)
            return file.name
    return None


def aside_bytes(member: Member) -> int:
    return sum(file.stat().st_size for file in member.files.glob("damaged-*"))


def make_file(member: Member, kind: str, writers: Writers) -> bool:
    """Takes a step towards a file of this kind. Returns whether there is one."""
    if not files_of(member, kind):
        writers.progress(40)
        member.client.call("Compact", revision=member.client.put(b"compacted"))
        member.client.call("Defragment")
    return bool(files_of(member, kind))


def trial(members: list[Member], writers: Writers, kind: str, how: str, draw: random.Random) -> str:
    place = draw.randrange(3)
    ending = draw.choice([signal.SIGKILL, signal.SIGTERM])
    is_running = draw.random() < 0.5
    victim = leader_first(members)[place]
    name = None
    while not name:
        until(lambda: make_file(victim, kind, writers))
        if not is_running:
            stop(victim, how=ending)
        name = harm_one(victim, kind, how, draw)
        if is_running:
            writers.progress()
            writers.check(victim)
            assert victim.process.child.poll() is None
            stop(victim, how=ending)
        victim.start()
        victim.wait_until_ready()
    writers.progress()
    writers.check(victim)
    until(lambda: aside_bytes(victim) <= 7 << 20)
    role = f"{'running' if is_running else 'stopped'} {'follower' if place else 'leader'}"
    return f"{how} {name} ({kind}) of a {role}, {ending.name}"


@pytest.mark.long
def test_trials_of_each_kind_of_damage_lose_no_write(lab: Lab) -> None:
    trials = int(os.environ.get("DAMAGE_TRIALS", len(KINDS)))
    seed = int(os.environ.get("DAMAGE_SEED", 0))
    members = lab.cluster("--snapshot-count=150", "--failover-goal=1s")
    ids = [member.id() for member in members]
    writers = Writers(lab, members)
    for number in range(trials):
        # Three passes have every pair of a kind and a harm.
        passes, place = divmod(number, len(KINDS))
        how = HARMS[(seed + passes + place + 2) % len(HARMS)]
        draw = random.Random(f"{seed} {number}")
        print(f"trial {number + 1}:", trial(members, writers, KINDS[place], how, draw), flush=True)
        if number % 4 == 3:
            until(lambda: writers.client.call("Compact", revision=writers.client.put(b"compacted")))
    writers.stopped.set()
    for job in writers.jobs:
        job.result()
    for member in members:
        writers.check(member)
    assert_same_keys(members)
    assert [member.id() for member in members] == ids


def fill(member: Member, count: int) -> None:
    for number in range(count):
        member.client.put(b"%d" % number, value_of(number, VALUE_BYTES))


def assert_filled(member: Member, count: int) -> None:
    member.wait_until_ready()
    for number in range(count):
        assert member.client.get(b"%d" % number) == value_of(number, VALUE_BYTES)


def overwrite_value(member: Member, number: int) -> None:
    """Destroys more of an entry than a member can correct by itself."""
    log = member.files / "log-00000001"
    value = value_of(number, VALUE_BYTES)
    assert value in log.read_bytes()
    log.write_bytes(log.read_bytes().replace(value, b"?" * len(value)))


def test_r67_three_members_with_damage_in_different_places_restart_at_once(lab: Lab) -> None:
    members = lab.cluster()
    fill(members[0], 30)
    assert_same_keys(members)
    stop(*members, how=signal.SIGTERM)
    for member, number in zip(members, [5, 15, 25], strict=True):
        overwrite_value(member, number)
        member.start()
    for member in members:
        assert_filled(member, 30)
        member.process.wait_for("recovered the lost entries")
        assert b"?" * VALUE_BYTES in (member.files / "damaged-log-00000001").read_bytes()
        assert member.metric("laconic_repairs_total", "log") == 1


def test_r67_follower_with_only_its_identity_left_recovers_without_an_election(lab: Lab) -> None:
    leader, other, victim = members = lab.cluster("--election-timeout=10000")
    fill(leader, 10)
    term = leader.client.call("Status").raftTerm
    stop(victim)
    for file in victim.files.iterdir():
        if file.name != "identity":
            file.unlink()
    victim.start()
    assert_filled(victim, 10)
    stop(other)
    assert_same_keys([leader, victim])
    assert members[0].client.call("Status").raftTerm == term


def test_r67_entry_without_a_copy_stops_the_cluster_until_it_is_given_up(lab: Lab) -> None:
    members = lab.cluster()
    fill(members[0], 10)
    assert_same_keys(members)
    stop(*members, how=signal.SIGTERM)
    for member in members:
        overwrite_value(member, 5)
        member.start()
    members[0].process.wait_for("If no copy is left, use --force-new-cluster")
    assert not any(member.client.call("Status").leader for member in members)
    stop(*members[1:])
    # A damaged log gives not even a stale backup.
    backup = LACONIC, "backup", lab.directory / "backups", f"--endpoints={members[0].url}"
    assert "no leader" in run(*backup, "--allow-stale", status=4)
    stop(members[0])
    members[0].start("--force-new-cluster")
    assert_filled(members[0], 4)


def test_r68_lone_member_corrects_a_flipped_bit_in_every_file(lab: Lab) -> None:
    member = lab.single()
    fill(member, 10)
    member.client.call("Defragment")
    member.client.put(b"large", large := value_of(0, 1_000_000))
    for kind in "newest segment", "snapshot-*", "state-*", "identity*", "term":
        stop(member)
        assert files_of(member, kind)
        for file in files_of(member, kind):
            flip(file, used_bytes(file) // 2, 3)
        member.start()
        assert_filled(member, 10)
        assert member.client.get(b"large") == large
        assert member.metric("laconic_repairs_total") >= 1
        member.client.call("Defragment")


def test_r67_lone_member_without_a_copy_changes_nothing_and_names_the_way_out(lab: Lab) -> None:
    member = lab.single()
    fill(member, 10)
    stop(member)
    overwrite_value(member, 5)
    before = {file: file.read_bytes() for file in member.files.iterdir()}
    refusal = run(*member.command, status=4).splitlines()[-1]
    assert "log-00000001: damaged at byte" in refusal and "--force-new-cluster" in refusal
    assert {file: file.read_bytes() for file in before} == before
    member.start("--force-new-cluster")
    assert_filled(member, 4)
