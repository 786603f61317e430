"""Damages files as a disk does, and adds files as an operator does."""

import contextlib
import os
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from members import Lab, Member, run

PAGE = 4096


def used_bytes(file: Path) -> int:
    """The length of the part before the zeros at its end."""
    return len(file.read_bytes().rstrip(b"\0"))


def zero(file: Path, at: int, pages: int = 1) -> None:
    """Zeroes the page with the byte `at`, and those that follow it."""
    begin = at - at % PAGE
    with file.open("r+b") as opened:
        os.pwrite(opened.fileno(), bytes(min(pages * PAGE, file.stat().st_size - begin)), begin)


def add_foreign_files(directory: Path) -> Callable[[], None]:
    """Adds files whose names are like a member's. The result asserts that they have not changed."""
    names = ["log-20261229", "log-1", "state-00000000000020261229", "values-20261229"]
    names += ["damaged-copy.tar.gz", "salvage/notes", "outdated/notes", "forked/notes"]
    names += ["laconic.new"]
    contents = {name: os.urandom(20_000) for name in names} | {"snapshot-20261229": b""}
    for name, content in contents.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_bytes(content)
        (directory / name).chmod(0o644)
    os.mkfifo(directory / "snapshot-20261230")

    def assert_unchanged() -> None:
        assert {name: (directory / name).read_bytes() for name in contents} == contents
        assert {(directory / name).stat().st_mode & 0o777 for name in contents} == {0o644}

    return assert_unchanged


def mount_own_disk(member: Member) -> None:
    run("mkfs.ext4", "-q", image := member.lab.directory / f"{member.name}.disk", "200M")
    run("mount", "-m", "-o", "loop", image, member.directory)
    member.lab.cleanup.callback(run, "umount", "--lazy", member.directory)


def mount_disk_on_disk(member: Member) -> Path:
    """Gives the member a disk whose image is on another file system, and returns that one. While
    it is frozen, the member's writes reach the page cache, and only its syncs wait."""
    below = member.lab.directory / f"{member.name}.below"
    for image, point, size in (
        (below.with_suffix(".disk"), below, "900M"),
        (below / "disk", member.directory, "500M"),
    ):
        run("mkfs.ext4", "-q", "-O", "^has_journal", image, size)
        run("mount", "-m", "-o", "loop,noinit_itable", image, point)
        member.lab.cleanup.callback(run, "umount", "--lazy", point)
    return below


@contextlib.contextmanager
def lab_in_memory() -> Iterator[Lab]:
    """A lab whose members share no real disk with other programs. Call `isolate` first."""
    with tempfile.TemporaryDirectory() as directory, (lab := Lab(Path(directory))).cleanup:
        run("mount", "-t", "tmpfs", "disk", directory)
        lab.cleanup.callback(run, "umount", "--lazy", directory)
        yield lab


@contextlib.contextmanager
def frozen_at(point: Path) -> Iterator[None]:
    """Makes every write to the file system at this mount point wait."""
    assert point.is_mount()
    run("fsfreeze", "--freeze", point)
    try:
        yield
    finally:
        run("fsfreeze", "--unfreeze", point)


def frozen(member: Member) -> contextlib.AbstractContextManager[None]:
    """Makes every write to the member's own disk wait."""
    return frozen_at(member.directory)
