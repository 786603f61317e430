"""Large loads, and the errors beyond each limit."""

import resource
import signal
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

import pytest
from aetcd.rpc import rpc_pb2

from members import Lab, until
from rpc import ALL, PATIENCE, Client, Watch, fails, put

MB = 1 << 20


def test_1000_watchers(lab: Lab) -> None:
    member = lab.single("--max-watchers=1000")
    before, watch = member.process.memory(), Watch(member.client, **ALL)
    for _ in range(1_000):
        watch.send(create_request=ALL)
    assert [watch.next().cancel_reason for _ in range(1_000)] == [""] * 999 + ["too many watchers"]
    member.client.put(b"a", bytes(100_000))
    assert {watch.next().watch_id for _ in range(1_000)} == set(range(1_000))
    assert member.process.memory("VmHWM") < before + 30 * MB
    watch.responses.cancel()
    until(lambda: not Watch(member.client, **ALL).created.canceled)


def test_1000_connections(lab: Lab) -> None:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    member = lab.single("--max-connections=1000")
    memory, files = member.process.memory(), member.process.open_files()
    clients = [member.client] + [lab.connect(member.address) for _ in range(999)]
    assert all(client.get(b"a") is None for client in clients)
    with fails("UNAVAILABLE", ""):
        (extra := lab.connect(member.address)).put(b"a")
    member.process.wait_for("too many connections")
    assert member.process.memory() < memory + 100 * MB
    for client in clients:
        client.channel.close()
    until(lambda: extra.put(b"a") and member.process.open_files() <= files)


def test_client_that_never_reads_its_ranges(lab: Lab) -> None:
    """The responses have 600 MB. A streaming call lets the client leave them unread."""
    member = lab.single()
    for key in range(4):
        member.client.put(b"%d" % key, bytes(MB))
    channel = lab.connect(member.address, options={"http2.bdp_probe": 0}).channel
    request = rpc_pb2.RangeRequest(**ALL).SerializeToString()
    calls: list[Iterator[bytes]] = [
        channel.unary_stream("/etcdserverpb.KV/Range")(request) for _ in range(150)
    ]
    until(lambda: member.metric("grpc_server_started_total", "Range") > len(calls))
    assert member.client.call("Range", **ALL).count == 4
    assert member.process.memory("VmHWM") < 250 * MB
    with ThreadPoolExecutor(len(calls)) as pool:
        assert all(pool.map(lambda call: len(next(call)) > 4 * MB, calls))


@pytest.mark.long
def test_a_million_keys_in_one_range(lab: Lab) -> None:
    member = lab.single("--max-txn-ops=2000")
    for first in range(0, 10**6, 2_000):
        member.client.call("Txn", success=[put(b"%06d" % (first + n)) for n in range(2_000)])
    scan = member.client.method("Range").future(ALL | {"range_end": b"a"}, PATIENCE)
    until(lambda: member.client.put(b"meanwhile") and scan.done())
    assert (len(scan.result().kvs), scan.result().kvs[-1].key) == (10**6, b"999999")
    assert member.process.memory("VmHWM") < 2 * member.client.call("Status").dbSize


def test_value_above_the_size_limit(client: Client) -> None:
    with fails("INVALID_ARGUMENT", "request is too large"):
        client.put(b"a", bytes(3 * MB // 2))
    with fails("RESOURCE_EXHAUSTED", "larger than max"):
        client.put(b"a", bytes(3 * MB))
    assert client.put(b"a", bytes(3 * MB // 2 - 100)) == 2


def test_too_many_operations_in_a_transaction(client: Client) -> None:
    puts = [put(b"%d" % key) for key in range(129)]
    with fails("INVALID_ARGUMENT", "too many operations"):
        client.call("Txn", success=puts)
    assert client.call("Txn", success=puts[1:]).succeeded


def test_too_many_waiting_requests(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=10000", size=2)
    leader.process.signal(signal.SIGSTOP)
    request = {"key": b"a", "value": bytes(MB)}
    puts = [follower.client.method("Put").future(request, PATIENCE) for _ in range(70)]
    with fails("RESOURCE_EXHAUSTED", "too many requests"):
        until(lambda: [one for one in puts if one.done()])[0].result()
