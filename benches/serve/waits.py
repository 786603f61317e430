"""The longest waits in mixes of well-behaved clients, on etcd and on Laconic: `waits [SEED...]`.

In each mix, slow lists fill Laconic's bound on unread answers. etcd has no such bound.
"""

import sys

from driving import new_lab, print_head, print_row

from members import Store, isolate
from mixes import MB, run_mix

SLOW_RATE = 3e6


def measure(store: Store, seed: int, highest: dict[str, float]) -> None:
    """Raises the figures in `highest` to those of this mix."""
    with new_lab() as lab:
        member = lab.single(store=store)
        outcomes = run_mix(member, seed, SLOW_RATE)
        figures = [("memory, MiB", member.process.memory("VmHWM") / MB)]

    for outcome in outcomes:
        link = "slow" if outcome.is_on_slow_link else "fast"
        figures.append((f"{link} link: {outcome.kind.replace('_', ' ')}, s", outcome.longest_wait))
    for name, figure in figures:
        highest[name] = max(figure, highest.get(name, 0))


def print_waits(seeds: list[int]) -> None:
    etcd: dict[str, float] = {}
    ours: dict[str, float] = {}
    for seed in seeds:
        measure("etcd", seed, etcd)
        measure("laconic", seed, ours)

    print_head("highest figure", "etcd", "Laconic", "ratio")
    for name in sorted(etcd):
        print_row(name, f"{etcd[name]:.2f}", f"{ours[name]:.2f}", f"{ours[name] / etcd[name]:.2f}")


if __name__ == "__main__":
    isolate()
    print_waits([int(seed) for seed in sys.argv[1:]] or [1, 2, 3, 4, 5])
