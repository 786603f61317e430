"""The bound on unread answers harms no well-behaved client (R87)."""

import json
import os
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from aetcd.rpc import rpc_pb2

import http2
from gateway import post, request, text
from members import LACONIC, Lab, Member, Store, run, until
from mixes import MB, run_mix, under
from relay import Relay
from rpc import PATIENCE, Fields, Watch, put

LARGE = under(b"large")
RESET = "stalled streams are reset"
WAITING = "laconic_admission_waiting_requests"
FURTHER_SEEDS = range(2, 2 + int(os.environ.get("SEEDS", 2)))


def filled(lab: Lab, megabytes: int) -> Member:
    member = lab.single()
    for key in range(megabytes):
        member.client.put(b"large/%03d" % key, os.urandom(MB))
    return member


@pytest.mark.parametrize(
    ("seed", "slow_rate"),
    [(1, 10e6), *(pytest.param(it, 3e6, marks=pytest.mark.extended) for it in FURTHER_SEEDS)],
)
def test_r87_a_mix_of_clients_gets_what_etcd_gives(lab: Lab, seed: int, slow_rate: float) -> None:
    expected = run_mix(lab.single(store="etcd"), seed, slow_rate)
    member = lab.single()
    for ours, etcds in zip(run_mix(member, seed, slow_rate), expected, strict=True):
        assert ours.content == etcds.content, ours.kind
    assert RESET not in member.process.log()


def test_each_response_of_the_gateway_is_one_chunk(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    member.client.put(b"large/a", bytes(300_000))
    for first in range(0, 400, 100):
        puts = [put(b"large/%d" % (first + key), bytes(1_000)) for key in range(100)]
        member.client.call("Txn", success=puts)

    create = {name: text(key) for name, key in LARGE.items()} | {"start_revision": "1"}
    with request(member.address, "/v3/watch", {"create_request": create}) as response:
        events = 0
        while events < 401:
            if chunk := response.fp.read(int(response.fp.readline(), 16) + 2).strip():
                events += len(json.loads(chunk)["result"].get("events", []))
    assert events == 401


def test_the_gateway_sends_an_answer_of_many_pieces_whole(lab: Lab) -> None:
    """One write to a socket takes at most 64 pieces."""
    member = filled(lab, 14)
    values = [text(it.value) for it in member.client.call("Range", **LARGE).kvs]
    fields: Fields = {name: text(key) for name, key in LARGE.items()} | {"prev_kv": True}

    with request(member.address, "/v3/watch", {"create_request": fields}) as watch:
        watch.readline()
        _, deleted = post(member.address, "kv/deleterange", fields)
        events = json.loads(watch.readline())["result"]["events"]
    assert [it["value"] for it in deleted["prev_kvs"]] == values
    assert [it["prev_kv"]["value"] for it in events] == values


def test_r87_smaller_answers_do_not_wait_for_slow_lists(lab: Lab) -> None:
    member = filled(lab, 60)
    client = member.client
    revision = client.put(b"node", bytes(20_000))
    link = Relay(member, 500_000)
    readers = [lab.connect(link.address) for _ in range(7)]
    lists = [reader.method("Range").future(LARGE, PATIENCE) for reader in readers]
    until(lambda: member.metric(WAITING, "answer") >= 2)

    assert Watch(client, key=b"node", start_revision=revision, prev_kv=True).next().events
    assert client.call(
        "Txn",
        compare=[{"key": b"node", "target": "MOD", "mod_revision": revision}],
        success=[put(b"node", bytes(20_000))],
        failure=[{"request_range": {"key": b"node"}}],
    ).succeeded
    assert len(client.call("Range", limit=10, **LARGE).kvs) == 10
    # A list holds back no smaller answer on its own connection either.
    assert all(reader.get(b"node") == bytes(20_000) for reader in readers)
    assert member.metric(WAITING, "answer") > 0 and not any(call.done() for call in lists)

    link.speed_up()
    assert all(len(call.result().kvs) == 60 for call in lists)


@pytest.mark.extended
def test_r87_a_client_that_reads_in_bursts_is_not_reset(lab: Lab) -> None:
    """That is how curl limits its rate."""
    member = filled(lab, 40)
    fields = {name: text(key) for name, key in LARGE.items()}

    def count_keys(_: int) -> int:
        with request(member.address, "/v3/kv/range", fields) as response:
            burst = response.read(3 * MB)
            time.sleep(6)
            return len(json.loads(burst + response.read())["kvs"])

    with ThreadPoolExecutor(6) as pool:
        assert list(pool.map(count_keys, range(6))) == [40] * 6


@pytest.mark.extended
@pytest.mark.parametrize("calls", [1, 20])
def test_r87_lists_at_100_kb_a_second_are_not_reset(lab: Lab, calls: int) -> None:
    """Each connection has 60 MiB to read, in this many `calls`."""
    member = filled(lab, 60 // calls)
    link = Relay(member, 100_000)
    readers = [lab.connect(link.address) for _ in range(7)]
    lists = [reader.method("Range").future(LARGE, 2 * PATIENCE) for reader in readers * calls]
    until(lambda: link.received > 18 * MB)
    assert member.metric(WAITING, "answer") > 0

    link.speed_up()
    assert all(len(call.result().kvs) == 60 // calls for call in lists)


@pytest.mark.extended
@pytest.mark.parametrize("connections", [1, 5])
def test_r87_streams_that_share_a_busy_connection_are_not_reset(lab: Lab, connections: int) -> None:
    member = lab.single()
    link = Relay(member, 30e6 / connections)
    clients = [lab.connect(link.address) for _ in range(connections)]
    watches = [Watch(clients[number % connections], key=b"a") for number in range(400)]
    with ThreadPoolExecutor(len(watches)) as pool:
        counts = pool.map(lambda watch: len(watch.next().events), watches)
        member.client.put(b"a", os.urandom(MB))
        assert list(counts) == [1] * 400


def test_r87_a_range_stream_loads_no_chunk_without_room(lab: Lab) -> None:
    """The first chunks have 1,000 MB."""
    member = filled(lab, 20)
    member.restart()
    before = member.process.memory()
    channel = lab.connect(member.address, options={"http2.bdp_probe": 0}).channel
    method: Any = channel.unary_stream("/etcdserverpb.KV/RangeStream")
    calls = [method(rpc_pb2.RangeRequest(**LARGE).SerializeToString()) for _ in range(100)]

    until(lambda: member.metric("grpc_server_started_total", "RangeStream") == len(calls))
    until(lambda: member.metric(WAITING, "answer") > 0 and member.metric(WAITING, "scan") == 0)
    assert member.process.memory("VmHWM") < before + 500 * MB


def test_r87_a_write_that_waits_for_room_holds_no_token_of_its_prefix(lab: Lab) -> None:
    member = filled(lab, 20)
    run(LACONIC, "limit", "/a/", "--writes=1", "--endpoints", member.address)
    paused = http2.Connection(lab, member.address)
    large = rpc_pb2.RangeRequest(**LARGE).SerializeToString()
    for stream in range(1, 13, 2):
        paused.send(http2.call(stream, "KV/Range"), http2.message(stream, large, http2.END_STREAM))
    until(lambda: member.metric("etcd_network_client_grpc_sent_bytes_total") > 60 * MB)

    txn = rpc_pb2.TxnRequest(success=[put(b"/a/paused"), {"request_range": LARGE}])
    paused.send(http2.call(13, "KV/Txn"))
    paused.send(http2.message(13, txn.SerializeToString(), http2.END_STREAM))
    for _ in range(3):
        until(lambda: member.client.put(b"/a/other"))
    assert member.client.get(b"/a/paused") is None


def test_r87_a_small_sorted_range_does_not_wait_behind_large_ones(lab: Lab) -> None:
    member = filled(lab, 30)
    member.client.put(b"small/a")
    member.restart()
    by_value: Fields = {"sort_target": "VALUE", "sort_order": "DESCEND", "keys_only": True}
    large = [member.client.method("Range").future(LARGE | by_value, PATIENCE) for _ in range(1_000)]
    until(lambda: member.metric(WAITING, "sort") > len(large) / 2)

    # On the same connection, fair turns alone would put this range behind all of those.
    assert member.client.call("Range", **under(b"small"), **by_value).count == 1
    assert member.metric(WAITING, "sort") > len(large) / 4
