"""Nodes that renew their leases through a real API server, every 10 s for a minute."""

import statistics
import time

from driving import Figures, cpu_seconds, new_lab, own_megabytes, written

from api_server import LEASES, Api, start_api_server
from members import PORTS, Lab, Member, Store, until

RENEWAL_SECONDS = 10
RENEWALS = 6


def start_nodes(lab: Lab, members: list[Member], nodes: int, *flags: str) -> int:
    """Starts an API server that has these nodes and their leases. Returns its port."""
    port = next(PORTS)
    start_api_server(lab, [member.url for member in members], port, *flags)
    until(lambda: Api(port).call("GET", "/readyz"))
    api = Api(port)
    for node in range(nodes):
        assert api.call("POST", "/api/v1/nodes", metadata={"name": f"w{node}"})
        until(lambda: api.call("POST", LEASES, metadata={"name": f"w{node}"}))  # noqa: B023
    return port


def renew(api: Api, nodes: int) -> list[float]:
    """How many milliseconds each renewal took."""
    began, times = time.monotonic(), []
    for turn in range(RENEWALS * nodes):
        due = began + turn * RENEWAL_SECONDS / nodes
        time.sleep(max(0, due - time.monotonic()))
        now = time.strftime("%FT%T.000000Z", time.gmtime())
        sent = time.perf_counter()
        assert api.call("PATCH", f"{LEASES}/w{turn % nodes}", spec={"renewTime": now})
        times.append((time.perf_counter() - sent) * 1e3)
    return times


def renewals(store: Store, nodes: int) -> Figures:
    """The figures of one round. Costs are sums over three members."""
    with new_lab() as lab:
        members = lab.cluster(store=store)
        api = Api(start_nodes(lab, members, nodes))
        cpu, before = cpu_seconds(members), written(members)
        times = renew(api, nodes)
        percentiles = statistics.quantiles(times, n=100)
        return {
            "p50": percentiles[49],
            "p99": percentiles[98],
            "cpu": (cpu_seconds(members) - cpu) * 1e6 / len(times),
            "bytes": (written(members) - before) / 1e3 / len(times),
            "memory": own_megabytes(members),
        }
