"""Large loads, and the errors beyond each limit."""

import contextlib
import os
import resource
import signal
import socket
import struct
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
import pytest
from aetcd.rpc import rpc_pb2

import http2
from gateway import post, text
from members import Lab, Member, found, until
from rpc import ALL, PATIENCE, Client, Watch, fails, put
from users import CHEAP, enable, log_in

MB = 1 << 20
ACCEPTS_GZIP = "grpc-accept-encoding", "gzip"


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


def test_r64_others_are_served_while_a_large_response_is_compressed(lab: Lab) -> None:
    member = Member(lab)
    member.command = ["env", "TOKIO_WORKER_THREADS=1", *member.command]
    found([member])
    for key in range(60):
        member.client.put(b"%d" % key, os.urandom(MB))
    everything = rpc_pb2.RangeRequest(**ALL).SerializeToString()
    nothing = rpc_pb2.RangeRequest(key=b"missing").SerializeToString()
    handled = member.metric("grpc_server_handled_total", "Range")
    connection = http2.Connection(lab, member.address)
    connection.send(http2.call(1, "KV/Range", ("grpc-encoding", "gzip"), ACCEPTS_GZIP))
    connection.send(http2.message(1, everything, http2.END_STREAM))
    # The call counts as handled when the range is read, and its compression begins.
    until(lambda: member.metric("grpc_server_handled_total", "Range") > handled)
    frames = connection.frames()
    connection.send(http2.call(3, "KV/Range"), http2.message(3, nothing, http2.END_STREAM))
    answered = (stream for kind, stream, _ in frames if kind == http2.DATA)
    assert (next(answered), next(answered)) == (3, 1)


def test_r70_sorting_by_value_holds_only_the_values_that_the_limit_needs(lab: Lab) -> None:
    member = lab.single()
    for key in range(120):
        member.client.put(b"%03d" % key, bytes([key * 7 % 40]) * MB)
    member.restart()
    before = member.process.memory("VmHWM")
    by_value: Any = {"sort_target": "VALUE", "sort_order": "DESCEND", "keys_only": True}
    answer = member.client.call("Range", limit=4, **by_value, **ALL)
    assert ([it.key for it in answer.kvs], answer.more) == ([b"017", b"057", b"097", b"034"], True)
    assert member.process.memory("VmHWM") < before + 50 * MB


def test_r76_deleting_and_compacting_frees_a_quota_full_of_empty_values(lab: Lab) -> None:
    member = lab.single("--quota-backend-bytes=100000")
    client = member.client
    for first in range(0, 1_000, 100):
        client.call("Txn", success=[put(b"%04d" % key * 10) for key in range(first, first + 100)])
    client.call("Txn", success=[put(b"%04d" % key * 45) for key in range(120)])
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        client.put(b"a")
    client.call(
        "Compact", revision=client.call("DeleteRange", **ALL).header.revision, physical=True
    )
    member.etcdctl("alarm", "disarm")
    assert client.call("Status").dbSize > 100_000
    client.put(b"a")


def test_stopping_member_lets_a_slow_client_receive_its_last_response(lab: Lab) -> None:
    member = lab.single()
    for key in range(8):
        member.client.put(b"%d" % key, bytes(MB))
    connection = http2.Connection(lab, member.address)
    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 100_000)
    everything = rpc_pb2.RangeRequest(**ALL).SerializeToString()
    connection.send(http2.call(1, "KV/Range"), http2.message(1, everything, http2.END_STREAM))
    received = 0
    for kind, _, payload in connection.frames():
        if kind == http2.PING:
            connection.send(http2.frame(http2.PING, 0, payload, http2.ACK))
        elif kind == http2.DATA:
            if received == 0:
                member.process.signal(signal.SIGTERM)
                member.process.wait_for("stopping")
            received += len(payload)
            # Such a frame would get a reset from a socket that is closed.
            connection.send(http2.frame(http2.WINDOW_UPDATE, 0, len(payload).to_bytes(4)))
            time.sleep(0.0005)
    assert received > 8 * MB


def test_idle_member_returns_the_memory_of_compacted_keys(lab: Lab) -> None:
    member = lab.single("--max-txn-ops=2000")
    for first in range(0, 400_000, 2_000):
        member.client.call("Txn", success=[put(b"%06d" % (first + n)) for n in range(2_000)])
    full = member.process.memory("RssAnon")
    # On a busy machine, this deletion can outlast the member's timeout for its answer.
    until(lambda: member.client.call("DeleteRange", **ALL))
    member.client.call("Compact", revision=member.client.put(b"a"), physical=True)
    until(lambda: member.process.memory("RssAnon") < 0.7 * full)


@pytest.mark.extended
@pytest.mark.long
def test_a_million_keys_in_one_range(lab: Lab) -> None:
    member = lab.single("--max-txn-ops=2000")
    for first in range(0, 10**6, 2_000):
        member.client.call("Txn", success=[put(b"%06d" % (first + n)) for n in range(2_000)])
    scan = member.client.method("Range").future(ALL | {"range_end": b"a"}, PATIENCE)
    until(lambda: member.client.put(b"meanwhile") and scan.done())
    assert (len(scan.result().kvs), scan.result().kvs[-1].key) == (10**6, b"999999")
    assert member.process.memory("VmHWM") < 500 * MB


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


def test_r70_request_of_empty_parts_takes_a_small_multiple_of_its_size(lab: Lab) -> None:
    member = lab.single()
    before = member.process.memory("VmHWM")
    nested = '{"":' * 20 + "0" + "}" * 20
    unknown = '{"key":"YQ==","unknown":[' + ",".join([nested] * 39_000) + "]}"
    assert post(member.address, "kv/range", unknown)[0] == 200
    empty = '{"success":[' + ",".join(["{}"] * 900_000) + "]}"
    assert "too many operations" in post(member.address, "kv/txn", empty)[1]["message"]
    for method, part in (
        ("KV/Txn", b"\x12\0"),
        ("KV/Txn", b"\x0a\0"),
        ("Cluster/MemberAdd", b"\x0a\0"),
    ):
        call: Any = member.client.channel.unary_unary(f"/etcdserverpb.{method}")
        for compression in grpc.Compression.NoCompression, grpc.Compression.Gzip:
            with fails("INVALID_ARGUMENT", "too many operations"):
                call(part * 1_000_000, compression=compression)
    assert member.process.memory("VmHWM") < before + 40 * MB


def test_r70_large_request_without_a_user_learns_that_it_needs_one(lab: Lab) -> None:
    member = lab.single(CHEAP)
    root = enable(member.client)
    for compression in grpc.Compression.NoCompression, grpc.Compression.Gzip:
        with fails("UNAUTHENTICATED", "invalid auth token"):
            large = {"key": b"a", "value": bytes(MB)}
            root.using("expired").method("Put")(large, compression=compression)
    body = {"key": text(b"a"), "value": text(bytes(MB))}
    assert post(member.address, "kv/put", body, {"Authorization": "expired"})[0] == 401
    assert post(member.address, "kv/put", body, {"Authorization": root.token})[0] == 200
    with fails("RESOURCE_EXHAUSTED", "larger than max"):
        member.client.call("Authenticate", name="root", password="x" * MB)


@pytest.mark.parametrize("kind", ["JSON", "headers", "burst", "gRPC", "unread watch"])
def test_r70_unfinished_requests_without_a_user_share_one_bound(lab: Lab, kind: str) -> None:
    """Without the bound, each kind takes more than 150 MB."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    member = lab.single(CHEAP)
    root = enable(member.client)
    watch = Watch(root, key=b"a")
    before = member.process.memory("VmHWM")

    def connect() -> socket.socket:
        if kind in ("JSON", "headers", "burst"):
            address = "127.0.0.1", member.port
            return lab.cleanup.enter_context(socket.create_connection(address, PATIENCE))
        return http2.Connection(lab, member.address).socket

    def send(data: bytes) -> None:
        connection = connect()
        # The member closes the connections that it has no room for.
        with contextlib.suppress(ConnectionError):
            connection.sendall(data)

    start = b"POST /v3/kv/put HTTP/1.1\r\nHost: x\r\nContent-Length: 4000000\r\n"
    if kind == "JSON":
        count, data = 200, start + b'\r\n{"value":"' + b"A" * MB
    elif kind in ("headers", "burst"):
        count, data = 600, start + b"X: " + b"x" * 300_000
    elif kind == "gRPC":
        half = struct.pack(">BI", 0, 16_000) + bytes(15_000)
        calls = (
            http2.call(n, "KV/Put") + http2.frame(http2.DATA, n, half) for n in range(1, 999, 2)
        )
        count, data = 25, b"".join(calls)
    else:
        progress = b"\0\0\0\0\x02\x1a\0" * 2_000
        no_window = http2.frame(http2.SETTINGS, 0, struct.pack(">HI", 4, 0))
        streams = (
            http2.call(n, "Watch/Watch") + http2.frame(http2.DATA, n, progress) * 70
            for n in range(1, 21, 2)
        )
        count, data = 20, no_window + b"".join(streams)
    # After a pause, the member finds all requests in its sockets at once.
    if kind == "burst":
        member.process.signal(signal.SIGSTOP)
    for number in range(count):
        send(data)
        if kind != "burst" and number % (count // 4) == 0:
            log_in(lab.connect(member.address), "root").put(b"b", bytes(MB))
    member.process.signal(signal.SIGCONT)
    log_in(lab.connect(member.address), "root").put(b"b", bytes(MB))
    assert watch.through(root.put(b"a"))
    assert member.process.memory("VmHWM") < before + 80 * MB


def test_r70_renewals_whose_answers_are_not_read_wait_in_their_streams(lab: Lab) -> None:
    member = lab.single()
    member.client.call("LeaseGrant", ID=1, TTL=600)
    connection = http2.Connection(lab, member.address)
    connection.send(http2.frame(http2.SETTINGS, 0, struct.pack(">HI", 4, 0)))
    renewals = b"\0\0\0\0\x02\x08\x01" * 2_000
    for stream in range(1, 201, 2):
        frame = http2.frame(http2.DATA, stream, renewals)
        connection.send(http2.call(stream, "Lease/LeaseKeepAlive"), frame)
    started = "etcd_debugging_lease_renewed_total"
    until(lambda: member.metric(started) >= 16_384)
    assert all(member.client.renew(1) == 600 for _ in range(100))
    assert member.metric(started) < 100_000, "each stream has sent 2,000"
