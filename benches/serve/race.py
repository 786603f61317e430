"""Runs workloads alternately on fresh clusters of etcd and Laconic: `race [ROUNDS [WORKLOAD...]]`.

docs/research/speed.md describes the method.
"""

import os
import statistics
import sys
import time

from driving import (
    QUOTA,
    Figures,
    cell,
    cpu_seconds,
    new_lab,
    own_megabytes,
    result,
    start,
    written,
)

from members import Member, Store, isolate

SECONDS = 4
SYNCS = 1_000
WORKLOADS = {
    # The operation, the requests in flight, a size or count, and how many members are asked.
    "empty": ("empty", 1, 0, 1),
    "put-1": ("put", 1, 256, 1),
    "put-16": ("put", 16, 256, 3),
    "put-256": ("put", 256, 256, 3),
    "update-64": ("update", 64, 2_048, 3),
    "get-64": ("get", 64, 256, 3),
    "watchers-10k": ("watchers", 16, 10_000, 3),
    "fan-out": ("fan-out", 1, 1_000, 3),
    "list-20k": ("list", 1, 20_000, 1),
    "list-200k": ("list", 1, 200_000, 1),
    "put-100k": ("put", 8, 100_000, 3),
    "keys-1m": ("keys", 64, 1_000_000, 3),
    "objects-200k": ("objects", 64, 200_000, 3),
}
COLUMNS = {
    "rate": "per second",
    "p50": "median, ms",
    "p99": "p99, ms",
    "max": "longest, ms",
    "cpu": "CPU, µs each",
    "bytes": "written, kB each",
    "memory": "own memory, MB",
    "restart": "restart, s",
}


def restart(members: list[Member]) -> float:
    for member in members:
        member.process.kill()
    began = time.monotonic()
    for member in members:
        member.start()
    for member in members:
        # A new connection for each try avoids the client library's pauses.
        quick = "--dial-timeout=100ms", "--command-timeout=200ms"
        while "Error" in member.etcdctl(*quick, "get", "x", status=None):
            assert time.monotonic() < began + 120, "the cluster does not answer"
    return time.monotonic() - began


def one_round(store: Store, operation: str, in_flight: int, size: int, asked: int) -> Figures:
    with new_lab() as lab:
        members = lab.cluster(QUOTA, store=store)
        client = start(operation, in_flight, SECONDS, size, members[:asked])
        cpu, before = cpu_seconds(members), written(members)
        row = result(client)
        assert row["errors"] == 0, f"{store} failed {row['errors']} requests"
        row["cpu"] = (cpu_seconds(members) - cpu) * 1e6 / row["done"]
        row["bytes"] = (written(members) - before) / 1e3 / row["done"]
        row["memory"] = own_megabytes(members)
        row["restart"] = restart(members) if operation in ("keys", "objects") else 0
        return row


def bare_sync() -> float:
    """The median time to overwrite and sync one block, in milliseconds."""
    with new_lab() as lab, (lab.folder / "file").open("wb", buffering=0) as file:
        times = []
        for _ in range(SYNCS):
            began = time.perf_counter()
            os.pwrite(file.fileno(), bytes(4_096), 0)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - began)
        return statistics.median(times) * 1e3


def main() -> None:
    isolate()
    print(f"A bare write and sync takes {bare_sync():.2f} ms. Cells: etcd / Laconic (ratio).\n")
    print("| workload |", " | ".join(COLUMNS.values()), "|\n|" + " --- |" * (len(COLUMNS) + 1))
    for name in sys.argv[2:] or WORKLOADS:
        stores: tuple[Store, Store] = "etcd", "laconic"
        count = int(sys.argv[1]) if sys.argv[1:] else 3
        rounds = [[one_round(store, *WORKLOADS[name]) for store in stores] for _ in range(count)]
        cells = [
            cell(*(statistics.median(pair[side][column] for pair in rounds) for side in range(2)))
            for column in COLUMNS
        ]
        print(f"| `{name}` |", " | ".join(cells), "|", flush=True)


if __name__ == "__main__":
    main()
