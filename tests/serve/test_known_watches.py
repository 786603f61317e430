"""Faults that other implementations had in watches."""

from concurrent.futures import ThreadPoolExecutor

from members import Lab, Store, until
from rpc import ALL, Client, Watch, fails, put

SMALL_WINDOW = {"http2.bdp_probe": 0}


def test_watch_that_starts_at_the_revision_being_compacted(client: Client) -> None:
    client.put(b"a")
    first, last = client.put(b"a"), client.put(b"a")
    client.call("Compact", revision=first, physical=True)
    events = Watch(client, key=b"a", start_revision=first).through(last)
    assert [event.kv.mod_revision for event in events] == [first, last]


def test_watch_that_starts_at_a_deletion_being_compacted(lab: Lab) -> None:
    """etcd 3.4.23 loses this event."""
    member = lab.single("--snapshot-count=1")
    member.client.put(b"a")
    deleted = member.client.call("DeleteRange", key=b"a").header.revision
    member.client.call("Compact", revision=deleted, physical=True)
    last = member.client.put(b"a")
    for _ in range(2):
        events = Watch(member.client, key=b"a", start_revision=deleted).through(last)
        assert [event.kv.mod_revision for event in events] == [deleted, last]
        member.restart()


def test_watch_behind_compaction_is_told_where_to_resume(client: Client) -> None:
    old, new = client.put(b"a"), client.put(b"a")
    client.call("Compact", revision=new, physical=True)
    response = Watch(client, key=b"a", start_revision=old).next()
    assert (response.canceled, response.compact_revision, len(response.events)) == (True, new, 0)


def test_progress_notification_does_not_overtake_an_event(lab: Lab) -> None:
    """etcd has this fault before 3.4.31."""
    leader, follower, _ = lab.cluster("--experimental-watch-progress-notify-interval=100ms")
    for _ in range(50):
        leader.client.put(b"a", bytes(20_000))
    watch, seen = Watch(follower.client, key=b"a", start_revision=1, progress_notify=True), 1
    with ThreadPoolExecutor() as pool:
        writer = pool.submit(lambda: [leader.client.put(b"a") for _ in range(200)])
        while not writer.done() or seen < writer.result()[-1]:
            watch.send(progress_request={})
            while (response := watch.next()).events:
                seen = response.events[-1].kv.mod_revision
            assert response.header.revision == seen


def test_client_that_never_reads_does_not_consume_more_and_more_memory(lab: Lab) -> None:
    """Queues for these watchers would take 800 MB. etcd keeps such queues."""
    member = lab.single()
    idle = [Watch(lab.connect(member.address, options=SMALL_WINDOW), **ALL) for _ in range(20)]
    for _ in range(200):
        last = member.client.put(b"a", bytes(200_000))
        member.client.call("Compact", revision=last)
    assert member.process.memory("VmHWM") < 250 << 20
    # The watcher gets events without a gap, until the end or until it learns where to resume.
    revisions = [1]
    while revisions[-1] < last and not (response := idle[0].next()).canceled:
        revisions += [event.kv.mod_revision for event in response.events]
    assert revisions == list(range(1, len(revisions) + 1))
    assert last in (response.compact_revision, revisions[-1])


def test_client_that_has_disconnected_leaves_no_watcher(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    client = lab.connect(member.address, options=SMALL_WINDOW)
    watches = [Watch(client, **ALL) for _ in range(5)]
    for _ in range(10):
        member.client.put(b"a", bytes(200_000))
    assert member.metric("etcd_debugging_mvcc_watcher_total") == len(watches)
    client.channel.close()
    until(lambda: member.metric("etcd_debugging_mvcc_watcher_total") == 0)


def test_events_of_one_transaction_are_not_split(client: Client) -> None:
    live = Watch(client, prev_kv=True, **ALL)
    for _ in range(3):
        client.call("Txn", success=[put(b"%d" % key, bytes(10_000)) for key in range(100)])
    late = Watch(client, start_revision=1, prev_kv=True, **ALL)
    fragmented = Watch(client, start_revision=1, prev_kv=True, fragment=True, **ALL)
    for watch in live, late, fragmented:
        count = 0
        while count < 300:
            response = watch.next()
            count += len(response.events)
            assert count % 100 == 0 or (response.fragment and watch is fragmented)
        assert not response.fragment


def test_watch_that_requires_a_leader_ends_without_one(lab: Lab, store: Store) -> None:
    *others, member = lab.cluster(store=store)
    watch = Watch(member.client, [("hasleader", "true")], **ALL)
    for other in others:
        other.process.kill()
    with fails("UNAVAILABLE", "no leader"):
        watch.next()
