"""Damages files as a disk does, and adds files as an operator does."""

import contextlib
import os
from collections.abc import Callable, Iterator
from pathlib import Path

from members import Member, run

PAGE = 4096


def used_bytes(file: Path) -> int:
    """The length of the part before the zeros at its end."""
    return len(file.read_bytes().rstrip(b"\0"))


def zero(file: Path, at: int, pages: int = 1) -> None:
    """Zeroes the page with the byte `at`, and those that follow it."""
    begin = at - at % PAGE
    with file.open("r+b") as opened:
        os.pwrite(opened.fileno(), bytes(min(pages * PAGE, file.stat().st_size - begin)), begin)


def add_foreign_files(folder: Path) -> Callable[[], None]:
    """Adds files whose names are like a member's. The result asserts that they have not changed."""
    names = ["log-20261229", "log-1", "state-00000000000020261229", "values-20261229"]
    names += ["damaged-copy.tar.gz", "salvage/notes", "outdated/notes", "forked/notes"]
    names += ["laconic.new"]
    contents = {name: os.urandom(20_000) for name in names} | {"snapshot-20261229": b""}
    for name, content in contents.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_bytes(content)
        (folder / name).chmod(0o644)
    os.mkfifo(folder / "snapshot-20261230")

    def assert_unchanged() -> None:
        assert {name: (folder / name).read_bytes() for name in contents} == contents
        assert {(folder / name).stat().st_mode & 0o777 for name in contents} == {0o644}

    return assert_unchanged


def mount_own_disk(member: Member) -> None:
    run("mkfs.ext4", "-q", image := member.lab.folder / f"{member.name}.disk", "200M")
    run("mount", "-m", "-o", "loop", image, member.folder)
    member.lab.cleanup.callback(run, "umount", "--lazy", member.folder)


@contextlib.contextmanager
def frozen(member: Member) -> Iterator[None]:
    """Makes every write to the member's own disk wait."""
    assert member.folder.is_mount()
    run("fsfreeze", "--freeze", member.folder)
    try:
        yield
    finally:
        run("fsfreeze", "--unfreeze", member.folder)
