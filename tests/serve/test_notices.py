"""A follower hears of a commit at once only if it waits for it (rule R75)."""

import signal

from budget import observed
from members import Lab, until
from rpc import Watch

JOBS = {"key": b"/jobs/", "range_end": b"/jobs0"}
ROUNDS = 20


def test_new_watcher_at_a_follower_gets_no_earlier_write(lab: Lab) -> None:
    leader, follower, _ = lab.cluster()
    for turn in range(ROUNDS):
        key = b"/%d/key" % turn
        revision = leader.client.put(key, b"before")
        watch = Watch(follower.client, key=key)
        assert watch.created.header.revision == revision
        events = watch.through(leader.client.put(key, b"after"))
        assert [event.kv.value for event in events] == [b"after"]


def test_follower_catches_up_for_a_revision_that_a_client_knows(lab: Lab) -> None:
    leader, follower, _ = lab.cluster()
    for _ in range(ROUNDS):
        revision = leader.client.put(b"a")
        assert follower.client.call("HashKV", revision=revision).header.revision == revision
        revision = leader.client.put(b"a", b"new")
        assert follower.client.get(b"a", revision=revision, serializable=True) == b"new"
        revision = leader.client.put(b"a", b"newer")
        read = {"request_range": {"key": b"a", "revision": revision, "serializable": True}}
        answer = follower.client.call("Txn", success=[read])
        assert answer.header.revision == revision


def test_nested_transaction_is_linearizable_whatever_its_ranges_ask(lab: Lab) -> None:
    leader, follower, _ = lab.cluster()
    read = {"request_range": {"key": b"a", "serializable": True}}
    for operations in [{"request_txn": {"success": [read]}}], [read, {"request_txn": {}}]:
        for _ in range(ROUNDS):
            revision = leader.client.put(b"a")
            is_current = {"key": b"a", "target": "MOD", "mod_revision": revision}
            assert follower.client.call("Txn", compare=[is_current], success=operations).succeeded


def test_range_pays_for_the_revision_that_its_follower_lacks(lab: Lab) -> None:
    leader, follower, _ = lab.cluster()
    with observed(lab, leader) as report:
        for _ in range(ROUNDS):
            revision = leader.client.put(b"a")
            follower.client.get(b"a", revision=revision, serializable=True)
    ranges = next(row for row in report["operations"] if row["name"] == "range")
    # On a busy machine, a notice can come before the range.
    assert 0 < report["reads"] <= ROUNDS
    assert ranges["messages"] > 0


def test_follower_catches_up_for_a_progress_request(lab: Lab) -> None:
    leader, *followers = lab.cluster()
    for follower in followers:
        watch = Watch(follower.client, **JOBS)
        revision = leader.client.put(b"/other/key")
        watch.send(progress_request={})
        assert watch.next().header.revision == revision


def test_requests_that_wait_for_the_leader_keep_their_order(lab: Lab) -> None:
    follower = lab.cluster()[1]
    watch = Watch(follower.client, **JOBS)
    for number in range(1, 500):
        watch.send(create_request={"key": b"/a", "watch_id": number, "start_revision": number % 2})
        watch.send(cancel_request={"watch_id": number})
    for number in range(1, 500):
        created, canceled = watch.next(), watch.next()
        assert (created.watch_id, created.created) == (number, True)
        assert (canceled.watch_id, canceled.canceled) == (number, True)


def test_follower_creates_a_watcher_while_its_leader_is_silent(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=50000", size=2)
    leader.process.signal(signal.SIGSTOP)
    watch = Watch(follower.client, **JOBS)
    leader.process.signal(signal.SIGCONT)
    assert len(watch.through(leader.client.put(b"/jobs/a"))) == 1


def test_budget_counts_the_notices_of_watchers_and_explains_the_others(lab: Lab) -> None:
    leader, watching, other = lab.cluster("--election-timeout=50000")
    watch = Watch(watching.client, **JOBS)
    with observed(lab, leader) as report:
        for _ in range(ROUNDS):
            value = b"%d" % watch.through(leader.client.put(b"/jobs/a"))[0].kv.mod_revision
            leader.client.put(b"/other/a", value)
            for one in watching, other:
                until(lambda: one.client.get(b"/other/a", serializable=True) == value)  # noqa: B023
    notices = next(row for row in report["purposes"] if row["name"] == "commit notices")
    assert notices["minimum"] == ROUNDS < notices["spent"]
    assert "commit notices" in [row["purpose"] for row in report["trade_offs"]]
