"""Runs the benchmarks' client against members, and measures what they use."""

import contextlib
import json
import os
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from certificates import Authority
from members import ROOT, Lab, Member

Figures = dict[str, float]

CLIENT = os.environ.get("CLIENT", ROOT / "target/tools/bench-client/bin/client")
QUOTA = "--quota-backend-bytes=17000000000"


@contextlib.contextmanager
def new_lab() -> Iterator[Lab]:
    with tempfile.TemporaryDirectory() as directory, (lab := Lab(Path(directory))).cleanup:
        yield lab


@dataclass(frozen=True)
class Access:
    """How the client connects."""

    authority: Authority | None = None
    """With one, it uses TLS."""
    logs_in: bool = False

    def variables(self) -> dict[str, str]:
        variables = {"LOG_IN": "1"} if self.logs_in else {}
        if tls := self.authority:
            variables |= {"TLS_CA": str(tls.ca), "TLS_CERT": str(tls.cert), "TLS_KEY": str(tls.key)}
        return variables


PLAIN = Access()


def start(
    operation: str,
    in_flight: int,
    seconds: int,
    size: int,
    to: Sequence[Member],
    access: Access = PLAIN,
) -> subprocess.Popen[str]:
    """Starts the client, and returns after its set-up."""
    variables = os.environ | access.variables()
    words = map(str, [CLIENT, operation, in_flight, seconds, size, *(one.address for one in to)])
    client = subprocess.Popen(list(words), stdout=subprocess.PIPE, text=True, env=variables)
    to[0].lab.cleanup.callback(client.kill)
    assert client.stdout and (client.stdout.readline() or client.wait() == 0), "the set-up failed"
    return client


def result(client: subprocess.Popen[str]) -> Figures:
    return dict(json.loads(client.communicate()[0]))


def process_seconds(pid: int) -> float:
    """The CPU time of a process. One that has ended still has it, until it is waited for."""
    user, system = Path(f"/proc/{pid}/stat").read_text().split()[13:15]
    return (int(user) + int(system)) / os.sysconf("SC_CLK_TCK")


def cpu_seconds(members: Sequence[Member]) -> float:
    return sum(process_seconds(member.process.child.pid) for member in members)


def written(members: Sequence[Member]) -> int:
    return sum(member.process.figure("io", "write_bytes") for member in members)


def own_megabytes(members: Sequence[Member]) -> float:
    return sum(member.process.memory("RssAnon") for member in members) / 1e6


def disk_megabytes(member: Member) -> float:
    total = 0
    for file in member.files.iterdir():
        with contextlib.suppress(FileNotFoundError):
            total += file.stat().st_size
    return total / 1e6


def rounded(figure: float) -> str:
    return f"{figure:,.0f}" if figure >= 100 else f"{figure:.3g}"


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def print_head(*names: str) -> None:
    print_row(*names)
    print_row(*["---"] * len(names))
