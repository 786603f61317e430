"""Long-running commands whose terminal closes, as when SSH drops."""

import os
import signal
import subprocess

import pytest

from members import LACONIC, Lab, Member, run, until
from rpc import PATIENCE

COMMANDS = [
    "campaign --minutes 10",
    "campaign --store --minutes 10",
    "cluster data",
    "lab",
    "replica 4730 0000 0001 0002",
    "serve",
    "sim all --repeat 1000",
    "sim advanced-4 --real",
    "top 127.0.0.1:1",
    "tune simple-2 --out tuned",
    "watch etcd",
]


def listeners() -> set[str]:
    """The addresses of this worker that take connections. An earlier test may have left one."""
    return {line.split()[3] for line in run("ss", "-Htln").splitlines()}


@pytest.mark.parametrize("command", COMMANDS)
@pytest.mark.parametrize("hangup", [True, False], ids=["with SIGHUP", "then SIGTERM"])
def test_command_ends_after_its_terminal_closes(lab: Lab, command: str, hangup: bool) -> None:
    before = listeners()
    user, terminal = os.openpty()
    # The kernel sends SIGHUP only if this is the controlling terminal.
    words = ["setsid", *["--ctty"] * hangup, LACONIC, *command.split()]
    # nohup ignores SIGHUP, and its children inherit that. This restores the default.
    words = ["env", "--default-signal=HUP", *words]
    child = subprocess.Popen(
        words, stdin=terminal, stdout=terminal, stderr=terminal, cwd=lab.directory
    )
    lab.cleanup.callback(child.kill)
    os.close(terminal)
    with pytest.raises(subprocess.TimeoutExpired):
        child.wait(1)
    os.close(user)
    if not hangup:
        child.terminate()
    assert child.wait(PATIENCE) not in (101, -signal.SIGABRT), "it panicked"
    until(lambda: listeners() <= before)


def test_cluster_under_nohup_survives_a_hangup(lab: Lab) -> None:
    port = (member := Member(lab)).port
    cluster = lab.spawn("cluster", "nohup", LACONIC, "cluster", "data", "--port", port)
    cluster.wait_for("is ready")
    cluster.signal(signal.SIGHUP)
    os.kill(int((lab.directory / "data/m1.pid").read_text()), signal.SIGKILL)
    cluster.wait_for("m1 restarts")
    assert until(lambda: member.client.put(b"a")) == 2
