"""What a linearizable read costs, with confirmations and with leases."""

import signal

import pytest

from members import Lab, Member, until
from rpc import PATIENCE, Fields, fails

SENT = "laconic_messages_sent_total"


def sent(members: list[Member]) -> float:
    return sum(member.metric(SENT) for member in members)


@pytest.mark.parametrize("flags", [[], ["--confirm-reads"]], ids=["default", "explicit"])
def test_leader_answers_no_read_without_a_quorum(lab: Lab, flags: list[str]) -> None:
    """With a lease it would answer for 20 s."""
    leader, follower = lab.cluster("--election-timeout=50000", *flags, size=2)
    leader.client.put(b"a")
    follower.process.signal(signal.SIGSTOP)
    with fails("DEADLINE_EXCEEDED", ""):
        leader.client.get(b"a", timeout=1)


@pytest.mark.parametrize("flag", ["--lease-reads", "--confirm-reads=false"])
def test_lease_reads_need_no_follower(lab: Lab, flag: str) -> None:
    leader, follower = lab.cluster("--election-timeout=50000", flag, size=2)
    leader.client.put(b"a", b"1")
    follower.process.signal(signal.SIGSTOP)
    assert leader.client.get(b"a") == b"1"


@pytest.mark.parametrize("at", ["leader", "follower"])
def test_waiting_reads_share_their_confirmations(lab: Lab, at: str) -> None:
    """The reads arrive one by one. Without sharing they would cost 100 messages."""
    members = lab.cluster("--election-timeout=50000", size=2)
    asked, other = members if at == "leader" else members[::-1]
    reads = "laconic_consensus_requests_total", "read"
    messages, before = sent(members), asked.metric(*reads)
    other.process.signal(signal.SIGSTOP)
    waiting = []
    for _ in range(50):
        waiting.append(asked.client.method("Range").future({"key": b"a"}, PATIENCE))
        until(lambda: asked.metric(*reads) == before + len(waiting))
    other.process.signal(signal.SIGCONT)
    assert all(read.result().header.revision == 1 for read in waiting)
    assert 2 <= sent(members) - messages < 50


@pytest.mark.parametrize("method", ["DeleteRange", "LeaseRevoke"])
def test_r64_reads_of_other_keys_pass_a_large_deletion(lab: Lab, method: str) -> None:
    member = lab.single("--max-txn-ops=2000")
    client, doomed = member.client, {"key": b"k", "range_end": b"l"}
    lease = client.put_leased(b"k", 600)
    for first in range(0, 100_000, 2_000):
        puts = [{"key": b"k%d" % n, "lease": lease} for n in range(first, first + 2_000)]
        client.call("Txn", success=[{"request_put": put} for put in puts])
    revision = client.put(b"other", b"1") + 1

    with member.process.thread_stopped("apply"):
        fields: Fields = {"ID": lease} if method == "LeaseRevoke" else doomed
        deletion = client.method(method).future(fields, PATIENCE)
        until(lambda: client.call("Range", key=b"other").header.revision == revision)
        assert client.get(b"other", revision=revision, serializable=True) == b"1"
        applied = client.call("Range", key=b"other", serializable=True).header.revision
        assert (applied, deletion.done()) == (revision - 1, False)
        count = client.method("Range").future(doomed | {"count_only": True}, PATIENCE)
    assert count.result().count == 0
    assert deletion.result().header.revision == revision
