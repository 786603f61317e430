"""Times `laconic budget` and `laconic doctor` on thirty days of five members in a real Prometheus.

The series are made up: the leader's disk stalls once a day, which causes an election. The status is
1 if a command takes more than 10 s, or if the report lacks an election or its cause.
"""

import json
import struct
import sys
import time
import urllib.request
from collections.abc import Callable, Iterator

from driving import new_lab

from members import LACONIC, PORTS, isolate, page, run, until

DAYS, MEMBERS = 30, 5
DAY, SCRAPE_SECONDS = 86_400, 60
STALL_SECONDS = 3
MAX_SECONDS = 10

Series = tuple[str, dict[str, str], Callable[[int], float]]
"""A name, labels, and the value at each second since the start."""


def constant(value: float) -> Callable[[int], float]:
    return lambda _: value


def stalls(second: int) -> int:
    return (second + DAY // 2) // DAY


def histogram(name: str, long_jobs: Callable[[int], float]) -> Iterator[Series]:
    """Ten jobs a second, of which all but the long ones take 1.5 ms."""
    yield f"{name}_count", {}, lambda second: 10 * second
    yield f"{name}_sum", {}, lambda second: 0.015 * second + STALL_SECONDS * long_jobs(second)
    yield f"{name}_bucket", {"le": "0.001"}, constant(0)
    for bound in (2**power / 1_000 for power in range(1, 14)):
        if bound < STALL_SECONDS:
            yield f"{name}_bucket", {"le": str(bound)}, lambda it: 10 * it - long_jobs(it)
        else:
            yield f"{name}_bucket", {"le": str(bound)}, lambda it: 10 * it
    yield f"{name}_bucket", {"le": "+Inf"}, lambda second: 10 * second


def series_of(rank: int, start: int) -> Iterator[Series]:
    """The members lead in turn."""
    yield "etcd_server_id", {"server_id": f"a{rank}"}, constant(1)
    yield "etcd_server_has_leader", {}, constant(1)
    yield "etcd_server_is_leader", {}, lambda second: stalls(second) % MEMBERS == rank
    yield "etcd_server_leader_changes_seen_total", {}, lambda second: 1 + stalls(second)
    yield "etcd_server_proposals_committed_total", {}, lambda second: 10 * second
    yield "etcd_mvcc_db_total_size_in_bytes", {}, constant(50e6)
    yield "process_start_time_seconds", {}, constant(start - 10)
    for other in (f"a{other}" for other in range(MEMBERS) if other != rank):
        yield "etcd_network_active_peers", {"Local": f"a{rank}", "Remote": other}, constant(1)
        yield "etcd_network_peer_sent_bytes_total", {"To": other}, lambda second: 900 * second

    def own_stalls(second: int) -> int:
        return (stalls(second) + MEMBERS - 1 - rank) // MEMBERS

    yield from histogram("etcd_disk_wal_fsync_duration_seconds", own_stalls)
    yield from histogram("etcd_disk_backend_commit_duration_seconds", constant(0))


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def field(number: int, content: bytes) -> bytes:
    return bytes([number << 3 | 2]) + varint(len(content)) + content


def write(address: str, labels: dict[str, str], samples: bytes) -> None:
    """Sends one series in the protocol of remote write, as a single literal of snappy."""
    pairs = (field(1, it.encode()) + field(2, labels[it].encode()) for it in sorted(labels))
    request = field(1, b"".join(field(1, pair) for pair in pairs) + samples)
    body = varint(len(request)) + b"\xfc" + struct.pack("<I", len(request) - 1) + request
    urllib.request.urlopen(f"http://{address}/api/v1/write", body).close()


def fill(address: str) -> None:
    start = int(time.time()) - DAYS * DAY
    seconds = range(0, DAYS * DAY + 1, SCRAPE_SECONDS)
    times = [b"\x10" + varint(1_000 * (start + second)) for second in seconds]
    # Each sample is a field with a double and its time.
    sample = struct.Struct(f"<3sd{len(times[0])}s").pack
    head = bytes([2 << 3 | 2, 9 + len(times[0]), 1 << 3 | 1])

    for rank in range(MEMBERS):
        for name, labels, value in series_of(rank, start):
            pairs = zip(seconds, times, strict=True)
            samples = b"".join([sample(head, value(second), at) for second, at in pairs])
            write(address, labels | {"__name__": name, "instance": f"m{rank}"}, samples)


def main() -> int:
    isolate()
    with new_lab() as lab:
        address = f"127.0.0.1:{next(PORTS)}"
        (lab.directory / "config").write_text("{}")
        # Prometheus refuses samples that are half a block older than its newest one.
        storage = "path=series", "min-block-duration=90d", "retention.time=1y"
        flags = "--config.file=config", *(f"--storage.tsdb.{flag}" for flag in storage)
        web = f"--web.listen-address={address}", "--web.enable-remote-write-receiver"
        lab.spawn("prometheus", "prometheus", *flags, *web)
        until(lambda: page(address, "/-/ready")[0] == 200)
        fill(address)

        took, outputs = {}, {}
        for command, flag in ("budget", "--format=json"), ("doctor", "--json"):
            began = time.monotonic()
            source = f"--prometheus=http://{address}"
            outputs[command] = run(LACONIC, command, source, "--since=30d", flag, status=None)
            took[command] = time.monotonic() - began
            print(f"`laconic {command}` takes {took[command]:.1f} s.")

    history = json.loads(outputs["budget"].splitlines()[0])[0]["timers"]["measured"]["history"]
    found = sum(election["cause"] == "disk_stall" for election in history)
    print(f"The report has {len(history)} of {DAYS} elections, and blames a disk for {found}.")
    return 0 if max(took.values()) <= MAX_SECONDS and found == len(history) == DAYS else 1


if __name__ == "__main__":
    sys.exit(main())
