"""A load like that of Kubernetes: requests at random times, whose clients wait for no answer."""

import contextlib
import itertools
import random
import threading
import time
from collections.abc import Iterator, Sequence

from members import Member


@contextlib.contextmanager
def steady_load(
    members: Sequence[Member], puts: float, reads: float = 0, renewals: float = 0
) -> Iterator[None]:
    """Sends that many requests a second, each to any of the members. Errors are ignored."""
    lease = members[0].client.call("LeaseGrant", TTL=3_600).ID if renewals else 0
    stopped = threading.Event()

    def send() -> None:
        draw, due = random.Random(1), time.monotonic()
        # A call is cancelled when its result is dropped.
        calls: list[object] = []
        for number in itertools.count():
            due += draw.expovariate(puts + reads + renewals)
            if stopped.wait(max(0, due - time.monotonic())):
                return
            client, key = draw.choice(members).client, b"/nodes/%d" % (number % 50)
            (name,) = draw.choices(["Put", "Range", "LeaseKeepAlive"], [puts, reads, renewals])
            if name == "LeaseKeepAlive":
                calls.append(client.method(name)(iter([{"ID": lease}]), timeout=5))
            else:
                fields = {"value": draw.randbytes(200)} if name == "Put" else {}
                calls.append(client.method(name).future({"key": key, **fields}, 5))
            del calls[:-1_000]

    thread = threading.Thread(target=send)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()
