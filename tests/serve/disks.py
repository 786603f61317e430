"""Damages files as a disk does."""

import os
from pathlib import Path

PAGE = 4096


def used_bytes(file: Path) -> int:
    """The length of the part before the zeros at its end."""
    return len(file.read_bytes().rstrip(b"\0"))


def zero(file: Path, at: int, pages: int = 1) -> None:
    """Zeroes the page with the byte `at`, and those that follow it."""
    begin = at - at % PAGE
    with file.open("r+b") as opened:
        os.pwrite(opened.fileno(), bytes(min(pages * PAGE, file.stat().st_size - begin)), begin)
