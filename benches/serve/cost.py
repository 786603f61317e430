"""Runs Kubernetes alternately on etcd and Laconic, and prints what three members cost.

docs/internals/store-design.md describes the method.
"""

import contextlib
import json
import math
import signal
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from driving import Figures, cpu_seconds, new_lab, written

from members import HERE, LACONIC, Member, Store, isolate, run

IDLE_SECONDS = 26
SAMPLES = 1_000
SYNCS = {
    "laconic": ["laconic_syncs_total"],
    "etcd": [
        f"etcd_disk_{kind}_duration_seconds_count" for kind in ("wal_fsync", "backend_commit")
    ],
}


def counters(store: Store, members: list[Member]) -> Figures:
    figures = {
        "commits": members[0].client.call("Status").raftIndex,
        "syncs": sum(member.metric(name) for member in members for name in SYNCS[store]),
    }
    if store == "laconic":
        figures["messages"] = sum(one.metric("laconic_messages_sent_total") for one in members)
        figures["minimum"] = sum(one.metric("laconic_minimum_messages_total") for one in members)
    return figures


def usage(members: list[Member]) -> Figures:
    return {"seconds": time.monotonic(), "cpu": cpu_seconds(members), "bytes": written(members)}


@contextlib.contextmanager
def captured(members: list[Member]) -> Iterator[Path]:
    """Captures the peer ports. Both stores pay for this, although only etcd needs it."""
    lab, ports = members[0].lab, " or ".join(f"tcp port {one.port + 1}" for one in members)
    path = lab.directory / f"{next(lab.numbers)}.pcap"
    tcpdump = lab.spawn(
        path.stem, "tcpdump", "-i", "lo", "--immediate-mode", "-B", 65536, "-w", path, ports
    )
    tcpdump.wait_for("listening on")
    yield path
    tcpdump.signal(signal.SIGINT)
    tcpdump.wait_for("\n0 packets dropped by kernel")


def measure(store: Store, members: list[Member], work: Callable[[], object]) -> Figures:
    """How much each counter grows during `work`."""
    with captured(members) as capture:
        before = counters(store, members) | usage(members)
        work()
        after = usage(members) | counters(store, members)
    figures = {name: after[name] - before[name] for name in after}
    if store == "etcd":
        run(LACONIC, "import", "etcd", capture, "-o", imported := capture.with_suffix(".run"))
        lines = run(LACONIC, "records", imported, "--as", "message-log").splitlines()
        figures["messages"] = sum("kind" in json.loads(line) for line in lines)
    return figures


def latencies(members: list[Member]) -> Figures:
    figures = {}
    for method, fields in ("Put", {"key": b"a", "value": bytes(1_000)}), ("Range", {"key": b"a"}):
        for role, chosen in ("the leader", members[:1]), ("a follower", members[1:]):
            calls, times = [member.client.method(method) for member in chosen], []
            for number in range(SAMPLES):
                began = time.perf_counter()
                calls[number % len(calls)](fields)
                times.append((time.perf_counter() - began) * 1e3)
            percentiles = statistics.quantiles(times, n=100)
            figures[f"{method} at {role}, median, ms"] = percentiles[49]
            figures[f"{method} at {role}, p99, ms"] = percentiles[98]
    return figures


def one_round(store: Store) -> Figures:
    with new_lab() as lab:
        members = lab.cluster(store=store)
        term = members[0].client.call("Status").raftTerm
        endpoints = ",".join(member.url for member in members)
        busy = measure(store, members, lambda: run(HERE / "kubernetes.sh", endpoints))
        memory = sum(member.process.memory("VmHWM") for member in members)
        # Let delayed syncs finish.
        time.sleep(6)
        idle = measure(store, members, lambda: time.sleep(IDLE_SECONDS))
        assert members[0].client.call("Status").raftTerm == term, "the leader has changed"
        return {
            "duration, s": busy["seconds"],
            "commits": busy["commits"],
            "messages per commit": busy["messages"] / busy["commits"],
            "messages / minimum": busy["messages"] / busy.get("minimum", math.nan),
            "syncs per commit": busy["syncs"] / busy["commits"],
            "written, MB": busy["bytes"] / 1e6,
            "CPU time, s": busy["cpu"],
            "peak memory, MB": memory / 1e6,
            "idle: messages per second": idle["messages"] / idle["seconds"],
            "idle: syncs": idle["syncs"],
            "idle: CPU, % of a core": 100 * idle["cpu"] / idle["seconds"],
        } | latencies(members)


def summary(values: list[float]) -> str:
    median = statistics.median(values)
    if math.isnan(median):
        # The minimum depends on which requests overlapped, and only Laconic measures that.
        return "not measured"
    form = ",.0f" if median >= 20 else ".2f"
    return f"{median:{form}} ({min(values):{form}} to {max(values):{form}})"


def main() -> None:
    isolate()
    rounds = [(one_round("etcd"), one_round("laconic")) for _ in range(int(sys.argv[1]))]
    print("| median (range) | etcd | Laconic |\n| --- | --- | --- |")
    for name in rounds[0][0]:
        etcd, ours = (summary([pair[side][name] for pair in rounds]) for side in range(2))
        print(f"| {name} | {etcd} | {ours} |")


if __name__ == "__main__":
    main()
