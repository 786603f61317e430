"""Draws a mix of well-behaved clients from a seed, and runs that mix on one member.

Each client yields what it receives. That leaves out revisions, which depend on how the clients
interleave. So one mix must give the same content on every store.
"""

import hashlib
import itertools
import math
import random
import time
import zlib
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from queue import Queue
from typing import Any

import etcd3gw
from aetcd.rpc import rpc_pb2
from etcd3gw.watch import Watcher
from google.protobuf.wrappers_pb2 import BytesValue

from members import Member
from relay import Relay
from rpc import PATIENCE, Client, Fields, Message, Watch, put

MB = 1 << 20
STORED_BYTES = 32 * MB
CHANGES = 24
"""The writes under `old/` before the clients start, and those under `new/` while they run."""


def under(prefix: bytes) -> Fields:
    return {"key": prefix + b"/", "range_end": prefix + b"0"}


def summary(version: Message) -> object:
    return version.key, version.version, zlib.crc32(version.value)


def changes(draw: random.Random, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
    sizes = [10, 2_000, 20_000, 300_000, 1_200_000, 100] * (CHANGES // 6)
    draw.shuffle(sizes)
    for size in sizes:
        yield b"%s/%d" % (prefix, draw.randrange(5)), draw.randbytes(size)


@dataclass
class Seat:
    """What one client works with."""

    client: Client
    port: int
    name: bytes
    draw: random.Random


def events(watch: Watch, count: int, pause: float = 0) -> Iterator[object]:
    while count > 0:
        response = watch.next()
        assert not response.canceled, response
        count -= len(response.events)
        yield from ((it.type, summary(it.kv), summary(it.prev_kv)) for it in response.events)
        time.sleep(pause)
    watch.responses.cancel()


def whole_list(seat: Seat) -> Iterator[object]:
    yield from map(summary, seat.client.call("Range", **under(b"stored")).kvs)


def paged_list(seat: Seat) -> Iterator[object]:
    fields = under(b"stored") | {"limit": seat.draw.choice([10, 50])}
    while page := seat.client.call("Range", **fields).kvs:
        yield from map(summary, page)
        fields["key"] = page[-1].key + b"\0"


def streamed_list(seat: Seat) -> Iterator[object]:
    call: Any = seat.client.channel.unary_stream("/etcdserverpb.KV/RangeStream")
    for chunk in call(rpc_pb2.RangeRequest(**under(b"stored")).SerializeToString(), PATIENCE):
        part = rpc_pb2.RangeResponse.FromString(BytesValue.FromString(chunk).value)
        yield from map(summary, part.kvs)


def sorted_list(seat: Seat) -> Iterator[object]:
    fields = under(seat.draw.choice([b"stored", b"old"]))
    order: Fields = {"sort_target": "VALUE", "sort_order": "DESCEND", "limit": 3}
    yield from map(summary, seat.client.call("Range", **fields, **order).kvs)


def resumed_watch(seat: Seat) -> Iterator[object]:
    fields = under(seat.draw.choice([b"old", b"new"])) | {"fragment": seat.draw.random() < 0.5}
    watch = Watch(seat.client, start_revision=1, prev_kv=True, **fields)
    yield from events(watch, CHANGES, pause=seat.draw.choice([0, 0.2]))


def many_streams(seat: Seat) -> Iterator[object]:
    """Reads the streams of one connection one after another, the newest first."""
    watches = [Watch(seat.client, key=seat.name) for _ in range(seat.draw.randint(50, 150))]
    seat.client.put(seat.name, seat.draw.randbytes(seat.draw.choice([20_000, 300_000])))
    for watch in reversed(watches):
        yield from events(watch, 1)


def updates(seat: Seat) -> Iterator[object]:
    """Updates one object in the way of Kubernetes."""
    revision = 0
    for _ in range(20):
        answer = seat.client.call(
            "Txn",
            compare=[{"key": seat.name, "target": "MOD", "mod_revision": revision}],
            success=[put(seat.name, seat.draw.randbytes(20_000))],
            failure=[{"request_range": {"key": seat.name}}],
        )
        revision = answer.header.revision
        yield answer.succeeded, summary(seat.client.call("Range", key=seat.name).kvs[0])
        time.sleep(0.1)


def locks(seat: Seat) -> Iterator[object]:
    """Each of these messages has a name or a key in its first field, as `BytesValue` has."""
    lock: Any = seat.client.channel.unary_unary("/v3lockpb.Lock/Lock")
    unlock: Any = seat.client.channel.unary_unary("/v3lockpb.Lock/Unlock")
    for _ in range(10):
        answer = lock(BytesValue(value=b"lock").SerializeToString(), PATIENCE)
        seat.client.put(b"holder", seat.name)
        time.sleep(0.05)
        yield seat.client.get(b"holder")
        unlock(BytesValue(value=answer[answer.index(b"lock/") :]).SerializeToString(), PATIENCE)


def backup(seat: Seat) -> Iterator[object]:
    file = b"".join(part.blob for part in seat.client.method("Snapshot")(iter([{}]), PATIENCE))
    assert hashlib.sha256(file[:-32]).digest() == file[-32:]
    yield [it.value in file for it in seat.client.call("Range", **under(b"old")).kvs]


def gateway(seat: Seat) -> Iterator[object]:
    client = etcd3gw.client(host="127.0.0.1", port=seat.port, timeout=PATIENCE, api_path="/v3/")
    yield [zlib.crc32(value) for value, _ in client.get_prefix("old/")]

    received: Queue[Any] = Queue()
    watcher = Watcher(client, "new/", received.put, range_end="new0", start_revision=1)
    try:
        for _ in range(CHANGES):
            version = received.get(timeout=PATIENCE)["kv"]
            yield version["key"], zlib.crc32(version["value"])
    finally:
        watcher.stop()


def writer(seat: Seat) -> Iterator[object]:
    for key, value in changes(seat.draw, b"new"):
        yield summary(seat.client.call("Put", key=key, value=value, prev_kv=True).prev_kv)
        time.sleep(0.1)


Kind = Callable[[Seat], Iterator[object]]
KINDS: list[Kind] = [whole_list, paged_list, streamed_list, sorted_list, resumed_watch]
KINDS += [many_streams, updates, locks, gateway]


@dataclass
class Outcome:
    kind: str
    is_on_slow_link: bool
    content: list[object]
    longest_wait: float
    """The longest time between two items of the content, in seconds."""


def draw_clients(draw: random.Random, slow_rate: float) -> list[tuple[Kind, float]]:
    """Each client with the rate of its link. The slow lists alone exceed the member's bound."""
    lists = [whole_list] * draw.randint(9, 11)
    others = [*KINDS, *draw.choices(KINDS, k=6), backup]

    clients: list[tuple[Kind, float]] = [(it, slow_rate * draw.uniform(1, 2)) for it in lists]
    clients += [(kind, draw.choice([slow_rate, math.inf, math.inf])) for kind in others]
    return [*clients, (writer, math.inf)]


def stored(draw: random.Random) -> Iterable[tuple[bytes, bytes]]:
    size = draw.choice([100_000, 300_000, MB])
    return ((b"stored/%04d" % n, draw.randbytes(size)) for n in range(STORED_BYTES // size))


def run_mix(member: Member, seed: int, slow_rate: float) -> list[Outcome]:
    """Raises the error of the first client that fails. Slow links have at least `slow_rate`."""
    draw = random.Random(seed)
    for key, value in itertools.chain(stored(draw), changes(draw, b"old")):
        member.client.put(key, value)

    def run_client(number: int, kind: Kind, rate: float) -> Outcome:
        own = random.Random(f"{seed}/{number}")
        port = Relay(member, rate).port if rate < math.inf else member.port
        # Without probes, gRPC keeps small windows, as etcd's Go client does at first.
        options = {"http2.bdp_probe": own.randrange(2)}
        client = member.lab.connect(f"127.0.0.1:{port}", options=options)
        time.sleep(0 if kind is whole_list else own.random())

        content, times = [], [time.monotonic()]
        for item in kind(Seat(client, port, b"client/%d" % number, own)):
            content.append(item)
            times.append(time.monotonic())
        longest_wait = max(after - before for before, after in itertools.pairwise(times))
        return Outcome(kind.__name__, rate < math.inf, content, longest_wait)

    clients = draw_clients(draw, slow_rate)
    with ThreadPoolExecutor(len(clients)) as pool:
        running = [pool.submit(run_client, n, *client) for n, client in enumerate(clients)]
        return [client.result() for client in running]
