"""Counts what requests cost a lone member, and fails above the bounds: `instructions`.

Valgrind counts the instructions of all threads. The requests come in waves of a fixed size, each
in one write, so the counts hardly depend on the machine or on its load.
"""

import itertools
import sys
from collections.abc import Callable
from dataclasses import dataclass

from aetcd.rpc import rpc_pb2
from driving import new_lab, print_head, print_row, rounded

import http2
from members import Lab, Member, found, isolate, run
from rpc import Message

KEYS = 20_480
CALLGRIND = [
    "valgrind",
    "--tool=callgrind",
    "--instr-atstart=no",
    "--callgrind-out-file=counts",
    # Otherwise Valgrind switches threads through a pipe, and that would count.
    "--fair-sched=yes",
]


def key(number: int) -> bytes:
    return b"/registry/pods/default/pod-%09d" % number


def put(number: int) -> Message:
    return rpc_pb2.PutRequest(key=key(number), value=bytes(256))


def large_put(number: int) -> Message:
    return rpc_pb2.PutRequest(key=key(number), value=b"v" * 100_000)


def get(number: int) -> Message:
    """One of the latest keys, whose values are in memory."""
    return rpc_pb2.RangeRequest(key=key(KEYS - 1 - number * 7_919 % 4_096))


def page(number: int) -> Message:
    """One of the oldest keys, whose values have left the member's memory."""
    return rpc_pb2.RangeRequest(key=key(number), range_end=b"/registry/pods0", limit=40)


@dataclass(frozen=True)
class Requests:
    method: str
    message: Callable[[int], Message]
    count: int
    max_instructions: int
    max_system_calls: float
    """Reads and writes of files and sockets, and the writes that wake a thread."""
    wave: int = 64


ALL = {
    "put": Requests("KV/Put", put, KEYS, 83_000, 0.3),
    "get": Requests("KV/Range", get, KEYS, 67_000, 0.3),
    "page of 40": Requests("KV/Range", page, 1_024, 240_000, 4),
    "put of 100 kB": Requests("KV/Put", large_put, 512, 1_430_000, 10, wave=4),
}


def send_all(lab: Lab, member: Member, requests: Requests) -> None:
    connection = http2.Connection(lab, member.address)
    for first in range(0, requests.count, requests.wave):
        frames = []
        for number in range(first, first + requests.wave):
            stream, body = 2 * number + 1, requests.message(number).SerializeToString()
            frames.append(http2.call(stream, requests.method))
            frames.append(http2.message(stream, body, http2.END_STREAM))
        connection.send(*frames)
        # Each response fits into one frame, and a call that fails has none.
        responses = (kind for kind, _, _ in connection.frames() if kind == http2.DATA)
        assert len(list(itertools.islice(responses, requests.wave))) == requests.wave


def system_calls(member: Member) -> int:
    return member.process.figure("io", "syscr") + member.process.figure("io", "syscw")


def measure(lab: Lab, member: Member, requests: Requests) -> tuple[float, float]:
    """The instructions and the system calls for each request."""
    pid = member.process.child.pid
    run("callgrind_control", "--zero", pid)
    before = system_calls(member)
    send_all(lab, member, requests)
    calls = system_calls(member) - before
    run("callgrind_control", "--dump", pid)
    lines = max(lab.directory.glob("counts.*")).read_text().splitlines()
    (total,) = (int(line.split()[1]) for line in lines if line.startswith("totals:"))
    return total / requests.count, calls / requests.count


def main() -> None:
    isolate()
    too_costly = []
    with new_lab() as lab:
        member = Member(lab)
        member.command = CALLGRIND + member.command
        # Under Valgrind all requests would be slow, and that has costs of its own.
        found([member], "--latency-goal=10s", "--failover-goal=60s")
        run("callgrind_control", "--instr=on", member.process.child.pid)
        print_head("request", "instructions", "bound", "system calls", "bound")
        for name, requests in ALL.items():
            instructions, calls = measure(lab, member, requests)
            figures = instructions, requests.max_instructions, calls, requests.max_system_calls
            print_row(name, *map(rounded, figures))
            if instructions > requests.max_instructions or calls > requests.max_system_calls:
                too_costly.append(name)
    if too_costly:
        sys.exit(f"these cost more than their bounds: {', '.join(too_costly)}")


if __name__ == "__main__":
    main()
