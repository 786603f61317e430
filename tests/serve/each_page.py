"""Zeroes each page of a small directory in turn, and prints the outcomes.

tests/README.md has the table.
"""

import contextlib
import random
import shutil
import time
from collections import Counter
from pathlib import Path

import grpc
import pytest

from disks import PAGE, used_bytes, zero
from members import Lab, Member, Store, run, stop

VALUES = {b"k%02d" % number: random.Random(number).randbytes(700) for number in range(60)}
MOST_IN_A_PAGE = PAGE // 700 + 2
START_SECONDS = 20


def fill(members: list[Member]) -> None:
    """Leaves the first half of the keys in a snapshot, and the second in the log."""
    client = members[0].client
    for number, (key, value) in enumerate(VALUES.items()):
        client.put(key, value)
        if number != len(VALUES) // 2:
            continue
        for _ in range(3):
            client.put(b"filler", bytes(600_000))
        client.call("DeleteRange", key=b"filler")
        client.call("Compact", revision=client.put(b"compacted"), physical=True)
        for member in members:
            member.client.call("Defragment")


def pages_of(directory: Path) -> list[tuple[Path, int]]:
    """The pages that zeros would change."""
    pages = []
    for file in sorted(file for file in directory.rglob("*") if file.is_file()):
        content = file.read_bytes()
        for at in range(0, used_bytes(file), PAGE):
            if any(content[at : at + PAGE]):
                pages.append((file.relative_to(directory), at))
    return pages


def serves(member: Member) -> bool:
    deadline = time.monotonic() + START_SECONDS
    while member.process.child.poll() is None and time.monotonic() < deadline:
        with contextlib.suppress(grpc.RpcError):
            return bool(member.client.call("Range", 1, key=b"ready"))
        time.sleep(0.1)
    return False


def outcome(member: Member) -> str:
    if not serves(member):
        return "does not start"
    failed = []
    for key, value in VALUES.items():
        try:
            if member.client.get(key) != value:
                return "silent loss"
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.DATA_LOSS:
                return "fails later"
            failed.append(key.decode())
    assert len(failed) <= MOST_IN_A_PAGE
    assert all(key in " ".join(member.client.call("Status").errors) for key in failed)
    return "names the lost keys" if failed else "has all keys"


@pytest.mark.parametrize("size", [1, 3])
def test_each_page_in_turn(lab: Lab, store: Store, size: int) -> None:
    members = lab.cluster("--snapshot-count=40", store=store, size=size)
    victim = members[0]
    fill(members)
    stop(*members)
    saved = {member: member.directory.rename(f"{member.directory}.saved") for member in members}
    outcomes: Counter[str] = Counter()
    for name, at in pages_of(saved[victim]):
        for member in members:
            run("cp", "--archive", "--sparse=always", saved[member], member.directory)
        zero(victim.directory / name, at)
        for member in members:
            member.start()
        outcomes[found := outcome(victim)] += 1
        print(f"{name} at {at}: {found}")
        stop(*members)
        for member in members:
            shutil.rmtree(member.directory)
    print(f"{store}, {size} members: {dict(outcomes)}")
    if store == "laconic":
        alone = {"names the lost keys"} if size == 1 else set()
        assert set(outcomes) == {"has all keys"} | alone
