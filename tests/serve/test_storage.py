"""Snapshots, backups, the quota, and damaged folders."""

import pytest

from members import Lab, Member, Store, assert_same_keys, page, run, until
from rpc import ALL, Watch, fails


@pytest.mark.parametrize("size", [1, 3])
def test_keys_history_and_leases_survive_a_kill_of_all_members(lab: Lab, size: int) -> None:
    members = lab.cluster("--snapshot-count=20", size=size)
    client = members[-1].client
    lease = client.put_leased(b"leased", 600)
    revisions = [client.put(b"a", b"%d" % number) for number in range(50)]
    for member in members:
        member.process.kill()
    for member in members:
        member.start()
    assert_same_keys(members)
    assert [client.get(b"a", revision=at) for at in revisions] == [b"%d" % n for n in range(50)]
    assert client.call("LeaseTimeToLive", ID=lease, keys=True).keys == [b"leased"]


def test_member_behind_the_log_installs_a_snapshot(lab: Lab) -> None:
    leader, other, late = members = lab.cluster("--snapshot-count=10")
    late.process.kill()
    revisions = [leader.client.put(b"%d" % key, bytes(30_000)) for key in range(100)]
    # The leader's queue may still hold the entries.
    leader.restart()
    late.restart()
    until(lambda: late.metric("laconic_syncs_total", "catch_up"))
    events = Watch(late.client, start_revision=1, **ALL).through(revisions[-1])
    assert [event.kv.mod_revision for event in events] == revisions
    late.restart()
    assert_same_keys(members)
    leader.process.kill()
    assert_same_keys([other, late])


def test_disk_use_follows_the_live_data(lab: Lab) -> None:
    member = lab.single()
    for _ in range(100):
        member.client.call("Compact", revision=member.client.put(b"a", bytes(1 << 20)))
    until(lambda: sum(file.stat().st_size for file in member.folder.iterdir()) < 43 << 20)


def test_backup_without_a_quorum_is_restored(lab: Lab) -> None:
    *others, source = lab.cluster()
    lease = source.client.put_leased(b"leased", 600)
    revision = source.client.put(b"a", bytes(100_000))
    for member in others:
        member.process.kill()
    source.etcdctl("snapshot", "save", backup := lab.folder / "backup")
    members = lab.cluster(f"--restore={backup}", "--initial-cluster-token=restored")
    client = members[1].client
    assert client.put(b"b", b"new") == revision + 1
    members[1].restart()
    assert (client.get(b"a"), client.get(b"b")) == (bytes(100_000), b"new")
    assert client.renew(lease) == 600
    assert_same_keys(members)
    whole = backup.read_bytes()
    for damaged in b"", whole[:50_000], whole[:50_000] + b"x" + whole[50_001:]:
        backup.write_bytes(damaged)
        assert str(backup) in run(*Member(lab).command, f"--restore={backup}", status=2)


def test_quota_raises_an_alarm_until_space_is_freed(lab: Lab, store: Store) -> None:
    member = lab.single("--quota-backend-bytes=1000000", store=store)
    with fails("RESOURCE_EXHAUSTED", "database space exceeded"):
        for _ in range(1_000):
            member.client.put(b"a", bytes(100_000))
    until(lambda: "NOSPACE" in member.etcdctl("alarm", "list"))
    member.restart()
    assert page(member.address, "/health")[0] == 503
    with fails("RESOURCE_EXHAUSTED", "database space exceeded"):
        member.client.put(b"b")
    revision = member.client.call("DeleteRange", **ALL).header.revision
    member.etcdctl("compaction", "--physical", revision)
    member.etcdctl("defrag")
    member.etcdctl("alarm", "disarm")
    assert member.client.put(b"b") == revision + 1


def test_history_is_compacted_automatically(lab: Lab, store: Store) -> None:
    member = lab.single("--auto-compaction-retention=1s", store=store)
    old, new = member.client.put(b"a"), member.client.put(b"a")
    until(lambda: member.metric("etcd_debugging_mvcc_compact_revision") == new)
    with fails("OUT_OF_RANGE", "compacted"):
        member.client.get(b"a", revision=old)


@pytest.mark.parametrize("pattern", ["identity", "log-*", "state-*"])
def test_member_with_emptied_files_refuses_to_start(lab: Lab, pattern: str) -> None:
    member = lab.single("--snapshot-count=5")
    until(lambda: member.client.put(b"a") and "saved a snapshot" in member.process.log())
    member.process.kill()
    for file in member.folder.glob(pattern):
        file.write_bytes(b"")
    for _ in range(2):
        assert str(member.folder) in run(*member.command, status=4)
