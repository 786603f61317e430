"""Lost quorums, damaged files, and etcd on the wrong directory."""

import shutil
import signal
import stat

import pytest

from disks import PAGE, zero
from members import LACONIC, Lab, Member, assert_same_keys, found, initial_cluster, run, stop, until
from rpc import ALL, Watch
from snapshots import save_stale


def count(member: Member) -> int:
    return int(member.client.call("Range", count_only=True, **ALL).count)


def backup_of(member: Member) -> str:
    """Returns the flag that restores it."""
    file = member.lab.directory / f"backup of {member.name}"
    member.etcdctl("snapshot", "save", file)
    return f"--restore={file}"


def test_backup_of_a_restarted_survivor_has_all_that_it_served(lab: Lab) -> None:
    members = lab.cluster()
    for key in range(200):
        members[0].client.put(b"%d" % key)
    assert [count(member) for member in members] == [200] * 3
    stop(*members, how=signal.SIGTERM)
    for member in members:
        member.start()
        assert count(lab.single(f"--restore={save_stale(member)}")) == 200
        assert "another member may have more" in member.process.log()
        stop(member)


def test_backup_of_a_starting_member_has_what_it_missed(lab: Lab) -> None:
    leader, _, member = lab.cluster()
    for keys in range(1, 4):
        stop(member)
        leader.client.put(b"%d" % keys)
        member.start()
        assert count(lab.single(backup_of(member))) == keys


def test_r57_a_plain_restore_makes_a_watcher_list_again(lab: Lab) -> None:
    source = lab.single()
    saved = source.client.put(b"a")
    restore = backup_of(source)
    seen = max(source.client.put(b"lost") for _ in range(20))

    members = lab.cluster(restore)
    assert members[0].client.put(b"new") == saved + 10**9 + 1
    for member in members:
        assert Watch(member.client, start_revision=seen + 1, **ALL).next().compact_revision > seen
    verify = LACONIC, "move", "verify", restore.removeprefix("--restore=")
    assert "has the snapshot" in run(*verify, f"--endpoints={members[0].url}")
    assert_same_keys(members)


def test_r77_a_member_that_kept_its_revisions_starts_with_a_plain_restore(lab: Lab) -> None:
    source = lab.single()
    saved = source.client.put(b"a")
    member = lab.single(backup_of(source), "--bump-revision=0")
    assert member.client.put(b"later") == saved + 1
    # Versions up to 0.6 made the same directory without this flag.
    member.command.remove("--bump-revision=0")
    member.restart()
    assert member.client.put(b"last") == saved + 2


def test_founders_with_different_states_refuse_each_other(lab: Lab) -> None:
    source = lab.single()
    source.client.put(b"old")
    restore = backup_of(source)
    *empty, odd = members = [Member(lab) for _ in range(3)]
    # It stores its identity first, so that it cannot see the conflict before its start.
    odd.start(initial_cluster(members), restore)
    odd.process.wait_for("starting member")
    stop(odd)
    for member in empty:
        member.start(initial_cluster(members))
    revision = until(lambda: empty[0].client.put(b"new"))
    odd.start()
    for member in members:
        member.process.wait_for("the founders started from different states")
    stop(odd)
    assert (revision, count(empty[1])) == (2, 1)
    fresh = run(*odd.command, f"--data-dir={lab.directory}/fresh", status=4)
    assert "the founders started from different states" in fresh


def test_forced_cluster_keeps_the_log_and_shuts_out_the_old_members(lab: Lab) -> None:
    old, other, survivor = members = lab.cluster()
    lease, revision = survivor.client.put_leased(b"leased", 600), survivor.client.put(b"a", b"b")
    stop(survivor, how=signal.SIGTERM)
    assert "a majority" in run(*survivor.command, "--force-new-cluster", status=2)
    stop(old, other)
    command = list(survivor.command)
    survivor.start("--force-new-cluster")
    survivor.wait_until_ready()
    assert survivor.client.put(b"c") == revision + 1
    assert (survivor.client.get(b"a"), survivor.client.renew(lease)) == (b"b", 600)
    survivor.restart()
    assert "has nothing to do" in survivor.process.log()
    old.start()
    old.process.wait_for("--force-new-cluster has separated these members")
    survivor.command = command
    survivor.restart()
    members = [survivor, new := Member(lab)]
    survivor.client.call("MemberAdd", peerURLs=[new.peer_url])
    new.start(initial_cluster(members), "--initial-cluster-state=existing")
    new.wait_until_ready()
    assert_same_keys(members)
    assert len(new.client.call("MemberList").members) == 2


def test_etcd_cannot_start_on_the_directory(lab: Lab) -> None:
    member, etcd = lab.single(), Member(lab, "etcd")
    member.client.put(b"a", b"b")
    stop(member)
    etcd.start(initial_cluster([etcd]), f"--data-dir={member.directory}")
    assert etcd.process.wait() != 0
    # An earlier version did not stop it.
    (member.directory / "member").unlink()
    stop(*found([etcd]))
    member.restart()
    assert member.client.get(b"a") == b"b"
    assert (member.directory / "etcd-1/member").is_dir() and "etcd has run" in member.process.log()


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM])
def test_flipped_bit_in_the_last_write_is_corrected_and_not_dropped(lab: Lab, how: int) -> None:
    member = lab.single()
    member.client.put(b"a", b"acknowledged" * 1_000)
    stop(member, how=how)
    log = member.files / "log-00000001"
    whole = log.read_bytes()
    log.write_bytes(whole.replace(b"acknowledged", b"acknowledgee", 1))
    shutil.copytree(member.directory, copy := lab.directory / "copy")
    member.restart()
    assert member.client.get(b"a") == b"acknowledged" * 1_000
    assert f"{log}: damaged at byte" in member.process.log()
    stop(member)
    shutil.rmtree(member.directory)
    copy.rename(member.directory)
    # Two lost pages look like a power loss, unless the member stopped cleanly.
    log.write_bytes(whole)
    zero(log, whole.index(b"acknowledged") + PAGE, pages=2)
    if how == signal.SIGTERM:
        run(*member.command, status=4)
    else:
        member.restart()
        assert "dropped the incomplete write" in member.process.log()


def test_deleted_snapshot_file_is_made_again(lab: Lab) -> None:
    source = lab.single()
    source.client.put(b"a")
    member = lab.single(backup_of(source))
    member.client.put(b"later")
    stop(member)
    (member.files / "snapshot-00000001").unlink()
    member.restart()
    assert "snapshot-00000001: missing" in member.process.log()
    assert count(member) == 2


def test_data_is_private_in_a_public_directory(lab: Lab) -> None:
    member = Member(lab)
    member.directory.mkdir(0o755)
    found([member], "--snapshot-count=2")
    until(lambda: member.client.put(b"a") and "saved a snapshot" in member.process.log())
    for _ in range(2):
        stop(member, how=signal.SIGTERM)
        files = [file for file in member.files.iterdir() if file.suffix != ".new"]
        assert {stat.S_IMODE(file.stat().st_mode) for file in files} == {0o600}
        for file in files:
            file.chmod(0o644)
        member.restart()
