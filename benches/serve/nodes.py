"""What nodes that renew their leases every 10 s cost each store for a minute: `nodes [COUNT]`.

The renewals go through a real API server. Costs are sums over three members.
"""

import statistics
import sys
import time

from driving import Figures, cell, cpu_seconds, new_lab, written

from api_server import LEASES, Api, start_api_server
from members import PORTS, Store, isolate, until

RENEWAL_SECONDS = 10
RENEWALS = 6


def one_round(store: Store, nodes: int) -> Figures:
    with new_lab() as lab:
        members, port = lab.cluster(store=store), next(PORTS)
        start_api_server(lab, [member.url for member in members], port)
        until(lambda: Api(port).call("GET", "/readyz"))
        api = Api(port)
        for node in range(nodes):
            assert api.call("POST", "/api/v1/nodes", metadata={"name": f"w{node}"})
            until(lambda: api.call("POST", LEASES, metadata={"name": f"w{node}"}))  # noqa: B023
        cpu, before, began, times = cpu_seconds(members), written(members), time.monotonic(), []
        for turn in range(RENEWALS * nodes):
            time.sleep(max(0, began + turn * RENEWAL_SECONDS / nodes - time.monotonic()))
            now, sent = time.strftime("%FT%T.000000Z", time.gmtime()), time.perf_counter()
            assert api.call("PATCH", f"{LEASES}/w{turn % nodes}", spec={"renewTime": now})
            times.append((time.perf_counter() - sent) * 1e3)
        percentiles = statistics.quantiles(times, n=100)
        return {
            "CPU time, s": cpu_seconds(members) - cpu,
            "written, MB": (written(members) - before) / 1e6,
            "peak memory, MB": sum(member.process.memory("VmHWM") for member in members) / 1e6,
            "renewal, median, ms": percentiles[49],
            "renewal, p99, ms": percentiles[98],
        }


def main() -> None:
    isolate()
    nodes = int(sys.argv[1] if sys.argv[1:] else "500")
    etcd, ours = one_round("etcd", nodes), one_round("laconic", nodes)
    print("| figure | etcd / Laconic (ratio) |\n| --- | --- |")
    for name in etcd:
        print(f"| {name} | {cell(etcd[name], ours[name])} |")


if __name__ == "__main__":
    main()
