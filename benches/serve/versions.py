"""Runs the race's workloads alternately on another version and on this version.

The arguments are `PROGRAM [ROUNDS [WORKLOAD...]]`.
"""

import os
import statistics
import sys

from driving import (
    Access,
    Figures,
    cpu_seconds,
    new_lab,
    own_megabytes,
    print_head,
    print_row,
    result,
    start,
    written,
)
from nodes import renewals
from race import SECONDS, WORKLOADS, Workload, chosen_workloads, cluster

from certificates import Authority
from members import COMMANDS, LACONIC, Member, isolate


def spent(members: list[Member]) -> Figures:
    messages = sum(member.metric("laconic_messages_sent_total") for member in members)
    return {"CPU time": cpu_seconds(members), "bytes": written(members), "messages": messages}


def one_round(program: str, load: Workload) -> Figures:
    """The rate, the memory, and the costs of one request."""
    COMMANDS["laconic"] = [program, "serve"]
    if load.operation == "nodes":
        row = renewals("laconic", load.size)
        return {"CPU time": row["cpu"]} | {it: row[it] for it in ("p99", "memory", "bytes")}
    with new_lab() as lab:
        authority = Authority(lab, "ours") if load.has_tls else None
        members = cluster(lab, "laconic", load, authority)
        asked = members[: load.members_asked]
        client = start(load.operation, load.in_flight, SECONDS, load.size, asked, Access(authority))
        before = spent(members)
        row = result(client)
        assert row["errors"] == 0, f"{program} failed {row['errors']} requests"
        costs = {name: (it - before[name]) / row["done"] for name, it in spent(members).items()}
        if load.operation in ("get", "list"):
            del costs["bytes"]
        return {"rate": row["rate"], "p99": row["p99"], "memory": own_megabytes(members), **costs}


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
    names = chosen_workloads(sys.argv[3:])
    isolate()
    figures = "rate", "p99", "memory", "CPU time", "bytes", "messages"
    print_head("workload", *figures)
    for name in names:
        load = WORKLOADS[name]
        pairs = [(one_round(other, load), one_round(LACONIC, load)) for _ in range(rounds)]
        print_row(f"`{name}`", *(cell(pairs, figure) for figure in figures))


if __name__ == "__main__":
    main()
