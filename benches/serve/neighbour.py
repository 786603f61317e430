"""A quiet client beside a greedy one, on etcd and on Laconic: `neighbour [ROUNDS]`.

The quiet client sends at a fixed mean rate, so a stall counts for each put that falls into it.
"""

import statistics
import sys

from driving import QUOTA, Figures, new_lab, print_head, print_row, result, rounded, start

from members import Store, isolate

QUIET_RATE = 100
GREEDY = {
    "4,000 small puts": ("put", 4_000, 256),
    "200 puts of 100 kB": ("put", 200, 100_000),
    "64 lists of 20,000 keys": ("list", 64, 20_000),
    "a backup of 200 MB": ("backup", 1, 50_000),
}


def measure(store: Store, operation: str, in_flight: int, size: int) -> Figures:
    with new_lab() as lab:
        members = lab.cluster(QUOTA, store=store)
        greedy = start(operation, in_flight, 5, size, members)
        quiet = result(start("independent", QUIET_RATE, 4, 256, members[:1]))
        p99 = float("inf") if quiet["errors"] else quiet["p99"]
        return {"p99": p99, "p50": quiet["p50"], "rate": result(greedy)["rate"]}


def print_neighbours(rounds: int) -> None:
    print_head("in flight", "etcd's p99, ms", "ours", "ratio", "of medians", "of rates")
    for name, load in GREEDY.items():
        pairs = [(measure("etcd", *load), measure("laconic", *load)) for _ in range(rounds)]
        times = [statistics.median(pair[side]["p99"] for pair in pairs) for side in (0, 1)]
        p99, p50, rate = (
            f"{statistics.median(ours[figure] / etcd[figure] for etcd, ours in pairs):.2f}"
            for figure in ("p99", "p50", "rate")
        )
        print_row(name, *map(rounded, times), p99, p50, rate)


if __name__ == "__main__":
    isolate()
    print_neighbours(int(sys.argv[1]) if sys.argv[1:] else 3)
