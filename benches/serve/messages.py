"""The messages between three members, beside their minimum: `messages [WORKLOAD...]`.

docs/internals/store-design.md describes the workloads.
"""

import itertools
import sys
import time
from collections.abc import Callable

from driving import new_lab

from api_server import LEASES, Api, start_api_server, start_controllers
from members import PORTS, Member, isolate, until
from rpc import Watch

SECONDS = 60
"""An API server repeats some of its reads once a minute."""
NODES = 500
PER_SECOND = 50
"""The steady rate of writes. At this rate each node renews its lease every 10 s."""

Step = Callable[[int], object]
"""One request of a workload, by its number."""
Workload = tuple[Callable[[list[Member]], Step], float]
"""What prepares the members, and the seconds between two steps."""


def puts_at(place: int) -> Callable[[list[Member]], Step]:
    return lambda members: lambda turn: members[place].client.put(b"/jobs/%d" % (turn % 100))


def watched_puts(members: list[Member]) -> Step:
    watches = [Watch(one.client, key=b"/jobs/", range_end=b"/jobs0") for one in members]

    def put(turn: int) -> None:
        revision = puts_at(0)(members)(turn)
        assert isinstance(revision, int)
        for watch in watches:
            watch.through(revision)

    return put


def kubernetes(servers: int, nodes: int) -> Callable[[list[Member]], Step]:
    def start(members: list[Member]) -> Step:
        lab, ports = members[0].lab, [next(PORTS) for _ in range(servers)]
        for port in ports:
            start_api_server(lab, [member.url for member in members], port)
            until(lambda: Api(port).call("GET", "/readyz"))  # noqa: B023
        start_controllers(lab, ports[0])
        apis = [Api(port) for port in ports]
        for node in range(nodes):
            until(lambda: apis[0].call("POST", LEASES, metadata={"name": f"w{node}"}))  # noqa: B023
        # The controllers write their own objects first.
        time.sleep(20)
        apis = [Api(port) for port in ports]

        def renew(turn: int) -> None:
            spec = {"renewTime": time.strftime("%FT%T.000000Z", time.gmtime())}
            assert apis[turn % servers].call("PATCH", f"{LEASES}/w{turn % nodes}", spec=spec)

        return renew

    return start


WORKLOADS: dict[str, Workload] = {
    "serial": (puts_at(0), 0),
    "serial-follower": (puts_at(1), 0),
    "steady": (puts_at(0), 1 / PER_SECOND),
    "steady-watched": (watched_puts, 1 / PER_SECOND),
    "sparse": (puts_at(0), 0.5),
    "idle": (lambda _: lambda _: None, 1),
    "kubernetes-1": (kubernetes(1, NODES), 1 / PER_SECOND),
    "kubernetes-3": (kubernetes(3, NODES), 1 / PER_SECOND),
    "kubernetes-1-small": (kubernetes(1, 10), 1),
    "kubernetes-3-small": (kubernetes(3, 10), 1),
}


def counters(members: list[Member]) -> list[float]:
    series = [
        ("laconic_committed_writes_total",),
        ("laconic_purpose_messages_total",),
        ("laconic_purpose_messages_total", "notice"),
        ("laconic_minimum_messages_total",),
    ]
    return [sum(member.metric(*one) for member in members) for one in series]


def measure(name: str) -> str:
    prepare, pause = WORKLOADS[name]
    with new_lab() as lab:
        members = lab.cluster()
        step = prepare(members)
        # The controller sets its timers first.
        time.sleep(5)
        before, began = counters(members), time.monotonic()
        for turn in itertools.count():
            time.sleep(max(0, began + turn * pause - time.monotonic()))
            if time.monotonic() >= began + SECONDS:
                break
            step(turn)
        commits, sent, notices, minimum = (
            after - first for after, first in zip(counters(members), before, strict=True)
        )
    each = [f"{count / commits:.2f}" if commits else "" for count in (sent, notices)]
    cells = f"{commits / SECONDS:,.0f}", f"{sent / SECONDS:,.1f}", *each, f"{sent / minimum:.2f}"
    return f"| `{name}` | {' | '.join(cells)} |"


def main() -> None:
    isolate()
    print("| workload | commits/s | messages/s | per commit | notices per commit | / minimum |")
    print("| --- | --- | --- | --- | --- | --- |")
    for name in sys.argv[1:] or WORKLOADS:
        print(measure(name), flush=True)


if __name__ == "__main__":
    main()
