"""Limits a member's CPU time or memory, with the version of cgroups that this machine has."""

import os
import tempfile
from pathlib import Path

import pytest

from members import LACONIC, Member

ROOT = Path("/sys/fs/cgroup")


class Cgroup:
    """A new cgroup with one controller. The member's next start is in it."""

    def __init__(self, member: Member, controller: str) -> None:
        lines = [line.split(":") for line in Path("/proc/self/cgroup").read_text().splitlines()]
        own = [path for _, names, path in lines if controller in names.split(",")]
        self.is_version_1 = bool(own)
        if self.is_version_1:
            parent = Path(f"{ROOT}/{controller}{own[0]}")
            has_controller = True
        else:
            # In version 2, only the root may have both processes and children with controllers.
            parent, enabled = ROOT, ROOT / "cgroup.subtree_control"
            has_controller = enabled.exists() and controller in enabled.read_text().split()
        if not has_controller or not os.access(parent, os.W_OK):
            pytest.skip(f"cannot make a cgroup with the controller {controller} in {parent}")

        self.directory = Path(tempfile.mkdtemp(prefix="laconic-", dir=parent))
        member.lab.cleanup.callback(self.directory.rmdir)
        enter = ["sh", "-ec", f'echo 0 >{self.directory}/cgroup.procs; exec "$@"', "sh"]
        member.command = enter + member.command[member.command.index(LACONIC) :]

    def limit_cpu(self, micros: int | None) -> None:
        """Allows this much CPU time in every 100 ms. `None` removes the limit."""
        file, unlimited = ("cpu.cfs_quota_us", "-1") if self.is_version_1 else ("cpu.max", "max")
        (self.directory / file).write_text(str(micros or unlimited))

    def limit_memory(self, size: int) -> None:
        file = "memory.limit_in_bytes" if self.is_version_1 else "memory.max"
        (self.directory / file).write_text(str(size))
