"""The loads that real clients make. A `factor` multiplies the number of clients."""

import contextlib
import itertools
import os
import random
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from nodes import RENEWAL_SECONDS, start_nodes

from api_server import LEASES, MAPS, Api, start_controllers
from members import Member
from rpc import Watch
from steady import steady_load

Load = Callable[[Sequence[Member], float], contextlib.AbstractContextManager[None]]
Client = Callable[[Iterator[int]], None]
"""Sends requests until its numbers end."""

NODES = 100


@contextlib.contextmanager
def running(clients: Sequence[Client]) -> Iterator[None]:
    stopped = threading.Event()
    with ThreadPoolExecutor(len(clients)) as pool:
        numbers = (
            itertools.takewhile(lambda _: not stopped.is_set(), itertools.count()) for _ in clients
        )
        calls = [pool.submit(*pair) for pair in zip(clients, numbers, strict=True)]
        try:
            yield
        finally:
            stopped.set()
        for call in calls:
            call.result()


def send(member: Member, number: int, size: int = 300) -> Any:
    """Starts a put, or a read for every fourth number."""
    name, fields = ("Range", {}) if number % 4 == 0 else ("Put", {"value": os.urandom(size)})
    call = member.client.method(name).future({"key": b"/k/%d" % (number % 200), **fields}, 5)
    # A call without a callback is cancelled when it is dropped.
    call.add_done_callback(lambda _: None)
    return call


def at_random(members: Sequence[Member], rate: float, count: int, size: int) -> Client:
    """Sends `count` requests at once to any member, `rate` times in each second. Without that fixed
    number, the 60 bursts of an observation would vary by more than a prediction may."""

    def client(numbers: Iterator[int]) -> None:
        draw, began, times = random.Random(3), time.monotonic(), list[float]()
        for number in numbers:
            second, place = divmod(number, round(rate))
            if place == 0:
                times = sorted(draw.random() for _ in range(round(rate)))
            time.sleep(max(0, began + second + times[place] - time.monotonic()))
            for part in range(count):
                send(members[number % len(members)], number * count + part, size)

    return client


def waiting_at(members: Sequence[Member], pause: float) -> Client:
    """Takes turns at the members, as etcd's Go client does, and pauses after each answer."""

    def client(numbers: Iterator[int]) -> None:
        for number in numbers:
            send(members[number % len(members)], number).exception()
            time.sleep(pause)

    return client


@contextlib.contextmanager
def watched(members: Sequence[Member], factor: float) -> Iterator[None]:
    watches = [Watch(it.client, key=b"/nodes/", range_end=b"/nodes0") for it in members]
    # If half of the requests were puts at followers, which take a round trip more than the
    # others, even two real runs would have different medians.
    with steady_load(members, puts=30 * factor, reads=3 * factor, renewals=factor):
        yield
    del watches


@contextlib.contextmanager
def kubernetes(members: Sequence[Member], factor: float) -> Iterator[None]:
    """A control plane whose nodes renew their leases, and a script that creates objects."""
    nodes, lab = round(NODES * factor), members[0].lab
    port = start_nodes(lab, list(members), nodes)
    start_controllers(lab, port)

    def kubelets(numbers: Iterator[int]) -> None:
        def renew(node: int) -> None:
            if not hasattr(own, "api"):
                own.api = Api(port)
            now = time.strftime("%FT%T.000000Z", time.gmtime())
            own.api.call("PATCH", f"{LEASES}/w{node}", spec={"renewTime": now})

        draw, began, own = random.Random(1), time.monotonic(), threading.local()
        phases = sorted(draw.uniform(0, RENEWAL_SECONDS) for _ in range(nodes))
        with ThreadPoolExecutor(16) as pool:
            for number in numbers:
                turn, node = divmod(number, nodes)
                time.sleep(max(0, began + turn * RENEWAL_SECONDS + phases[node] - time.monotonic()))
                pool.submit(renew, node)

    def script(numbers: Iterator[int]) -> None:
        api, name = Api(port), f"c{threading.get_native_id()}"
        for number in numbers:
            assert api.call("POST", MAPS, metadata={"name": f"{name}-{number}"})
            time.sleep(0.02)

    with running([kubelets, *[script] * round(factor)]):
        yield


LOADS: dict[str, Load] = {
    "watched": watched,
    "steady": lambda members, factor: running([at_random(members, 80 * factor, 1, 300)]),
    "bursts": lambda members, factor: running([at_random(members, 4 * factor, 20, 300)]),
    "large": lambda members, factor: running([at_random(members, 80 * factor, 1, 30_000)]),
    "waiting": lambda members, factor: running(
        [waiting_at([member], 0.02) for member in members] * round(factor)
    ),
    "lone": lambda members, factor: running([waiting_at(members, 0.002)] * round(factor)),
    "pool": lambda members, factor: running([waiting_at(members[1:2], 0.01)] * round(6 * factor)),
    "kubernetes": kubernetes,
}
