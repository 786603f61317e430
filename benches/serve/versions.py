"""Runs workloads alternately on another version and on this one: `versions PROGRAM [ROUNDS]`."""

import os
import statistics
import sys

from driving import Figures, cpu_seconds, new_lab, print_head, print_row, result, start, written
from race import SECONDS, WORKLOADS, Workload, cluster

from members import COMMANDS, LACONIC, Member, isolate

NAMES = "put-1", "put-16", "put-256", "update-64", "put-100k", "get-64"


def spent(members: list[Member]) -> Figures:
    messages = sum(member.metric("laconic_messages_sent_total") for member in members)
    return {"CPU time": cpu_seconds(members), "bytes": written(members), "messages": messages}


def one_round(program: str, load: Workload) -> Figures:
    """The rate, and the costs of one request."""
    COMMANDS["laconic"] = [program, "serve"]
    with new_lab() as lab:
        members = cluster(lab, "laconic", load, None)
        asked = members[: load.members_asked]
        client = start(load.operation, load.in_flight, SECONDS, load.size, asked)
        before = spent(members)
        row = result(client)
        assert row["errors"] == 0, f"{program} failed {row['errors']} requests"
        costs = {name: (it - before[name]) / row["done"] for name, it in spent(members).items()}
        if load.operation == "get":
            del costs["bytes"]
        return {"rate": row["rate"], **costs}


def cell(pairs: list[tuple[Figures, Figures]], figure: str) -> str:
    ratios = [ours[figure] / other[figure] for other, ours in pairs if figure in other]
    if not ratios:
        return ""
    return f"{statistics.median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def main() -> None:
    if not sys.argv[1:]:
        sys.exit("name the program of the other version")
    other = os.path.abspath(sys.argv[1])
    rounds = int(sys.argv[2]) if sys.argv[2:] else 3
    isolate()
    figures = "rate", "CPU time", "bytes", "messages"
    print_head("workload", *figures)
    for name in NAMES:
        load = WORKLOADS[name]
        pairs = [(one_round(other, load), one_round(LACONIC, load)) for _ in range(rounds)]
        print_row(f"`{name}`", *(cell(pairs, figure) for figure in figures))


if __name__ == "__main__":
    main()
