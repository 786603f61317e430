"""A request counts until its work has ended, and its answer until it is read (R87)."""

import gzip
import itertools
import os
import select
import signal
import socket
import struct

import pytest
from aetcd.rpc import rpc_pb2

import http2
from members import Lab, Member, until
from rpc import ALL, PATIENCE, Watch

MB = 1 << 20
WAITING = "laconic_admission_waiting_requests"


def filled(lab: Lab, megabytes: int) -> Member:
    member = lab.single()
    for key in range(megabytes):
        member.client.put(b"%03d" % key, os.urandom(MB))
    return member


def ask_without_reading(lab: Lab, member: Member, method: str, body: bytes) -> http2.Connection:
    """Makes a call whose stream has a window of one byte."""
    connection = http2.Connection(lab, member.address)
    connection.send(http2.frame(http2.SETTINGS, 0, struct.pack(">HI", 4, 1)))
    flags = 0 if method == "Watch/Watch" else http2.END_STREAM
    connection.send(http2.call(1, method), http2.message(1, body, flags))
    return connection


def post_without_reading(
    lab: Lab, member: Member, path: str, body: bytes, size: int
) -> socket.socket:
    """Sends `body` to the gateway as the beginning of a request of this `size`."""
    host, port = member.address.split(":")
    connection = lab.cleanup.enter_context(socket.create_connection((host, int(port)), PATIENCE))
    head = f"POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {size}\r\n\r\n"
    connection.sendall(head.encode() + body)
    return connection


def test_r87_abandoned_writes_keep_their_tickets(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=20000", size=2)
    before = leader.client.put(b"first")
    leader.process.signal(signal.SIGSTOP)
    start = follower.client.method("Put").future
    for _ in range(40):
        start({"key": b"flood", "value": bytes(MB)}, 0.02).exception()
    leader.process.signal(signal.SIGCONT)
    # No gate admits more than 24 MB.
    assert follower.client.put(b"last") - before <= 25


def test_r87_waiting_reads_count_with_their_size(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=20000", size=2)
    leader.process.signal(signal.SIGSTOP)
    compare = {"key": b"a", "target": "VALUE", "value": bytes(MB)}
    start = follower.client.method("Txn").future
    reads = [start({"compare": [compare]}, PATIENCE) for _ in range(80)]
    refused = until(lambda: [call for call in reads if call.done()])[0]
    assert "too many requests" in refused.details()
    assert follower.metric(WAITING, "read") <= 64


@pytest.mark.parametrize("method", ["Watch/Watch", "Lease/LeaseKeepAlive"])
def test_r87_unfinished_messages_of_streams_have_tickets(lab: Lab, method: str) -> None:
    member = lab.single()
    connection = http2.Connection(lab, member.address)
    for stream in range(1, 300, 2):
        prefix = struct.pack(">BI", 0, MB)
        connection.send(http2.call(stream, method), http2.frame(http2.DATA, stream, prefix))
    # Each stream gets its headers, and a refused stream also gets its status.
    headers = (stream for kind, stream, _ in connection.frames() if kind == http2.HEADERS)
    assert len(list(itertools.islice(headers, 150 + 22))) == 150 + 22
    assert member.metric("grpc_server_handled_total", "ResourceExhausted") == 22
    assert member.client.put(b"a", bytes(MB))


def test_r87_unfinished_requests_share_one_bound_and_block_nobody(lab: Lab) -> None:
    member = lab.single()
    connection = http2.Connection(lab, member.address)
    for stream in range(1, 300, 2):
        prefix = struct.pack(">BI", 0, MB)
        connection.send(http2.call(stream, "KV/Put"), http2.frame(http2.DATA, stream, prefix))
    refused = (stream for kind, stream, _ in connection.frames() if kind == http2.HEADERS)
    assert len(set(itertools.islice(refused, 150 - 128))) == 150 - 128
    assert member.metric("grpc_server_handled_total", "ResourceExhausted") == 150 - 128
    assert member.client.put(b"a", bytes(MB))


@pytest.mark.parametrize("kind", ["packed", "second message"])
def test_r87_an_unfinished_request_holds_only_what_its_ticket_counts(lab: Lab, kind: str) -> None:
    member = lab.single()
    before = member.process.memory("VmHWM")
    connection = http2.Connection(lab, member.address)
    packed = gzip.compress(rpc_pb2.PutRequest(key=b"a", value=bytes(MB)).SerializeToString())
    small = rpc_pb2.PutRequest(key=b"a").SerializeToString()
    if kind == "packed":
        parts = [struct.pack(">BI", 1, len(packed)) + packed]
    else:
        first = struct.pack(">BI", 0, len(small)) + small
        parts = [first, struct.pack(">BI", 0, MB), *[bytes(16_000)] * 32]
    for stream in range(1, 800, 4):
        frames = (http2.frame(http2.DATA, stream, part) for part in parts)
        connection.send(http2.call(stream, "KV/Put", ("grpc-encoding", "gzip")), *frames)
        # The wait for this answer keeps the test within the connection's window.
        other = stream + 2
        connection.send(http2.call(other, "KV/Put"), http2.message(other, small, http2.END_STREAM))
        next(connection.messages(other))
    assert member.process.memory("VmHWM") < before + 50 * MB
    connection.send(http2.frame(http2.DATA, 1, flags=http2.END_STREAM))
    next(connection.messages(1))
    assert member.client.get(b"a") == (bytes(MB) if kind == "packed" else b"")


def test_r87_unfinished_requests_of_the_gateway_share_that_bound(lab: Lab) -> None:
    member = lab.single()
    start = b'{"key":"' + b"A" * 20_000
    uploads = [post_without_reading(lab, member, "/v3/kv/put", start, 2 * MB) for _ in range(65)]
    (refused, *_), _, _ = select.select(uploads, [], [], PATIENCE)
    assert refused.recv(100).startswith(b"HTTP/1.1 429")


@pytest.mark.extended
def test_r87_uploads_that_have_stalled_give_way(lab: Lab) -> None:
    member = lab.single()
    start = b'{"key":"' + b"A" * 20_000
    for _ in range(200):
        post_without_reading(lab, member, "/v3/kv/put", start, 700_000)
    until(lambda: member.client.put(b"a", bytes(1_400_000)))


@pytest.mark.extended
def test_r87_watchers_of_the_gateway_that_never_read_are_reset(lab: Lab) -> None:
    member = filled(lab, 12)
    watch = b'{"create_request":{"key":"AA==","range_end":"AA==","start_revision":1}}'
    for _ in range(500):
        post_without_reading(lab, member, "/v3/watch", watch, len(watch))
    member.process.wait_for("stalled streams are reset")
    assert member.client.call("Range", **ALL).count == 12
    assert member.process.memory("VmHWM") < 600 * MB


def test_r87_clients_that_never_read_are_reset_and_another_is_served(lab: Lab) -> None:
    """The responses have 960 MB."""
    member = filled(lab, 24)
    before = member.process.memory()
    everything = rpc_pb2.RangeRequest(**ALL).SerializeToString()
    stalled = []
    for _ in range(40):
        stalled.append(ask_without_reading(lab, member, "KV/Range", everything))
        until(lambda: member.metric("grpc_server_handled_total", "Range") >= len(stalled))
    assert member.client.call("Range", **ALL).count == 24
    assert member.process.memory() < before + 600 * MB
    # Only the stream is reset, and its connection goes on.
    assert (http2.RESET, 1) in ((kind, stream) for kind, stream, _ in stalled[0].frames())
    stalled[0].send(http2.frame(http2.PING, 0, bytes(8)))
    assert http2.PING in (kind for kind, _, _ in stalled[0].frames())


def test_an_idle_watcher_keeps_no_memory_of_its_largest_event(lab: Lab) -> None:
    member = lab.single()
    watches = [Watch(member.client, key=b"a") for _ in range(100)]
    member.client.put(b"a", os.urandom(MB))
    assert all(len(watch.next().events) == 1 for watch in watches)
    until(lambda: member.process.memory("RssAnon") < 60 * MB)


@pytest.mark.extended
def test_r87_watchers_that_are_up_to_date_share_the_bound_on_old_values(lab: Lab) -> None:
    """The events have 1,440 MB."""
    member = filled(lab, 24)
    member.restart()
    # The old values are then in the kernel's cache, from where a quick poll could copy them.
    member.client.call("Range", **ALL)
    request = rpc_pb2.WatchRequest(create_request={"prev_kv": True, **ALL}).SerializeToString()
    for _ in range(60):
        ask_without_reading(lab, member, "Watch/Watch", request)
    until(lambda: member.metric("etcd_debugging_mvcc_watcher_total") == 60)
    before = member.process.memory()
    member.client.call("DeleteRange", **ALL)
    until(lambda: "stalled streams are reset" in member.process.log())
    assert member.process.memory() < before + 600 * MB


def test_r87_watchers_of_old_values_share_one_bound(lab: Lab) -> None:
    """The events have 960 MB."""
    member = filled(lab, 24)
    deleted_at = member.client.call("DeleteRange", **ALL).header.revision
    # After a start, the old values are only on disk.
    member.restart()
    before = member.process.memory()
    fields = {"prev_kv": True, "start_revision": deleted_at, **ALL}
    request = rpc_pb2.WatchRequest(create_request=fields).SerializeToString()
    for _ in range(40):
        ask_without_reading(lab, member, "Watch/Watch", request)
    until(lambda: member.metric(WAITING, "answer") > 0)
    assert len(Watch(member.client, **fields).next().events) == 24
    assert member.process.memory() < before + 600 * MB
