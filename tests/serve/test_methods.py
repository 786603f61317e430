"""What each gRPC method needs, and how the metrics count it."""

import re
from typing import Any

import grpc
from aetcd.rpc import rpc_pb2

from members import ROOT, Lab, Store, until
from rpc import PATIENCE, Client
from users import CHEAP, READ_WRITE, add_user, enable, log_in

PUBLIC = "Auth/Authenticate Auth/AuthStatus Health/Check Health/Watch"
FOR_USERS = """
    Lease/LeaseGrant Lease/LeaseRevoke Lease/LeaseKeepAlive Lease/LeaseTimeToLive Lease/LeaseLeases
    Cluster/MemberList Maintenance/Status Maintenance/Alarm"""
FOR_USERS_OF_THE_KEY = """
    KV/Range KV/RangeStream KV/Put KV/DeleteRange KV/Txn Watch/Watch Lock/Lock Lock/Unlock
    Election/Campaign Election/Proclaim Election/Leader Election/Observe Election/Resign"""
FOR_THE_NAMED_USER = "Auth/UserGet Auth/RoleGet"
FOR_ROOT = """
    KV/Compact Cluster/MemberAdd Cluster/MemberRemove Cluster/MemberUpdate Cluster/MemberPromote
    Maintenance/Defragment Maintenance/Hash Maintenance/HashKV Maintenance/Snapshot
    Maintenance/MoveLeader Limits/Set Limits/List Auth/AuthEnable Auth/AuthDisable Auth/UserAdd
    Auth/UserList Auth/UserDelete Auth/UserChangePassword Auth/UserGrantRole Auth/UserRevokeRole
    Auth/RoleAdd Auth/RoleList Auth/RoleDelete Auth/RoleGrantPermission Auth/RoleRevokePermission"""

NAME = b"\x0a\x01k"
REQUESTS = dict.fromkeys(FOR_USERS_OF_THE_KEY.split() + FOR_THE_NAMED_USER.split(), NAME) | {
    "KV/Txn": rpc_pb2.TxnRequest(compare=[{"key": b"k"}]).SerializeToString(),
    "Watch/Watch": rpc_pb2.WatchRequest(create_request={"key": b"k"}).SerializeToString(),
    "Lock/Lock": b"\x0a\x01l",
    "Election/Proclaim": b"\x0a\x03\x12\x01k",
    "Election/Resign": b"\x0a\x03\x12\x01k",
}
"""Each names the key, the election, the user or the role `k`. All other requests are empty."""


def first_answer(client: Client, path: str) -> str:
    call: Any = client.channel.unary_stream(path)
    metadata = [("token", client.token)] if client.token else []
    try:
        return str(next(call(REQUESTS.get(path.split(".")[-1], b""), PATIENCE, metadata)))
    except grpc.RpcError as error:
        assert error.code() != grpc.StatusCode.UNIMPLEMENTED, path
        return str(error.details())


def test_the_permission_of_every_method(lab: Lab) -> None:
    root = enable(lab.single(CHEAP).client)
    add_user(root, "other")
    add_user(root, "k", {"permType": READ_WRITE, "key": b"\0", "range_end": b"\0"})
    callers = {"nobody": root.using(None), "other": log_in(root, "other"), "k": log_in(root, "k")}

    found = {}
    table = (ROOT / "src/store/server/api/grpc/routes.rs").read_text()
    for path in re.findall(r'\("(/[\w.]+/\w+)"', table):
        found[path.split(".")[-1]] = [
            name
            for name, caller in callers.items()
            if not re.search("permission denied|user name is empty", first_answer(caller, path))
        ]

    admitted: dict[str, list[str]] = {
        PUBLIC: ["nobody", "other", "k"],
        FOR_USERS: ["other", "k"],
        FOR_USERS_OF_THE_KEY: ["k"],
        FOR_THE_NAMED_USER: ["k"],
        FOR_ROOT: [],
    }
    assert found == {name: who for names, who in admitted.items() for name in names.split()}


def test_streams_have_etcds_labels(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    for method, kind in (
        ("Maintenance/Snapshot", "server_stream"),
        ("KV/RangeStream", "server_stream"),
        ("Lease/LeaseKeepAlive", "bidi_stream"),
    ):
        first_answer(member.client, f"/etcdserverpb.{method}")
        assert member.metric("grpc_server_started_total", method.split("/")[1], kind) == 1


def test_listing_the_limits_counts_as_a_read(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"a")
    reads = member.metric("laconic_client_requests_total", "get")
    first_answer(member.client, "/laconic.Limits/List")
    until(lambda: member.metric("laconic_client_requests_total", "get") == reads + 1)
    assert member.metric("laconic_client_requests_total", "put") == 1
