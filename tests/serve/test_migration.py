"""Snapshots in both directions between Laconic and each version of etcd."""

import shutil
import signal

import pytest

from members import Lab, Member, Store, found, run
from rpc import ALL, Client, Watch, content, fails, put
from snapshots import each_version, restored, revision_of, save


def fill(client: Client, turns: int) -> int:
    """Returns the revision of a deletion in the middle."""
    client.put_leased(b"leased/%d" % turns, 600)
    for turn in range(turns):
        keys = [b"%d/%d" % (turn % 7, number) for number in range(100)]
        client.call("Txn", success=[put(key, bytes([turn]) * turn * 9) for key in keys])
        client.put(b"\xff large", bytes([turn]) * 20_000)
        if turn == turns // 2:
            deleted = client.call("DeleteRange", key=b"1", range_end=b"3").header.revision
    client.call("DeleteRange", key=b"0/1")
    return int(deleted)


@pytest.mark.parametrize("compaction", ["none", "middle", "last"])
@each_version
def test_keys_history_and_leases_move_in_and_out(lab: Lab, version: Store, compaction: str) -> None:
    etcd = lab.single(store=version)
    middle = fill(etcd.client, 40)
    last = etcd.client.call("Range", key=b"a").header.revision
    oldest = {"none": 1, "middle": middle, "last": last}[compaction]
    if oldest > 1:
        etcd.client.call("Compact", revision=oldest, physical=True)
    ours = restored(lab, "laconic", save(etcd))
    ours.restart()
    assert content(ours.client, oldest) == content(etcd.client, oldest)
    if oldest > 1:
        with fails("OUT_OF_RANGE", "compacted"):
            ours.client.get(b"a", revision=oldest - 1)
    same = restored(lab, version, save(ours))
    assert content(same.client, oldest) == content(etcd.client, oldest)

    middle = fill(ours.client, 12)
    ours.client.call("Compact", revision=middle)
    file, expected = save(ours), content(ours.client, middle)
    assert revision_of(file, version) == expected[0]
    back = restored(lab, version, file)
    assert content(back.client, middle) == expected
    assert content(restored(lab, "laconic", file).client, middle) == expected
    # etcd can change the trees that it did not write.
    back.client.call("DeleteRange", **ALL)
    newest = back.client.put(b"a")
    back.client.call("Compact", revision=newest, physical=True)
    assert revision_of(save(back), version) == newest


@each_version
def test_empty_store_moves_out_and_in(lab: Lab, version: Store) -> None:
    etcd = restored(lab, version, save(lab.single()))
    assert restored(lab, "laconic", save(etcd)).client.put(b"a") == etcd.client.put(b"a") == 2


@each_version
def test_users_and_roles_move_in_and_out(lab: Lab, version: Store) -> None:
    member = lab.single(store=version)
    for words in (
        "user add root:secret",
        "user grant-role root root",
        "user add ann:word",
        "role add reader",
        "role grant-permission reader read /a/ --prefix",
        "user grant-role ann reader",
        "put /a/1 visible",
        "auth enable",
    ):
        member.etcdctl(*words.split())
    for store in "laconic", version:
        member = restored(lab, store, save(member, "--user=root:secret"))
        assert "visible" in member.etcdctl("get", "/a/1", "--user=ann:word")
        assert "denied" in member.etcdctl("put", "/a/1", "x", "--user=ann:word", status=1)
        assert "failed" in member.etcdctl("get", "/a/1", "--user=ann:wrong", status=None)
        assert "visible" not in member.etcdctl("get", "/a/1", status=1)


@each_version
@pytest.mark.parametrize("origin", ["laconic", "etcd"])
def test_bumped_revision_is_compacted_and_moves_back(lab: Lab, version: Store, origin: str) -> None:
    source = lab.single(store="laconic" if origin == "laconic" else version)
    fill(source.client, 8)
    before = source.client.call("Range", **ALL)
    bumped = before.header.revision + 10**9
    members = lab.cluster(
        f"--restore={save(source)}", "--bump-revision=1000000000", "--mark-compacted"
    )
    members[1].restart()
    file = save(members[0])
    assert revision_of(file, version) == bumped
    for member in members[1], restored(lab, version, file), restored(lab, "laconic", file):
        after = member.client.call("Range", **ALL)
        assert (after.header.revision, after.kvs) == (bumped, before.kvs)
        watch = Watch(member.client, start_revision=before.header.revision + 1, **ALL)
        assert watch.next().compact_revision == bumped
        watch = Watch(member.client, start_revision=bumped, **ALL)
        assert member.client.put(b"a") == bumped + 1
        assert [event.kv.key for event in watch.through(bumped + 1)] == [b"a"]


@each_version
def test_copied_database_needs_a_flag_and_damage_is_refused(lab: Lab, version: Store) -> None:
    etcd = lab.single(store=version)
    etcd.client.put(b"a", b"value")
    file = save(etcd)
    etcd.process.signal(signal.SIGTERM)
    etcd.process.wait()
    shutil.copy(etcd.directory / "member/snap/db", copy := lab.directory / "db")
    (damaged := lab.directory / "damaged").write_bytes(
        file.read_bytes().replace(b"value", b"other")
    )
    for cause, flags in {
        "can lack its latest writes": [f"--restore={copy}"],
        "SHA-256 does not match": [f"--restore={damaged}"],
        "is not a file from": [f"--restore={etcd.process.path}"],
        "need each other": [f"--restore={file}", "--bump-revision=1"],
        "needs --restore": ["--bump-revision=1", "--mark-compacted"],
        "too large": [f"--restore={file}", f"--bump-revision={2**63}", "--mark-compacted"],
    }.items():
        output = run(*Member(lab).command, *flags, status=2)
        assert (cause in output, output.count("\n")) == (True, 1), output
    (member,) = found([Member(lab)], f"--restore={copy}", "--skip-hash-check")
    assert member.client.get(b"a") == b"value"
    assert "can lack its latest writes" in member.process.log()
