"""What a linearizable read costs, with confirmations and with leases."""

import signal

import pytest

from members import Lab, Member, until
from rpc import PATIENCE, fails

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


def test_no_answer_is_ahead_of_the_member(lab: Lab) -> None:
    """A read waits for a slow deletion, so that the member's revision never goes back."""
    member = lab.single()
    client = member.client
    revision = client.put(b"k1") + 1
    with member.process.thread_stopped("apply"):
        deletion = client.method("DeleteRange").future({"key": b"k", "range_end": b"l"}, PATIENCE)
        applied = client.call("Status").raftAppliedIndex
        until(lambda: member.metric("laconic_commit_index") > applied)
        with fails("DEADLINE_EXCEEDED", ""):
            client.get(b"other", timeout=1)
        assert client.call("Status").header.revision == revision - 1
    assert deletion.result().header.revision == revision
