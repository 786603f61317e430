"""`laconic backup`, the program as `etcdctl`, and the age of the last backup."""

import hashlib
import json
import signal
import time
from collections.abc import Sequence

import pytest

import http2
from members import LACONIC, Lab, Member, found, run, stop, until
from network import Network, links
from rpc import fails
from snapshots import revision_of, save

METRIC = "laconic_last_backup_timestamp_seconds"


def back_up(*members: Member, flags: Sequence[str] = (), status: int = 0) -> str:
    endpoints = "--endpoints=" + ",".join(member.url for member in members)
    directory = members[0].lab.directory / "backups"
    return run(LACONIC, "backup", directory, "--keep=2", endpoints, *flags, status=status)


def revisions(lab: Lab) -> list[int]:
    return sorted(revision_of(file, "etcd") for file in lab.directory.glob("backups/backup-2*.db"))


def test_r57_a_member_that_is_cut_off_gives_a_backup_only_on_purpose(lab: Lab) -> None:
    network = Network(lab)
    *others, lonely = found(network.members)
    early = lonely.client.put(b"early")
    network.cut = links(lonely, *others)
    late = until(lambda: others[0].client.put(b"late"))

    file = lab.directory / "nightly.db"
    assert "`laconic backup --allow-stale" in lonely.etcdctl("snapshot", "save", file, status=5)
    assert "`laconic backup --allow-stale" in back_up(lonely, status=4)
    assert not file.exists() and revisions(lab) == []

    assert "may lack the latest writes" in back_up(lonely, flags=["--allow-stale"])
    assert "may lack" not in back_up(lonely, others[0], flags=["--allow-stale"])
    assert revisions(lab) == [early, late]

    # Of two survivors, the newer one is saved.
    stop(others[1])
    assert f"revision {late}," in back_up(lonely, others[0], flags=["--allow-stale"])


def test_r57_an_election_only_delays_a_backup(lab: Lab) -> None:
    leader, member, _ = lab.cluster()
    revision = leader.client.put(b"a")
    leader.process.signal(signal.SIGSTOP)
    assert revision_of(save(member), "etcd") == revision


def test_the_last_backups_stay_through_an_outage_and_a_wiped_store(lab: Lab) -> None:
    member, absent = lab.single(), Member(lab)
    back_up(member)
    (own := lab.directory / "backups/backup-mine-r1.db").touch()
    for _ in range(4):
        member.client.put(b"a")
        back_up(absent, member)
    assert revisions(lab) == [4, 5]
    assert own.exists()
    assert all(it.stat().st_mode & 0o77 == 0 for it in own.parent.iterdir() if it != own)

    assert absent.url in back_up(absent, status=4)
    wiped = lab.single()
    assert "ahead of the store" in back_up(wiped)
    for _ in range(7):
        wiped.client.put(b"b")
        back_up(wiped)
    assert revisions(lab) == [4, 5, 7, 8]


@pytest.mark.parametrize("name", ["snapshot-20261229", "log-20261229"])
def test_a_backup_in_the_data_directory_is_not_taken_for_a_damaged_file(
    lab: Lab, name: str
) -> None:
    member = lab.single()
    revision = member.client.put(b"a", b"kept")
    member.etcdctl("snapshot", "save", member.directory / name)
    member.restart()
    assert member.client.get(b"a") == b"kept"
    assert revision_of(member.directory / name, "etcd") == revision


def test_a_backup_comes_in_messages_as_small_as_those_of_etcd(lab: Lab) -> None:
    client = lab.single().client
    client.put(b"large", bytes(700_000))
    *messages, checksum = client.method("Snapshot")(iter([{}]))
    sizes = [len(it.blob) for it in messages]
    assert max(sizes) == 32 << 10
    for place, message in enumerate(messages):
        assert message.remaining_bytes == sum(sizes[place + 1 :])
    assert checksum.blob == hashlib.sha256(b"".join(it.blob for it in messages)).digest()


def test_a_backup_counts_towards_the_limit_until_it_is_read(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"small enough to be made at once", bytes(400_000))
    clients = [lab.connect(member.address, options={"http2.bdp_probe": 0}) for _ in range(5)]
    unread = []
    for client in clients[:4]:
        unread.append(client.method("Snapshot")(iter([{}])))
        next(unread[-1])
    with fails("RESOURCE_EXHAUSTED", "too many requests"):
        next(clients[4].method("Snapshot")(iter([{}])))


def test_a_backup_ends_at_its_deadline_even_if_its_client_hangs(lab: Lab) -> None:
    member = lab.single()
    for number in range(30):
        member.client.put(b"%d" % number, bytes(1_000_000))
    for _ in range(4):
        connection = http2.Connection(lab, member.address)
        connection.send(
            http2.call(1, "Maintenance/Snapshot", ("grpc-timeout", "2S")),
            http2.message(1, b"", http2.END_STREAM),
        )
        next(connection.messages(1))

    until(lambda: "saved" in member.etcdctl("snapshot", "save", lab.directory / "db", status=None))


def test_a_backup_does_not_fill_its_disk(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"a", bytes(600_000))
    run("mount", "-m", "-t", "tmpfs", "-o", "size=1m", "disk", lab.directory / "backups")
    lab.cleanup.callback(run, "umount", lab.directory / "backups")
    assert "free, and needs" in back_up(member, status=4)
    assert member.metric(METRIC) == 0


def test_backups_that_have_filled_their_disk_are_named(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"a", bytes(300_000))
    run("mount", "-m", "-t", "tmpfs", "-o", "size=900k", "disk", lab.directory / "backups")
    lab.cleanup.callback(run, "umount", lab.directory / "backups")
    back_up(member)
    (oldest,) = (lab.directory / "backups").glob("*.db")
    assert f"beginning with {oldest}" in back_up(member, status=4)
    oldest.unlink()
    back_up(member)


def test_a_backup_gives_up_on_a_member_that_hangs_and_tries_another(lab: Lab) -> None:
    hanging, working = lab.single(), lab.single()
    working.client.put(b"a")
    # Its clients' thread still answers pings, so only the silence shows that it hangs.
    with hanging.process.thread_stopped("laconic"):
        endpoints = f"--endpoints={hanging.url},{working.url}"
        assert "1 key," in run(LACONIC, "backup", lab.directory / "backups", endpoints)


def test_the_doctor_and_a_metric_show_the_last_backup_also_after_a_crash(lab: Lab) -> None:
    member = lab.single()
    doctor = LACONIC, "doctor", "--full", f"--endpoints={member.url}"
    assert "No member remembers a backup" in run(*doctor, status=None)
    before = time.time()
    run(LACONIC, "backup", lab.directory / "backups", f"--pid={member.process.child.pid}")
    taken = until(lambda: member.metric(METRIC))
    assert before <= taken <= time.time()
    until(
        lambda: (
            "sent the last backup"
            in run(LACONIC, "doctor", "--full", member.directory, status=None)
        )
    )
    stop(member)
    member.restart()
    assert member.metric(METRIC) == taken
    assert "m1 sent the last backup" in run(*doctor, status=None)


def test_a_backup_job_runs_with_our_etcdctl(lab: Lab) -> None:
    member, file = lab.single(), lab.directory / "job.db"
    (etcdctl := lab.directory / "etcdctl").symlink_to(LACONIC)
    revision = member.client.put(b"a")
    assert "is healthy" in run(etcdctl, "--endpoints", member.address, "endpoint", "health")
    save = etcdctl, "snapshot", "save", file, f"--endpoints={member.url}", "--dial-timeout=100ms"
    run(*save)
    stop(member)
    run(*save, status=4)
    status = json.loads(run(etcdctl, "-w", "json", "snapshot", "status", file))
    assert status["revision"] == revision_of(file, "etcd") == revision
    file.write_bytes(file.read_bytes()[:-32] + bytes(32))
    assert "damaged" in run(etcdctl, "snapshot", "status", file, status=2)
