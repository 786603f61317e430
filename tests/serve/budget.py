"""Observes a cluster with `laconic budget`, and with tools that know nothing of it."""

import contextlib
import json
import random
import signal
import socket
import threading
import time
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from members import LACONIC, Lab, Member, Process, run

Report = dict[str, Any]


@contextlib.contextmanager
def observed(lab: Lab, member: Member, *flags: object) -> Iterator[Report]:
    """The budget of the block. The result is filled when the block ends."""
    name = f"budget{next(lab.numbers)}"
    file = lab.directory / f"{name}.json"
    words = f"--endpoints={member.url}", "--for=1h", "--format=json", "-o", file, "--out", name
    process = lab.spawn(name, LACONIC, "budget", *words, *flags)
    process.wait_for("observing")
    report: Report = {}
    yield report
    process.signal(signal.SIGINT)
    status = process.wait()
    report |= json.loads(file.read_text())[0] | {
        "status": status,
        "directory": lab.directory / name,
    }


def names(rows: Sequence[Report]) -> list[str]:
    return [row["name"] for row in rows]


def spent(report: Report, cost: str) -> int:
    return int(next(row["spent"] for row in report["costs"] if row["name"] == cost))


def postmortem(member: Member) -> Report:
    output = run(LACONIC, "postmortem", "--json", f"--endpoints={member.url}")
    return dict(json.loads(output.splitlines()[0]))


def independent_writes(member: Member, count: int, per_second: float, burst: int = 0) -> None:
    """Writes at random times, without waiting for the answers. The first `burst` leave at once."""
    put, due, draw = member.client.method("Put"), time.monotonic(), random.Random(1)
    answers = []
    for number in range(count):
        due += draw.expovariate(per_second)
        if number >= burst:
            time.sleep(max(0, due - time.monotonic()))
        answers.append(put.future({"key": b"/jobs/%d" % number, "value": b"%f" % due}))
    for answer in answers:
        answer.result()


def trace_syncs(lab: Lab, member: Member, *options: str) -> tuple[Process, Path]:
    """Attaches strace, which writes a line for each sync into the file."""
    file, pid = lab.directory / f"{member.name}.syncs", member.process.child.pid
    words = "strace", "-f", "-o", file, "-e", "trace=fsync,fdatasync", *options, "-p", pid
    process = lab.spawn(f"strace-{member.name}", *words)
    process.wait_for("attached")
    return process, file


class Capture:
    """Counts the messages to the peer ports in the packets on loopback. It must start while no
    message is on its way."""

    def __init__(self, lab: Lab, members: Sequence[Member]) -> None:
        self.ports = {member.port + 1 for member in members}
        self.segments: dict[tuple[int, int], dict[int, bytes]] = defaultdict(dict)
        self.socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x0800))
        lab.cleanup.callback(self.socket.close)
        force_receive_buffer = 33
        self.socket.setsockopt(socket.SOL_SOCKET, force_receive_buffer, 256 << 20)
        self.socket.settimeout(0.2)
        self.stopped = threading.Event()
        self.thread = threading.Thread(target=self.read, daemon=True)
        self.thread.start()

    def read(self) -> None:
        while True:
            try:
                packet = self.socket.recv(1 << 17)
            except OSError:
                if self.stopped.is_set():
                    return
                continue
            tcp = packet[4 * (packet[0] & 15) :]
            source, target = int.from_bytes(tcp[:2]), int.from_bytes(tcp[2:4])
            if packet[9] == socket.IPPROTO_TCP and target in self.ports:
                payload = tcp[4 * (tcp[12] >> 4) :]
                if payload:
                    self.segments[source, target][int.from_bytes(tcp[4:8])] = payload

    def finish(self) -> list[int]:
        """Waits for a silence, and returns the `sizes`."""
        self.stopped.set()
        self.thread.join()
        return self.sizes()

    def sizes(self) -> list[int]:
        """The size of each message so far, with its length. Empty frames only ask for a receipt."""
        sizes = []
        for segments in [it.copy() for it in list(self.segments.values())]:
            first, stream, at = next(iter(segments)), bytearray(), 0
            for number, payload in segments.items():
                start = (number - first) % (1 << 32)
                stream[start : start + len(payload)] = payload
            while at < len(stream):
                sizes.append(4 + int.from_bytes(stream[at : at + 4]))
                at += sizes[-1]
        return [size for size in sizes if size > 4]
