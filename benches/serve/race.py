"""Runs workloads alternately on fresh clusters of etcd and Laconic: `race [ROUNDS [WORKLOAD...]]`.

Without names, the tables of `calls`, `distance` and `neighbour` follow.
docs/internals/store-speed.md describes the method.
"""

import os
import shlex
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import cache

from calls import SETUPS, print_calls
from distance import CONDITIONS, print_distances
from driving import (
    QUOTA,
    Access,
    Figures,
    cpu_seconds,
    new_lab,
    own_megabytes,
    print_head,
    print_row,
    process_seconds,
    result,
    rounded,
    start,
    written,
)
from neighbour import print_neighbours
from nodes import renewals

from certificates import Authority
from members import Lab, Member, Store, found, isolate, run

SECONDS = 4
SYNCS = 1_000
DISK_MEGABYTES = 400
# The member stays our child, and stops only at its syncs.
SLOW_SYNCS = (
    "strace -D -f --seccomp-bpf -o /dev/null -e trace=fsync,fdatasync"
    " -e inject=fsync,fdatasync:delay_enter={}ms"
)
FIGURES = {
    "rate": "per second",
    "p50": "median, ms",
    "p99": "p99, ms",
    "cpu": "CPU, µs",
    "bytes": "written, kB",
    "memory": "own memory, MB",
    "restart": "restart, s",
}


@dataclass(frozen=True)
class Workload:
    operation: str
    in_flight: int
    size: int
    """The bytes of a value, or the number of keys, watchers or nodes."""
    figures: tuple[str, ...] = ("rate",)
    """The figures that matter most."""
    members_asked: int = 3
    has_tls: bool = False
    sync_delay_ms: int = 0


WORKLOADS = {
    "put-1": Workload("put", 1, 256, ("p50",), members_asked=1),
    "put-16": Workload("put", 16, 256),
    "put-256": Workload("put", 256, 256),
    "update-64": Workload("update", 64, 2_048),
    "update-64-tls": Workload("update", 64, 2_048, has_tls=True),
    "update-64-flash": Workload("update", 64, 2_048, sync_delay_ms=5),
    "put-64k-20ms": Workload("put", 64, 64 << 10, sync_delay_ms=20),
    "put-64k-100ms": Workload("put", 64, 64 << 10, sync_delay_ms=100),
    "get-1": Workload("get", 1, 256, members_asked=1),
    "get-64": Workload("get", 64, 256),
    "watchers-10k": Workload("watchers", 16, 10_000),
    "fan-out": Workload("fan-out", 1, 1_000),
    "list-20k": Workload("list", 1, 20_000, members_asked=1),
    "list-200k": Workload("list", 1, 200_000, members_asked=1),
    "snapshot-100k": Workload("snapshot", 1, 100_000, members_asked=1),
    "snapshot-objects": Workload("backup", 1, 50_000, members_asked=1),
    "put-100k": Workload("put", 8, 100_000),
    "keys-1m": Workload("keys", 64, 1_000_000, ("memory", "restart")),
    "objects-200k": Workload("objects", 64, 200_000, ("memory", "restart")),
    "nodes-500": Workload("nodes", 1, 500, ("cpu", "p99")),
}
ONLY_IF_NAMED = "list-200k", "keys-1m"
"""etcd needs minutes for these."""


def restart(members: list[Member]) -> float:
    """Kills all members. Returns the seconds until they answer again."""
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


def cluster(lab: Lab, store: Store, load: Workload, authority: Authority | None) -> list[Member]:
    if authority:
        members = [authority.member(store=store) for _ in range(3)]
        return found(members, QUOTA, "--client-cert-auth", "--peer-client-cert-auth")
    members = [Member(lab, store) for _ in range(3)]
    if load.sync_delay_ms:
        for member in members:
            member.command = shlex.split(SLOW_SYNCS.format(load.sync_delay_ms)) + member.command
    return found(members, QUOTA)


def one_round(store: Store, load: Workload) -> Figures:
    if load.operation == "nodes":
        return renewals(store, load.size)
    with new_lab() as lab:
        authority = Authority(lab, "ours") if load.has_tls else None
        members = cluster(lab, store, load, authority)
        asked = members[: load.members_asked]
        client = start(load.operation, load.in_flight, SECONDS, load.size, asked, Access(authority))
        cpu, before = cpu_seconds(members), written(members)
        client_cpu = process_seconds(client.pid)
        os.waitid(os.P_PID, client.pid, os.WEXITED | os.WNOWAIT)
        client_cpu = process_seconds(client.pid) - client_cpu
        row = result(client)
        assert row["errors"] == 0, f"{store} failed {row['errors']} requests"
        row["cpu"] = (cpu_seconds(members) - cpu) * 1e6 / row["done"]
        row["bytes"] = (written(members) - before) / 1e3 / row["done"]
        row["memory"] = own_megabytes(members)
        row["client_rate"] = row["done"] / client_cpu
        if "restart" in load.figures:
            row["restart"] = restart(members)
        elif store == "laconic":
            empty = result(start("empty", load.in_flight, 1, 0, asked, Access(authority)))
            row["empty_rate"], row["empty_p50"] = empty["rate"], empty["p50"]
        return row


def bare_sync() -> float:
    """The median time to overwrite and sync one block, in milliseconds."""
    with new_lab() as lab, (lab.directory / "file").open("wb", buffering=0) as file:
        times = []
        for _ in range(SYNCS):
            began = time.perf_counter()
            os.pwrite(file.fileno(), bytes(4_096), 0)
            os.fdatasync(file.fileno())
            times.append(time.perf_counter() - began)
        return statistics.median(times) * 1e3


@cache
def disk_rate() -> float:
    """The bytes a second that three writers can append and sync together, a megabyte at a time."""
    words = f"dd if=/dev/zero bs=1M count={DISK_MEGABYTES} oflag=direct,dsync".split()
    with new_lab() as lab, ThreadPoolExecutor(3) as pool:
        began = time.perf_counter()
        list(pool.map(lambda name: run(*words, f"of={lab.directory / name}"), "abc"))
        return (3 * DISK_MEGABYTES << 20) / (time.perf_counter() - began)


@dataclass
class Race:
    """The rounds of one workload."""

    load: Workload
    etcd: list[Figures] = field(default_factory=list)
    ours: list[Figures] = field(default_factory=list)

    def run_round(self) -> None:
        self.etcd.append(one_round("etcd", self.load))
        self.ours.append(one_round("laconic", self.load))

    def ratios(self, figure: str) -> list[float]:
        pairs = zip(self.etcd, self.ours, strict=True)
        return [ours[figure] / etcd[figure] for etcd, ours in pairs if etcd.get(figure)]

    def limit(self, figure: str, sync_ms: float) -> float | None:
        """The best figure that a store could have on this machine, if that can be measured."""
        if figure == "p50":
            # A round trip to the leader, one to a follower, and a sync.
            return 2 * median(self.ours, "empty_p50") + sync_ms
        if figure != "rate":
            return None
        rates = [median(self.ours, "empty_rate"), median(self.ours, "client_rate")]
        if self.load.sync_delay_ms:
            rates.append(self.load.in_flight * 1e3 / (self.load.sync_delay_ms + sync_ms))
        if self.load.operation == "put":
            rates.append(disk_rate() / (3 * self.load.size))
        return min(rates)

    def cells(self, figure: str, sync_ms: float) -> list[str]:
        etcd, ours = median(self.etcd, figure), median(self.ours, figure)
        ratios = self.ratios(figure)
        limit = self.limit(figure, sync_ms)
        spread = [f"{it:.2f}" for it in (statistics.median(ratios), min(ratios), max(ratios))]
        best = f"{limit / etcd:.2f}" if limit else ""
        return [FIGURES[figure], rounded(etcd), rounded(ours), *spread, best]


def median(rounds: list[Figures], figure: str) -> float:
    return statistics.median(figures[figure] for figures in rounds)


def print_costs(races: dict[str, Race]) -> None:
    costs = {"p99": "p99", "cpu": "CPU time", "bytes": "bytes written", "memory": "own memory"}
    print_head("workload", *costs.values())
    for name, race in races.items():
        ratios = [race.ratios(figure) for figure in costs]
        print_row(f"`{name}`", *(f"{statistics.median(it):.2f}" if it else "" for it in ratios))


def chosen_workloads(names: list[str]) -> list[str]:
    if unknown := [name for name in names if name not in WORKLOADS]:
        sys.exit(f"there is no workload {unknown[0]}; there are {', '.join(WORKLOADS)}")
    return names or [name for name in WORKLOADS if name not in ONLY_IF_NAMED]


def main() -> None:
    rounds = int(sys.argv[1]) if sys.argv[1:] else 3
    names = chosen_workloads(sys.argv[2:])
    isolate()
    sync_ms = bare_sync()
    print(f"A bare write and sync takes {sync_ms:.2f} ms.")
    print(f"The disk takes {disk_rate() / 1e6:.0f} MB a second.\n")
    races = {name: Race(WORKLOADS[name]) for name in names}
    print_head("workload", "figure", "etcd", "Laconic", "ratio", "lowest", "highest", "limit")
    for name, race in races.items():
        for _ in range(rounds):
            race.run_round()
        for figure in race.load.figures:
            print_row(f"`{name}`", *race.cells(figure, sync_ms))
    print()
    print_costs(races)
    if not sys.argv[2:]:
        print()
        print_calls(rounds, list(SETUPS))
        print()
        print_distances(rounds, list(CONDITIONS))
        print()
        print_neighbours(rounds)


if __name__ == "__main__":
    main()
