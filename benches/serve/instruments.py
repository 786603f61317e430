"""The share of the instruments in a put's CPU time: `instruments [ROUNDS]`.

Each round runs two clusters at the same time, so both get the same machine. One has
`--no-instruments`. docs/internals/diagnosis.md has the result.
"""

import statistics
import sys

from driving import QUOTA, cpu_seconds, new_lab, result, start

from members import isolate

SECONDS = 5
VALUE_BYTES = 256
IN_FLIGHT = [1, 16, 256]


def share(in_flight: int, bare_first: bool) -> float:
    """How much of the CPU time of a put the instruments take, in one round."""
    with new_lab() as lab:
        kinds = [True, False] if bare_first else [False, True]
        flags = {True: [QUOTA, "--no-instruments"], False: [QUOTA]}
        clusters = {is_bare: lab.cluster(*flags[is_bare]) for is_bare in kinds}
        before = {is_bare: cpu_seconds(clusters[is_bare]) for is_bare in kinds}
        clients = {it: start("put", in_flight, SECONDS, VALUE_BYTES, clusters[it]) for it in kinds}
        puts = {is_bare: result(clients[is_bare])["done"] for is_bare in kinds}
        each = {it: (cpu_seconds(clusters[it]) - before[it]) / puts[it] for it in kinds}
    return 1 - each[True] / each[False]


def main() -> None:
    isolate()
    rounds = int(sys.argv[1]) if len(sys.argv) > 1 else 8
    print("| puts in flight | median share | middle half |\n| --- | --- | --- |")
    for in_flight in IN_FLIGHT:
        shares = [100 * share(in_flight, turn % 2 == 0) for turn in range(rounds)]
        low, median, high = statistics.quantiles(shares, n=4)
        print(f"| {in_flight} | {median:.1f} % | {low:.1f} to {high:.1f} % |", flush=True)


if __name__ == "__main__":
    main()
