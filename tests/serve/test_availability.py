"""Clients see no errors from a member that stops, starts, stalls or only learns."""

import itertools
import queue
import signal
from collections.abc import Iterator
from typing import Any

import grpc
import pytest
from aetcd.rpc import rpc_pb2

import http2
from load import Load, balanced
from members import Lab, Member, Store, etcdctl, found, leader_first, page, run, until
from network import Network, links
from rpc import ALL, PATIENCE, Watch, fails
from snapshots import save_stale

HANDLED = "grpc_server_handled_total"


def test_rolling_restart_under_load_fails_no_request(lab: Lab) -> None:
    members = lab.cluster()
    load = Load(lab, members)
    for chosen in 0, 1, 0, 2:
        load.progress()
        member = leader_first(members)[chosen]
        member.process.signal(signal.SIGTERM)
        assert member.process.wait() == 0
        load.progress()
        member.start()
        member.wait_until_ready()
    load.progress()
    load.finish(members)
    assert load.failures == []


def test_stopping_member_answers_its_puts_and_ends_its_watches(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=10000", size=2)
    watch = Watch(follower.client, key=b"other")
    leader.process.signal(signal.SIGSTOP)
    put = follower.client.method("Put").future({"key": b"a"}, PATIENCE)
    until(lambda: follower.metric("etcd_server_proposals_pending"))
    follower.process.signal(signal.SIGTERM)
    with fails("UNAVAILABLE", "server stopped"):
        watch.next()
    assert "STOPPING" in page(follower.metrics, "/readyz")[1]
    leader.process.signal(signal.SIGCONT)
    assert put.result().header.revision == 2
    assert follower.process.wait() == 0


def test_stopping_member_answers_a_renewal_that_outlasts_its_watches(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=10000", size=2)
    lease = follower.client.call("LeaseGrant", TTL=600).ID
    requests: queue.Queue[Any] = queue.Queue()
    lab.cleanup.callback(requests.put, None)
    renewals = follower.client.method("LeaseKeepAlive")(iter(requests.get, None), PATIENCE)
    watch = Watch(follower.client, key=b"a")
    leader.process.signal(signal.SIGSTOP)
    requests.put({"ID": lease})
    until(lambda: follower.metric("etcd_debugging_lease_renewed_total"))
    follower.process.signal(signal.SIGTERM)
    with fails("UNAVAILABLE", "server stopped"):
        watch.next()
    leader.process.signal(signal.SIGCONT)
    assert next(renewals).TTL == 600
    with fails("UNAVAILABLE", "server stopped"):
        next(renewals)
    assert follower.process.wait() == 0


def test_stopping_member_waits_for_the_first_renewal_of_a_new_stream(lab: Lab) -> None:
    member = lab.single()
    lease = member.client.call("LeaseGrant", TTL=600).ID
    watch = Watch(member.client, key=b"a")
    requests: queue.Queue[Any] = queue.Queue()
    lab.cleanup.callback(requests.put, None)
    renewals = member.client.method("LeaseKeepAlive")(iter(requests.get, None), PATIENCE)
    renewals.initial_metadata()
    member.process.signal(signal.SIGTERM)
    with fails("UNAVAILABLE", "server stopped"):
        watch.next()
    requests.put({"ID": lease})
    assert next(renewals).TTL == 600
    assert member.process.wait() == 0


def test_stopping_leader_hands_over_before_it_sends_its_clients_away(lab: Lab) -> None:
    leader, *others = lab.cluster("--election-timeout=10000")
    term = leader.client.call("Status").raftTerm
    watch = Watch(leader.client, key=b"a")
    # This client keeps the member running long after the watch has ended.
    http2.Connection(lab, leader.address)
    leader.process.signal(signal.SIGTERM)
    with fails("UNAVAILABLE", "server stopped"):
        watch.next()
    assert [member.client.call("Status").raftTerm for member in others] == [term + 1] * 2


def test_client_that_ignores_goaway_cannot_keep_a_member_running(lab: Lab) -> None:
    member = lab.single()
    connection = http2.Connection(lab, member.address)
    member.process.signal(signal.SIGTERM)
    assert member.process.wait() == 0
    assert http2.GOAWAY in [kind for kind, _, _ in connection.frames()]


def test_removed_member_sends_its_clients_away_before_it_exits(lab: Lab) -> None:
    leader, removed, _ = lab.cluster()
    connection = http2.Connection(lab, removed.address)
    removed.client.call("MemberRemove", ID=removed.id())
    assert http2.GOAWAY in [kind for kind, _, _ in connection.frames()]


def test_clients_avoid_a_member_that_is_not_ready_but_can_back_it_up(lab: Lab) -> None:
    network = Network(lab)
    *others, lonely = members = found(network.members, "--election-timeout=1000")
    lonely.process.kill()
    # Its clients reach it, but it never learns of a leader.
    network.cut = links(lonely, *others)
    lonely.start()
    assert until(lambda: lonely.client.call("Status")).errors == ["etcdserver: no leader"]
    save_stale(lonely)
    with fails("UNAVAILABLE", ""):
        lab.connect(lonely.address).put(b"a")

    client = balanced(lab, members)
    # Each Status shows that the balancer uses that member again, so one of the puts reaches it.
    for _ in range(3):
        until(lambda: any(client.call("Status").errors for _ in members))
        for _ in members:
            client.put(b"a")
    assert members[0].client.call("Range", key=b"a").kvs[0].version == 9


def test_etcds_client_waits_for_a_member_that_is_not_ready(lab: Lab) -> None:
    member, other = lab.cluster("--election-timeout=500", size=2)
    for one in member, other:
        one.process.kill()
    member.start()
    put = lab.spawn("put", *etcdctl(member.url), "put", "a", "1")
    until(lambda: put.log().count("there is no connection available") >= 2)
    other.start()
    assert put.wait() == 0
    assert member.client.call("Range", key=b"a").kvs[0].version == 1


def test_learner_refuses_with_the_code_that_each_client_retries(lab: Lab) -> None:
    leader, learner = lab.single(), Member(lab)
    leader.client.call("MemberAdd", peerURLs=[learner.peer_url], isLearner=True)
    cluster = f"{leader.name}={leader.peer_url},{learner.name}={learner.peer_url}"
    learner.start(f"--initial-cluster={cluster}", "--initial-cluster-state=existing")
    learner.process.wait_for("ready to serve")
    codes = {"3.4": "UNAVAILABLE", "3.5": "UNAVAILABLE", "x": "UNAVAILABLE"}
    codes |= dict.fromkeys(["3.6", "3.7", "3.10"], "FAILED_PRECONDITION")
    for version, code in codes.items():
        metadata = [("client-api-version", version)]
        for method in "Put", "Range":
            with fails(code, "etcdserver: rpc not supported for learner"):
                learner.client.method(method)({"key": b"a"}, metadata=metadata)
        # Every version opens a stream again only after this code.
        with fails("UNAVAILABLE", "not supported for learner"):
            Watch(learner.client, metadata, **ALL)
    for _ in range(4):
        run(*etcdctl(f"{leader.url},{learner.url}"), "get", "a")


@pytest.mark.parametrize("method", ["Watch/Watch", "Lease/LeaseKeepAlive"])
@pytest.mark.parametrize("kind", ["oversized", "undecodable"])
def test_bad_message_ends_its_stream_with_the_error(
    lab: Lab, store: Store, method: str, kind: str
) -> None:
    member = lab.single(store=store)
    stream: Any = member.client.channel.stream_stream(f"/etcdserverpb.{method}")
    bad, code = {
        "oversized": (bytes(3 << 20), "RESOURCE_EXHAUSTED"),
        "undecodable": (b"\xff" * 20, "INTERNAL"),
    }[kind]
    good = b"\x0a\x03\x0a\x01a" if "Watch" in method else b"\x08\x01"

    def requests() -> Iterator[bytes]:
        yield good
        until(lambda: answered)
        yield bad

    answered: list[bytes] = []
    with fails(code, ""):
        for response in stream(requests(), PATIENCE):
            answered.append(response)
    assert len(answered) == 1
    assert member.client.put(b"a") == 2


@pytest.mark.long
@pytest.mark.extended
def test_20000_leases_on_one_stream_stay_alive_through_a_stall(lab: Lab) -> None:
    """etcd's Go client sends each renewal in a frame of its own."""
    _, follower, _ = lab.cluster()
    leases, connection = range(1, 20_001), http2.Connection(lab, follower.address)
    for first in leases[::1_000]:
        grant = follower.client.method("LeaseGrant").future
        for granted in [grant({"ID": first + n, "TTL": 600}) for n in range(1_000)]:
            granted.result()
    bodies = (rpc_pb2.LeaseKeepAliveRequest(ID=lease).SerializeToString() for lease in leases)
    renewals = [http2.message(1, body) for body in bodies]
    connection.send(http2.call(1, "Lease/LeaseKeepAlive"))
    answers = map(rpc_pb2.LeaseKeepAliveResponse.FromString, connection.messages(1))
    connection.send(*renewals * 2)
    answered = [(answer.ID, answer.TTL) for answer in itertools.islice(answers, 2 * len(leases))]
    assert answered == [(lease, 600) for lease in leases] * 2


def test_renewals_of_one_stream_do_not_wait_for_each_other(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=10000", size=2)
    lease = follower.client.call("LeaseGrant", TTL=600).ID
    asked = "laconic_consensus_requests_total", "read"
    before = follower.metric(*asked)
    leader.process.signal(signal.SIGSTOP)
    answers = follower.client.method("LeaseKeepAlive")(iter([{"ID": lease}, {"ID": 1}] * 500))
    until(lambda: follower.metric(*asked) == before + 1_000)
    leader.process.signal(signal.SIGCONT)
    assert [answer.TTL for answer in answers] == [600, 0] * 500


def test_3000_requests_cancelled_during_a_stall_leave_the_connection_open(lab: Lab) -> None:
    member = lab.single()
    connection, get = http2.Connection(lab, member.address), b"\x0a\x01a"
    member.process.signal(signal.SIGSTOP)
    *cancelled, last = range(1, 6_003, 2)
    frames = [http2.call(stream, "KV/Range") for stream in cancelled]
    frames += [http2.frame(http2.RESET, stream, http2.CANCEL) for stream in cancelled]
    frames += [http2.call(last, "KV/Range"), http2.message(last, get, http2.END_STREAM)]
    connection.send(*frames)
    member.process.signal(signal.SIGCONT)
    assert rpc_pb2.RangeResponse.FromString(next(connection.messages(last))).header.revision == 1


@pytest.mark.parametrize("method", ["KV/Put", "Watch/Watch"])
def test_call_ends_at_its_deadline_even_if_the_client_stays(lab: Lab, method: str) -> None:
    leader, follower = lab.cluster("--election-timeout=50000", size=2)
    leader.process.signal(signal.SIGSTOP)
    connection = http2.Connection(lab, follower.address)
    request = b"\x0a\x01a" if "Put" in method else b""
    connection.send(
        http2.call(1, method, ("grpc-timeout", "200m")),
        http2.message(1, request, http2.END_STREAM),
    )
    until(
        lambda: (
            follower.metric(HANDLED) and "DeadlineExceeded" in page(follower.metrics, "/metrics")[1]
        )
    )
    assert follower.metric(HANDLED, method.split("/")[1], "DeadlineExceeded") == 1


def test_timeouts_count_as_failures_and_cancellations_do_not(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=50000", size=2)
    leader.process.signal(signal.SIGSTOP)
    put = follower.client.method("Put").future
    cancelled = put({"key": b"a"}, PATIENCE)
    until(lambda: follower.metric("etcd_server_proposals_pending"))
    cancelled.cancel()
    for late in [put({"key": b"a"}, 3) for _ in range(5)]:
        assert late.code() == grpc.StatusCode.DEADLINE_EXCEEDED
    until(lambda: follower.metric(HANDLED, "Put") == 6)
    assert follower.metric(HANDLED, "Put", "DeadlineExceeded") == 5
    assert follower.metric(HANDLED, "Put", "Canceled") == 1


def test_idle_connections_to_the_metrics_port_do_not_block_probes(lab: Lab) -> None:
    member = lab.single()
    files = member.process.open_files()
    for _ in range(300):
        http2.Connection(lab, member.metrics)
    assert page(member.metrics, "/livez") == (200, "ok\n")
    assert member.process.open_files() <= files + 128
