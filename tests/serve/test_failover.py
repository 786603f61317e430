"""An ordinary election fails no call, even if that requires a leader."""

import signal
import time

from members import Lab, found, page, stop, until
from network import Network
from rpc import PATIENCE, fails, put

REQUIRES_LEADER = [("hasleader", "true")]


def test_r72_calls_that_require_a_leader_wait_for_the_election(lab: Lab) -> None:
    leader, paused, member = lab.cluster("--failover-goal=30s")
    lease = member.client.put_leased(b"a", 600)
    # The election cannot end while this voter is paused.
    paused.process.signal(signal.SIGSTOP)
    stop(leader)
    until(lambda: member.client.call("Status").leader == 0)

    method, options = member.client.method, (PATIENCE, REQUIRES_LEADER)
    watch = method("Watch")(
        iter([{"create_request": {"key": b"a", "start_revision": 1}}]), *options
    )
    renewal = method("LeaseKeepAlive")(iter([{"ID": lease}]), *options)
    write = method("Txn").future({"success": [put(b"b")]}, *options)
    names = '"Watch"', '"LeaseKeepAlive"', '"Txn"'
    until(lambda: all(name in page(member.metrics, "/metrics")[1] for name in names))
    paused.process.signal(signal.SIGCONT)

    assert next(watch).created and next(watch).events
    assert next(renewal).TTL == 600 and write.result().succeeded


def test_r72_call_that_requires_a_leader_fails_if_no_election_succeeds(lab: Lab) -> None:
    leader, paused, member = lab.cluster()
    paused.process.signal(signal.SIGSTOP)
    stop(leader)
    until(lambda: member.client.call("Status").leader == 0)
    with fails("UNAVAILABLE", "no leader"):
        member.client.method("Put")({"key": b"a"}, PATIENCE, REQUIRES_LEADER)


def test_r53_followers_replace_their_dead_idle_connections_before_an_election(lab: Lab) -> None:
    network = Network(lab)
    leader, one, other = found(network.members)
    connections = {
        one: f"connected to member {other.name}",
        other: f"connected to member {one.name}",
    }
    for member, line in connections.items():
        member.process.wait_for(line)

    # The members time their links at the start, which would show the loss too.
    time.sleep(3)
    began = time.monotonic()
    network.forget_connections(one, other)
    until(lambda: all(it.process.log().count(line) == 2 for it, line in connections.items()))
    # That should take 5 s. A client's connection is probed only after 30 s.
    assert time.monotonic() - began < 20
    stop(leader)
    until(lambda: one.client.put(b"a"))
