"""Small requests that are deep or costly."""

from typing import Any

import grpc
import pytest

from gateway import request
from members import Lab, Store, assert_same_keys
from rpc import ALL, PATIENCE, fails, put


def nested(depth: int) -> bytes:
    """A put inside `depth` transactions. Python's protobuf library cannot nest that deep."""

    def field(number: int, body: bytes) -> bytes:
        length, size = b"", len(body)
        while size > 127:
            length, size = length + bytes([size & 127 | 128]), size >> 7
        return bytes([number << 3 | 2]) + length + bytes([size]) + body

    txn = field(2, field(2, field(1, b"deep")))
    for _ in range(depth - 1):
        txn = field(2, field(4, txn))
    return txn


def test_deep_transactions_apply_or_are_refused(lab: Lab, store: Store) -> None:
    members = lab.cluster(store=store)
    call: Any = members[1].client.channel.unary_unary("/etcdserverpb.KV/Txn")
    for depth in 49, 50, 51, 128:
        call(nested(depth), PATIENCE)
    # etcd's decoder gives up before its check of the operations.
    too_deep = "recursion depth" if store == "etcd" else "too many operations"
    for depth, error in (129, "too many operations"), (5_000, too_deep):
        with pytest.raises(grpc.RpcError, match=error):
            call(nested(depth), PATIENCE)
    members[2].restart()
    assert members[2].client.call("Range", key=b"deep").kvs[0].version == 4
    assert_same_keys(members)


@pytest.mark.parametrize("limit", [128, 256])
def test_the_gateway_takes_the_same_depth_as_grpc(lab: Lab, limit: int) -> None:
    member = lab.single(f"--max-txn-ops={limit}")

    def send(depth: int) -> tuple[int, bytes]:
        innermost = b'{"success":[{"request_put":{"key":"ZGVlcA=="}}]}'
        body = b'{"success":[{"request_txn":' * (depth - 1) + innermost + b"}]}" * (depth - 1)
        with request(member.address, "/v3/kv/txn", body) as response:
            return response.status, response.read()

    for depth in 50, limit:
        status, answer = send(depth)
        assert (status, answer.count(b'"responses"')) == (200, depth)
    for depth in limit + 1, 30_000:
        status, answer = send(depth)
        assert status == 400 and b"too many operations" in answer
    assert member.client.call("Range", key=b"deep").kvs[0].version == 2


def test_ranges_in_a_write_cost_only_the_member_that_was_asked(lab: Lab) -> None:
    leader, other, asked = members = lab.cluster()
    for first in range(0, 12_800, 128):
        leader.client.call("Txn", success=[put(b"%d" % key) for key in range(first, first + 128)])
    assert_same_keys(members)
    before = other.process.memory("VmHWM")
    with fails("RESOURCE_EXHAUSTED", "reads too much"):
        asked.client.call("Txn", success=[put(b"a")] + [{"request_range": ALL}] * 127)
    assert asked.client.get(b"a") is None
    answer = asked.client.call("Txn", success=[put(b"a")] + [{"request_range": ALL}] * 38)
    assert answer.responses[38].response_range.count == 12_802
    assert_same_keys(members)
    # The response takes 47 MB.
    assert other.process.memory("VmHWM") < before + (20 << 20)
    other.restart()
    assert other.process.memory("VmHWM") < before + (20 << 20)
