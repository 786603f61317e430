"""What a budget of half the syncs saves and costs under Kubernetes: `kubelets [NODES]`.

Each node renews its lease through a real API server every 10 s, at a time of its own.
"""

import random
import statistics
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from driving import Figures, new_lab, print_head, print_row, rounded, written
from nodes import RENEWAL_SECONDS, start_nodes

from api_server import LEASES, Api
from members import Member, isolate

SETTLING_ROUNDS = 3
MEASURED_ROUNDS = 4
CONNECTIONS = 24


class Kubelets:
    def __init__(self, port: int, nodes: int) -> None:
        self.port, self.own = port, threading.local()
        draw = random.Random(1)
        self.phases = sorted(draw.uniform(0, RENEWAL_SECONDS) for _ in range(nodes))
        self.pool = ThreadPoolExecutor(CONNECTIONS)

    def renew(self, node: int) -> float:
        if not hasattr(self.own, "api"):
            self.own.api = Api(self.port)
        now, sent = time.strftime("%FT%T.000000Z", time.gmtime()), time.perf_counter()
        assert self.own.api.call("PATCH", f"{LEASES}/w{node}", spec={"renewTime": now})
        return (time.perf_counter() - sent) * 1e3

    def run(self, rounds: int) -> list[float]:
        """How many milliseconds each renewal took."""
        began, renewals = time.monotonic(), []
        for turn in range(rounds):
            for node, phase in enumerate(self.phases):
                time.sleep(max(0, began + turn * RENEWAL_SECONDS + phase - time.monotonic()))
                renewals.append(self.pool.submit(self.renew, node))
        return [renewal.result() for renewal in renewals]


def counts(members: list[Member]) -> Figures:
    return {
        "syncs a second": sum(one.metric("laconic_disk_syncs_total") for one in members),
        "messages a second": sum(one.metric("laconic_messages_sent_total") for one in members),
        "GB a day on the leader's disk": written(members[:1]) * 86_400 / 1e9,
    }


def measure(nodes: int, *flags: str) -> Figures:
    with new_lab() as lab:
        members = lab.cluster(*flags)
        kubelets = Kubelets(start_nodes(lab, members, nodes), nodes)
        kubelets.run(SETTLING_ROUNDS)
        before, began = counts(members), time.monotonic()
        times = kubelets.run(MEASURED_ROUNDS)
        seconds = time.monotonic() - began
        figures = {name: (it - before[name]) / seconds for name, it in counts(members).items()}
    p99 = statistics.quantiles(times, n=100)[98]
    return figures | {"a renewal, mean, ms": statistics.fmean(times), "a renewal, p99, ms": p99}


def main() -> None:
    isolate()
    nodes = int(sys.argv[1]) if sys.argv[1:] else 500
    free = measure(nodes)
    flag = f"--budget-syncs-per-second={int(free['syncs a second'] / 2)}"
    kept = measure(nodes, flag)
    print_head("", "no budget", f"`{flag}`", "ratio")
    for name in free:
        print_row(name, rounded(free[name]), rounded(kept[name]), f"{kept[name] / free[name]:.2f}")


if __name__ == "__main__":
    main()
