"""An abandoned Lock or Campaign leaves its queue, and undoes no other call."""

import signal
from typing import Any

import pytest

from budget import trace_syncs
from members import Lab, Member, found, stop, until
from network import Network, links
from rpc import PATIENCE, fails

pytestmark = pytest.mark.parametrize(
    "path", ["/v3lockpb.Lock/Lock", "/v3electionpb.Election/Campaign"]
)


def queue_up(member: Member, path: str, lease: int) -> Any:
    """Starts a call for the name `l`, and waits until it has written its key."""

    def version() -> int:
        return sum(kv.version for kv in member.client.call("Range", key=b"l/%d" % lease).kvs)

    before = version()
    method: Any = member.client.channel.unary_unary(path)
    call = method.future(b"\x0a\x01l\x10" + bytes([lease]), PATIENCE)
    until(lambda: version() > before)
    return call


def grant_leases(member: Member) -> None:
    for lease in 1, 2, 3:
        member.client.call("LeaseGrant", TTL=600, ID=lease)


def test_r72_waiter_at_a_cut_off_member_fails_and_wins_elsewhere(lab: Lab, path: str) -> None:
    network = Network(lab)
    leader, other, cut = found(network.members)
    grant_leases(leader)
    queue_up(leader, path, 1).result()
    calls = [queue_up(cut, path, lease) for lease in (2, 3)]
    network.cut = links(cut, leader, other)
    for call in calls:
        with fails("UNAVAILABLE", "no leader"):
            call.result()

    leader.client.call("LeaseRevoke", ID=1)
    queue_up(leader, path, 2).result()
    network.cut = set()
    until(lambda: cut.client.get(b"l/3") is None)
    assert leader.client.get(b"l/2") is not None


def test_only_the_last_call_with_a_lease_withdraws_its_key(lab: Lab, path: str) -> None:
    member = lab.single()
    grant_leases(member)
    queue_up(member, path, 1).result()
    abandoned, repeated = queue_up(member, path, 2), queue_up(member, path, 2)
    abandoned.cancel()
    for call in queue_up(member, path, 3), queue_up(member, path, 3):
        call.cancel()
    until(lambda: member.client.get(b"l/3") is None)

    member.client.call("LeaseRevoke", ID=1)
    repeated.result()
    assert member.client.get(b"l/2") is not None


def test_a_call_that_is_cancelled_during_its_first_write_leaves_no_key(lab: Lab, path: str) -> None:
    leader, follower = lab.cluster("--election-timeout=20000", size=2)
    grant_leases(leader)
    queue_up(leader, path, 1).result()
    before = leader.client.put(b"before")
    follower.process.signal(signal.SIGSTOP)
    method: Any = leader.client.channel.unary_unary(path)
    assert method.future(b"\x0a\x01l\x10\x02", 0.3).exception()
    follower.process.signal(signal.SIGCONT)
    # The key is written, and then deleted.
    until(lambda: leader.client.call("Range", key=b"l/2").header.revision == before + 2)
    assert leader.client.get(b"l/2") is None


def test_a_stopping_member_first_withdraws_the_keys_of_cancelled_calls(lab: Lab, path: str) -> None:
    member = lab.single()
    grant_leases(member)
    queue_up(member, path, 1).result()
    method: Any = member.client.channel.unary_unary(path)
    # Each call gets a lease of its own. They are more than the write gate admits at once.
    calls = [method.future(b"\x0a\x01l", PATIENCE) for _ in range(200)]
    queue: dict[str, Any] = {"key": b"l/", "range_end": b"l0", "count_only": True}
    until(lambda: member.client.call("Range", **queue).count == 201)
    trace_syncs(lab, member, "-e", "inject=fdatasync:delay_enter=100ms")
    for call in calls:
        call.cancel()
    stop(member, how=signal.SIGTERM)
    member.restart()
    assert member.client.call("Range", **queue).count == 1
