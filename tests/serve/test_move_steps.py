"""`laconic move`, `serve --check`, and what `--restore` and a first start refuse."""

import gzip
import lzma
import shutil
import subprocess
import zipfile

import pytest

from certificates import Authority
from members import (
    ETCD_VERSIONS,
    LACONIC,
    Lab,
    Member,
    Store,
    found,
    initial_cluster,
    run,
    stop,
    until,
)
from rpc import ALL, fails, put
from snapshots import each_version, restored, save
from users import CHEAP, add_user, prefix


def move(member: Member, *words: object, status: int = 0) -> str:
    return run(LACONIC, "move", *words, f"--endpoints={member.url}", "--wait=30s", status=status)


def check(member: Member, *words: str, status: int = 0) -> str:
    return run(LACONIC, "move", "check", f"--pid={member.process.child.pid}", *words, status=status)


@each_version
def test_r77_a_closed_store_stays_closed_through_a_move_in_and_back(
    lab: Lab, version: Store
) -> None:
    member = lab.single(store=version)
    member.client.put(b"a", b"1")
    for words in "user add root:secret", "user grant-role root root", "auth enable":
        member.etcdctl(*words.split())
    root = "--user=root:secret"
    assert "--user" in move(member, "save", lab.directory / "denied.db", status=2)
    for store in "laconic", version:
        file = lab.directory / f"for-{store}.db"
        assert "close" in move(member, "save", file, root, status=2) and not file.exists()
        member.etcdctl("lease", "grant", "600", root)
        move(member, "close", root)
        move(member, "save", file, root)
        assert "exists" in move(member, "save", file, root, status=4)
        if store == "laconic":
            member = Member(lab)
            member.start(f"--restore={file}")
            member.process.wait_for("ready to serve")
            # A move keeps the revisions and the history without any further flag.
            assert '"revision":2,' in member.etcdctl("get", "a", "--rev=2", "-w", "json", root)
        else:
            member = restored(lab, store, file)
        assert move(member, "status", root) == "closed\n"
        for words in "put b 1", "del a", "lease grant 5", "compact 2":
            assert "corrupt" in member.etcdctl(*words.split(), root, status=None)
        if store == "laconic":
            assert member.etcdctl("get", "a", root).startswith("a\n")
        assert "has the snapshot" in move(member, "verify", file, root)
        move(member, "open", root)
        member.etcdctl("put", "b", store, root)
        assert "has 1 later revisions" in move(member, "verify", file, root)


@pytest.mark.parametrize("version", ["laconic", *ETCD_VERSIONS])
@pytest.mark.parametrize("is_revoked", [False, True])
def test_r77_a_revocation_after_the_last_snapshot_is_found(
    lab: Lab, version: Store, is_revoked: bool
) -> None:
    member, file = lab.single(CHEAP, store=version), lab.directory / "last.db"
    add_user(member.client, "app", prefix(b"a"))
    for words in ["close"], ["open"], ["close"], ["save", file], ["verify", file]:
        move(member, *words)
    # Neither of these changes anything.
    member.client.call("RoleGrantPermission", name="app", perm=prefix(b"a"))
    with fails("FAILED_PRECONDITION", "already exists"):
        member.client.call("UserAdd", name="app", password="other")
    if is_revoked:
        member.client.call("RoleRevokePermission", role="app", key=b"a", range_end=b"b")
    stop(member)
    answer = run(LACONIC, "move", "compare", file, member.directory, status=int(is_revoked))
    assert ("roles that differ from the snapshot: 1 (app)" in answer) == is_revoked
    member.start()
    move(member, "open")
    stop(member)
    assert "was open" in run(LACONIC, "move", "compare", file, member.directory, status=1)


def test_a_lease_that_has_run_out_in_a_closed_store_expires_once_it_is_open(lab: Lab) -> None:
    member = lab.single()
    lease = member.client.call("LeaseGrant", TTL=2).ID
    member.client.call("Put", key=b"leased", lease=lease)
    move(member, "close")
    until(lambda: member.client.call("LeaseTimeToLive", ID=lease).TTL <= 0)
    move(member, "open")
    until(lambda: member.client.get(b"leased") is None)


def test_verify_names_each_kind_of_difference(lab: Lab, store: Store) -> None:
    one, other = lab.single(store=store), lab.single(store=store)
    one.client.call("Txn", success=[put(b"same"), put(b"changed", b"1"), put(b"lost")])
    one.client.call("LeaseGrant", ID=0xAB, TTL=600)
    one.etcdctl("user", "add", "ann:word")
    file = save(one)
    assert "it is at revision 1, and the snapshot at 2" in move(other, "verify", file, status=1)
    other.client.call("Txn", success=[put(b"same"), put(b"changed", b"2"), put(b"new\n")])
    other.etcdctl("role", "add", "reader")
    move(other, "close")
    problems = [
        line.split(": ", 1)[1] for line in move(other, "verify", file, status=1).splitlines()
    ]
    assert problems == [
        "keys that differ from the snapshot: 3 (changed, lost, new\\n)",
        "users that differ from the snapshot: 1 (ann)",
        "roles that differ from the snapshot: 1 (reader)",
        "leases that differ from the snapshot: 1 (ab)",
    ]


def test_check_names_settings_members_and_the_quota(lab: Lab) -> None:
    first, second, third = lab.cluster("--max-wals=3", store="etcd")
    first.client.put(b"a", bytes(100_000))
    output = check(first)
    for text in "ETCD_MAX_WALS is ignored", "every member answers", "revision 2, 1 key,", "about":
        assert text in output
    assert [it.name for it in first.directory.iterdir()] == ["member"]
    stop(third)
    wrong = "--listen-client-urls=http://0.0.0.0:1", "--quota-backend-bytes=50000"
    output = check(first, "--", *wrong, initial_cluster([first, second]), status=1)
    problems = "\n".join(line for line in output.splitlines() if line.startswith("PROBLEM"))
    for text in "plaintext", "today's members", f"{third.name} does not answer", "raise --quota":
        assert text in problems


def test_check_names_a_client_url_that_leads_to_another_member(lab: Lab) -> None:
    first, second = Member(lab), Member(lab)
    second.command.append(f"--advertise-client-urls={first.url}")
    found([first, second])
    assert "another member answers there" in check(first, "--to=etcd", status=1)


def test_serve_check_reads_the_backup_and_looks_at_the_directory(lab: Lab) -> None:
    file, new = save(lab.single()), Member(lab)
    assert "are valid" in run(*new.command, "--check", f"--restore={file}")
    assert "is no directory" in run(*new.command, "--check", f"--data-dir={file}/data", status=2)
    file.write_bytes(file.read_bytes()[:5000])
    for wrong in file, lab.directory / "missing.db":
        assert str(wrong) in run(*new.command, "--check", f"--restore={wrong}", status=2)
    assert not new.directory.exists()


def test_check_makes_no_trial_on_a_disk_that_is_too_small(lab: Lab) -> None:
    (disk := lab.directory / "disk").mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=20m", "tmpfs", disk)
    lab.cleanup.callback(run, "umount", "--lazy", disk)
    output = check(lab.single(), "--to=etcd", "--", f"--data-dir={disk}/new", status=1)
    assert "make room" in output and "trial restore" not in output


def test_serve_check_touches_nothing_and_names_a_certificate_for_another_host(lab: Lab) -> None:
    running = lab.single()
    assert "are valid" in run(*running.command, "--check")
    assert "needs a certificate" in run(*Member(lab, scheme="https").command, "--check", status=2)
    authority = Authority(lab, "ours")
    member = authority.member("127.0.1.1")
    assert "are valid" in run(*member.command, "--check")
    for flags in authority.peer_flags("127.0.1.2"), Authority(lab, "other").peer_flags("127.0.1.1"):
        output = run(*member.command, *flags, "--check", status=2)
        assert "would refuse it for https://127.0.1.1" in output
    assert not member.directory.exists()


def test_r77_a_member_that_is_told_to_restore_serves_nothing_else(lab: Lab) -> None:
    source = lab.single()
    source.client.put(b"a", b"first")
    shutil.copy(save(source), first := lab.directory / "first.db")
    source.client.put(b"a", b"second")
    second = save(source)
    (member,) = found([Member(lab)], f"--restore={first}")
    member.client.put(b"later")
    member.restart()
    assert member.client.get(b"later") is not None
    stop(member, source)
    for one, file in (member, second), (member, "missing"), (source, second):
        output = run(*one.command, f"--restore={file}", status=2)
        assert "has data: move that aside" in output and output.count("\n") == 1


@pytest.mark.parametrize("place", ["member", "default/member", "move-1/old/member"])
def test_r77_no_empty_cluster_is_founded_above_etcds_data(lab: Lab, place: str) -> None:
    member = Member(lab)
    (member.directory / place / "snap").mkdir(parents=True)
    for flags in [], ["--check"]:
        assert "laconic-move to-laconic" in run(*member.command, *flags, status=2)


def test_no_empty_cluster_is_founded_in_a_directory_that_an_operator_has_blocked(lab: Lab) -> None:
    member = Member(lab)
    member.directory.mkdir()
    (member.directory / "member").write_text("Laconic has replaced etcd.\n")
    assert "in another directory" in run(*member.command, status=2)


def test_a_snapshot_may_be_packed_or_come_through_a_pipe(lab: Lab) -> None:
    source = lab.single()
    source.client.put(b"a", value := bytes(range(256)) * 4_000)
    content = save(source).read_bytes()
    with zipfile.ZipFile(lab.directory / "zip", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.writestr("snapshots/", b"")
        archive.writestr("snapshots/on-demand", content)
    (lab.directory / "gzip").write_bytes(packed := gzip.compress(content))
    for name in "zip", "gzip":
        assert found([Member(lab)], f"--restore={name}")[0].client.get(b"a") == value
    piped = Member(lab)
    piped.start("--restore=/dev/stdin", stdin=subprocess.PIPE)
    assert piped.process.child.stdin
    with piped.process.child.stdin as pipe:
        pipe.write(packed)
    piped.wait_until_ready()
    assert piped.client.get(b"a") == value

    wrong = {"truncated": packed[:-100], "with xz": lzma.compress(content), "is empty": b""}
    for cause, bad in wrong.items():
        (file := lab.directory / "bad").write_bytes(bad)
        assert cause in run(*Member(lab).command, f"--restore={file}", status=2)
    (disk := lab.directory / "disk").mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=500k", "tmpfs", disk)
    lab.cleanup.callback(run, "umount", "--lazy", disk)
    for file in lab.directory / "gzip", save(source):
        output = run(*Member(lab).command, f"--data-dir={disk}", f"--restore={file}", status=4)
        assert f"{disk}: cannot take" in output and "No space left" in output


@pytest.mark.parametrize("value_bytes", [0, 20, 1_400, 2_100, 4_200])
def test_r76_what_fits_etcd_fits_laconic_and_etcd_again(lab: Lab, value_bytes: int) -> None:
    etcd = lab.single(store="etcd")
    for turn in range(20 if value_bytes > 100 else 200):
        puts = [put(b"%d" % key, bytes(value_bytes)) for key in range(100)]
        etcd.client.call("Txn", success=puts)
        if turn % 2:
            etcd.client.call("DeleteRange", **ALL)
    etcd.etcdctl("defrag")
    size = etcd.client.call("Status").dbSize
    with_history = f"--restore={save(etcd)}", "--bump-revision=0"
    ours = lab.single(*with_history, f"--quota-backend-bytes={size}")
    ours.client.put(b"a")
    assert save(ours).stat().st_size <= size
    small = lab.single(*with_history, "--quota-backend-bytes=1000")
    assert "exceeds the quota" in small.process.log()
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        small.client.put(b"a")
