"""Runs the benchmarks' client against members, and measures what they use."""

import contextlib
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from members import ROOT, Lab, Member

Figures = dict[str, float]

CLIENT = os.environ.get("CLIENT", ROOT / "target/serve/release/client")
QUOTA = "--quota-backend-bytes=17000000000"


@contextlib.contextmanager
def new_lab() -> Iterator[Lab]:
    with tempfile.TemporaryDirectory() as folder, (lab := Lab(Path(folder))).cleanup:
        yield lab


def start(
    operation: str, in_flight: int, seconds: int, size: int, to: Sequence[Member]
) -> subprocess.Popen[str]:
    """Starts the client, and returns after its set-up."""
    words = map(str, [CLIENT, operation, in_flight, seconds, size, *(one.address for one in to)])
    client = subprocess.Popen(list(words), stdout=subprocess.PIPE, text=True)
    to[0].lab.cleanup.callback(client.kill)
    assert client.stdout and (client.stdout.readline() or client.wait() == 0), "the set-up failed"
    return client


def result(client: subprocess.Popen[str]) -> Figures:
    return dict(json.loads(client.communicate()[0]))


def cpu_seconds(members: Sequence[Member]) -> float:
    stats = [Path(f"/proc/{one.process.child.pid}/stat").read_text().split() for one in members]
    return sum(int(stat[13]) + int(stat[14]) for stat in stats) / os.sysconf("SC_CLK_TCK")


def written(members: Sequence[Member]) -> int:
    return sum(member.process.figure("io", "write_bytes") for member in members)


def own_megabytes(members: Sequence[Member]) -> float:
    return sum(member.process.memory("RssAnon") for member in members) / 1e6


def disk_megabytes(member: Member) -> float:
    total = 0
    for file in member.folder.iterdir():
        with contextlib.suppress(FileNotFoundError):
            total += file.stat().st_size
    return total / 1e6


def cell(etcd: float, ours: float) -> str:
    shown = [f"{figure:,.0f}" if figure >= 100 else f"{figure:.3g}" for figure in (etcd, ours)]
    return f"{shown[0]} / {shown[1]} ({ours / etcd:.2f})" if etcd else ""
