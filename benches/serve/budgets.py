"""Budgets under a load that rises and falls, each beside a fixed batch wait: `budgets [LIMIT...]`.

No figure is the store's own. A capture counts the messages, strace the syncs, and the kernel the
bytes. It fails if a budget is not kept. docs/internals/store-design.md has the result.
"""

import contextlib
import itertools
import statistics
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from driving import QUOTA, Figures, new_lab, print_head, print_row, result, rounded, start

from budget import Capture
from members import Member, isolate

LIMITS = {"messages-per-second": 150, "syncs-per-second": 80, "bytes-per-day": 120 * 10**9}
WRITES_PER_SECOND = 0, 20, 200, 2_000, 200, 20, 0
SETTLING_SECONDS = 30
MEASURED_SECONDS = 20
TRIAL_SECONDS = 6
VALUE_BYTES = 128
KEPT = 1.1

Step = Callable[[int, int], Figures]
"""Writes at a rate for some seconds. Returns the spending, and the client's figures."""


def count_syncs(member: Member) -> None:
    """Attaches strace. It would slow down the threads of the network, which never sync (R64)."""
    pid = member.process.child.pid
    threads = [it for it in Path(f"/proc/{pid}/task").iterdir() if it.name != str(pid)]
    chosen = [f"-p{it.name}" for it in threads if (it / "comm").read_text() != "clients\n"]
    words = "strace", "-e", "trace=fsync,fdatasync", "-o", f"{member.name}.syncs", *chosen
    member.lab.spawn(f"strace-{member.name}", *words).wait_for("attached")


@contextlib.contextmanager
def cluster(limit: str, flag: str) -> Iterator[Step]:
    with new_lab() as lab:
        leader, *_ = members = lab.cluster(QUOTA, flag)
        for member in members if limit == "syncs-per-second" else []:
            count_syncs(member)
        term = leader.client.call("Status").raftTerm
        capture = Capture(lab, members) if limit == "messages-per-second" else None
        if capture:
            lab.cleanup.callback(capture.stopped.set)

        def counts() -> list[int]:
            if capture:
                return [len(capture.sizes())]
            if limit == "syncs-per-second":
                return [sum(it.read_text().count("sync(") for it in lab.directory.glob("*.syncs"))]
            return [86_400 * one.process.figure("io", "write_bytes") for one in members]

        def step(rate: int, seconds: int) -> Figures:
            before, figures = counts(), {}
            if rate:
                figures = result(start("independent", rate, seconds, VALUE_BYTES, [leader]))
                assert figures["errors"] == 0
            else:
                time.sleep(seconds)
            spent = max(now - then for now, then in zip(counts(), before, strict=True))
            return figures | {"share": spent / seconds / LIMITS[limit]}

        yield step
        assert leader.client.call("Status").raftTerm == term, "there was an election"


def shortest_fixed_wait_us(limit: str) -> int:
    """The shortest wait that keeps the limit under the highest load, to within 0.5 ms."""
    too_short, enough = 4_000, 36_000
    while enough - too_short > 500:
        middle = (too_short + enough) // 2
        with cluster(limit, f"--batch-wait={middle}us") as step:
            is_kept = step(max(WRITES_PER_SECOND), TRIAL_SECONDS)["share"] <= 1
        too_short, enough = (too_short, middle) if is_kept else (middle, enough)
    return enough


def steps(limit: str, flag: str, place: int) -> list[Figures]:
    # Two cores can take the highest load of only one cluster at a time.
    time.sleep(place * (SETTLING_SECONDS + MEASURED_SECONDS))
    rows = []
    with cluster(limit, flag) as step:
        for rate in WRITES_PER_SECOND:
            step(rate, SETTLING_SECONDS)
            rows.append(step(rate, MEASURED_SECONDS))
    return rows


def report(flags: list[str], runs: list[list[Figures]]) -> None:
    print(f"\n`{flags[0]}` beside `{flags[1]}`:\n")
    print_head("writes a second", "spent", "mean, ms", "fixed: spent", "fixed: mean, ms")
    for rate, *rows in zip(WRITES_PER_SECOND, *runs, strict=True):
        cells = [(f"{it['share']:.0%}", rounded(it["mean"]) if rate else "") for it in rows]
        print_row(f"{rate:,}", *cells[0], *cells[1])
    loaded = [[row for row in run if "mean" in row] for run in runs]
    for name, is_weighted in ("all steps", False), ("all writes", True):
        weights = [row["done"] if is_weighted else 1 for row in loaded[0]]
        means = [statistics.fmean([row["mean"] for row in run], weights) for run in loaded]
        print_row(name, "", rounded(means[0]), "", rounded(means[1]))


def main() -> None:
    limits = sys.argv[1:] or list(LIMITS)
    if unknown := set(limits) - set(LIMITS):
        sys.exit(f"unknown limit {unknown.pop()}; the limits are {', '.join(LIMITS)}")
    # The clusters run side by side, each in a network of its own.
    with ProcessPoolExecutor(2 * len(limits), initializer=isolate) as pool:
        waits = {it: pool.submit(shortest_fixed_wait_us, it).result() for it in limits}
        flags = {
            it: [f"--budget-{it}={LIMITS[it]}", f"--batch-wait={waits[it]}us"] for it in limits
        }
        places = itertools.count()
        jobs = {
            it: [pool.submit(steps, it, flag, next(places)) for flag in flags[it]] for it in limits
        }
    for limit in limits:
        report(flags[limit], [job.result() for job in jobs[limit]])
    if exceeded := [
        it for it in limits if any(row["share"] > KEPT for row in jobs[it][0].result())
    ]:
        sys.exit(f"not kept: {', '.join(exceeded)}")


if __name__ == "__main__":
    main()
