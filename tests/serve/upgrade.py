"""An upgrade from each release. The script `upgrade` builds them, and runs this."""

import itertools
import os
import shutil
import signal
import time
from pathlib import Path

import pytest

from disks import PAGE, add_foreign_files
from load import Load
from members import (
    HERE,
    LACONIC,
    TOOLS,
    Lab,
    Member,
    assert_same_keys,
    found,
    leader_first,
    move_leader,
    run,
    stop,
    until,
)
from names import CLOSED, NameServer, give_name, use_name_servers
from rpc import Client, fails
from snapshots import save
from users import CHEAP, add_user, enable, log_in, prefix

*EARLIER, LATEST = (HERE / "releases.txt").read_text().split()
RELEASES = [*(pytest.param(commit, marks=pytest.mark.extended) for commit in EARLIER), LATEST]
LAST_FLAT = "55edc3c"
"""0.3.0, the last release that keeps its files directly in the data directory."""
FLAT_RELEASES = RELEASES[: EARLIER.index(LAST_FLAT) + 1]
RELEASES_WITH_PRESENT_FORMATS = RELEASES[len(FLAT_RELEASES) :]
LAST_WITHOUT_CALLBACKS = "d9ea5af"
"""0.5.0."""


def program_of(release: str) -> str:
    return f"{TOOLS}/laconic-{release}/bin/laconic"


def members_of(lab: Lab, release: str) -> list[Member]:
    members = [Member(lab) for _ in range(3)]
    for member in members:
        member.command[0] = program_of(release)
    return members


def restart(member: Member, load: Load, program: str) -> None:
    member.process.signal(signal.SIGTERM)
    assert member.process.wait() == 0
    load.progress()
    # The leader keeps its messages to a member that is down for 2 s.
    time.sleep(2.5)
    member.command[0] = program
    member.start()
    member.wait_until_ready()
    load.progress()


def elect(member: Member, members: list[Member]) -> None:
    until(lambda: [leader_first(members)[0].client.call("MoveLeader", targetID=member.id())])


@pytest.mark.parametrize("first", ["leader", "follower"])
@pytest.mark.parametrize("catch_up", ["log", "snapshot"])
@pytest.mark.parametrize("release", RELEASES_WITH_PRESENT_FORMATS)
def test_rolling_upgrade_under_load_loses_no_write(
    lab: Lab, release: str, first: str, catch_up: str
) -> None:
    snapshot_count = 20 if catch_up == "snapshot" else 100_000
    members = found(members_of(lab, release), f"--snapshot-count={snapshot_count}")
    one, two, three = members if first == "leader" else members[::-1]
    load = Load(lab, members)
    load.progress()
    # The new program follows the old one.
    restart(one, load, LACONIC)
    # The old program follows the new one, and catches up from it.
    elect(one, members)
    restart(three, load, program_of(release))
    restart(two, load, LACONIC)
    # The last old member leads until its turn.
    elect(three, members)
    load.progress()
    restart(three, load, LACONIC)
    load.finish(members)
    assert_same_keys(members)
    if catch_up == "snapshot":
        assert all("received a snapshot" in member.process.log() for member in members)
    print(f"{len(load.written)} writes were acknowledged, and {len(load.failures)} calls failed")


@pytest.mark.extended
def test_r95_member_that_cannot_call_out_serves_beside_one_without_callbacks(lab: Lab) -> None:
    server = NameServer(lab, "127.0.0.1")
    blind, new, old = members = [Member(lab) for _ in range(3)]
    old.command[0] = program_of(LAST_WITHOUT_CALLBACKS)
    move_leader(found([give_name(member, server.address) for member in members]), new)

    use_name_servers(blind, CLOSED)
    blind.restart()
    assert_same_keys(members)
    until(lambda: blind.metric("etcd_network_peer_sent_failures_total", f"{old.id():x}") >= 6)
    assert f"member {new.name} has called back" in blind.process.log()
    assert f"member {old.name} has called back" not in blind.process.log()
    assert "rejected a connection" not in old.process.log()


@pytest.mark.parametrize("release", RELEASES_WITH_PRESENT_FORMATS)
def test_users_tokens_and_large_values_pass_between_the_versions(lab: Lab, release: str) -> None:
    """Each member misses writes while it is replaced, so it needs a snapshot from another."""
    members = found(members_of(lab, release), CHEAP, "--snapshot-count=5")
    add_user(enable(members[0].client), "app", prefix(b"a"))
    token = log_in(members[0].client, "app").token
    stored: dict[bytes, bytes] = {}

    def write(client: Client) -> None:
        key, value = b"a%d" % len(stored), os.urandom(200_000)
        until(lambda: client.put(key, value))
        stored[key] = value

    def check(client: Client) -> None:
        kvs = until(lambda: client.call("Range", key=b"a", range_end=b"b").kvs)
        assert {kv.key: kv.value for kv in kvs} == stored
        with fails("PERMISSION_DENIED", "permission denied"):
            client.get(b"b")

    clients = [member.client.using(token) for member in members]
    for rank, member in enumerate(members):
        member.process.kill()
        for _ in range(20):
            write(clients[rank - 1])
        # The leader keeps its messages to a member that is down for 2 s.
        time.sleep(2.5)
        member.command[0] = LACONIC
        member.start()
        for client in clients:
            check(client)
    assert all("received a snapshot" in member.process.log() for member in members)


@pytest.mark.parametrize("release", RELEASES_WITH_PRESENT_FORMATS)
def test_a_cluster_goes_back_on_its_present_directories(lab: Lab, release: str) -> None:
    members = lab.cluster("--snapshot-count=20")
    load = Load(lab, members)
    load.progress()
    client = members[0].client
    client.call("Compact", revision=client.put(b"large", os.urandom(200_000)), physical=True)
    for member in members:
        member.client.call("Defragment")

    for member in members:
        restart(member, load, program_of(release))
    load.finish(members)
    assert_same_keys(members)


def flat_member(lab: Lab, release: str) -> tuple[Member, dict[bytes, bytes]]:
    """A stopped lone member of `release` with files of each kind, and its values."""
    (member,) = found(members_of(lab, release)[:1], "--snapshot-count=20")
    values = {b"k%02d" % number: os.urandom(20_000) for number in range(40)}
    for key, value in values.items():
        member.client.put(key, value)
        member.client.put(b"filler", bytes(60_000))
    member.client.call("Compact", revision=member.client.put(b"filler"), physical=True)
    member.client.call("Defragment")
    stop(member, how=signal.SIGTERM)
    return member, values


def assert_serves(member: Member, values: dict[bytes, bytes]) -> None:
    member.start()
    member.wait_until_ready()
    kvs = member.client.call("Range", key=b"k", range_end=b"l").kvs
    assert {kv.key: kv.value for kv in kvs} == values
    stop(member)


@pytest.mark.parametrize("release", FLAT_RELEASES)
def test_r88_a_directory_is_converted_and_then_refused_by_its_release(
    lab: Lab, release: str
) -> None:
    member, values = flat_member(lab, release)
    earlier = list(member.command)
    backup = save(lab.single())
    assert_unchanged = add_foreign_files(member.directory)
    own = {"identity", "laconic", "member"}
    foreign = {"log-20261229", "log-1", "state-00000000000020261229", "values-20261229"}
    foreign |= {"damaged-copy.tar.gz", "salvage", "outdated", "forked"}
    foreign |= {"snapshot-20261229", "snapshot-20261230", "laconic.new"}
    member.command[0] = LACONIC
    assert_serves(member, values)
    assert_unchanged()
    assert set(os.listdir(member.directory)) == own | foreign
    assert "repairing" not in member.process.log()
    # An earlier version would wait for ever for somebody to write into this pipe.
    (member.directory / "snapshot-20261230").unlink()
    # The oldest release stops at this marker, which an interrupted conversion has not written yet.
    (member.directory / "member").unlink()
    for flags in [], ["--initial-cluster-state=existing"], [f"--restore={backup}"]:
        assert "identity" in run(*earlier, *flags, status=4)
    assert_serves(member, values)


@pytest.mark.extended
def test_r88_each_start_names_what_an_interrupted_clean_up_has_left(lab: Lab) -> None:
    member, values = flat_member(lab, LAST_FLAT)
    left = ["damaged-log-00000001", "state-00000000000000000999.new", "values-00000099"]
    for name in left:
        shutil.copy(max(member.directory.glob("values-*")), member.directory / name)
    add_foreign_files(member.directory)
    member.command[0] = LACONIC
    for starts in 1, 2:
        assert_serves(member, values)
        assert member.process.log().count(f"are yours: {', '.join(left)}\n") == starts


@pytest.mark.extended
@pytest.mark.parametrize("free_pages", [0, 1])
def test_r88_a_full_disk_without_a_reserve_is_not_converted(lab: Lab, free_pages: int) -> None:
    member, values = flat_member(lab, LAST_FLAT)
    (member.directory / "reserve").unlink()
    flat = member.directory.rename(lab.directory / "flat")
    run("mount", "-m", "-t", "tmpfs", "-o", "size=20M", "disk", member.directory)
    lab.cleanup.callback(run, "umount", "--lazy", member.directory)
    shutil.copytree(flat, member.directory, dirs_exist_ok=True)
    filler = member.directory / "filler"
    filler.write_bytes(bytes(shutil.disk_usage(member.directory).free - free_pages * PAGE))

    before = set(os.listdir(member.directory))
    refusal = run(LACONIC, *member.command[1:], status=4)
    assert "Nothing was converted" in refusal and "cannot start here" not in refusal
    assert set(os.listdir(member.directory)) == before
    assert_serves(member, values)

    assert "Free 2 MiB" in refusal
    os.truncate(filler, filler.stat().st_size - (2 << 20))
    member.command[0] = LACONIC
    assert_serves(member, values)


@pytest.mark.extended
def test_r88_a_kill_at_any_step_of_the_conversion_loses_nothing(lab: Lab) -> None:
    member, values = flat_member(lab, LAST_FLAT)
    earlier = list(member.command)
    member.command[0] = LACONIC
    flat = Path(shutil.copytree(member.directory, lab.directory / "flat"))
    data = {file.name for file in flat.iterdir()} - {"identity.copy", "reserve"}
    assert any(name.startswith("values-") for name in data)
    # Each step of the conversion ends with the sync of a directory.
    for syncs in itertools.count(1):
        shutil.rmtree(member.directory)
        shutil.copytree(flat, member.directory)
        kill = "--trace=fsync", f"--inject=fsync:signal=KILL:when={syncs}"
        run("strace", "--output=/dev/null", *kill, *member.command, status=-signal.SIGKILL)
        left = set(os.listdir(member.directory))
        if not data <= left:
            assert "identity" in run(*earlier, status=4)
        elif "identity.copy" in left:
            # The operator goes back, and tries the upgrade again later.
            member.command[0] = earlier[0]
            assert_serves(member, values)
            member.command[0] = LACONIC
        assert_serves(member, values)
        if left == {"identity", "laconic", "member"}:
            break
    assert syncs > len(data)


@pytest.mark.extended
def test_r88_a_flat_directory_is_read_and_carried_as_it_is(lab: Lab) -> None:
    member, values = flat_member(lab, LAST_FLAT)
    assert "verdict" in run(LACONIC, "doctor", member.directory, "--json", status=None)
    assert "Messages" in run(LACONIC, "budget", member.directory, status=None)
    own = set(os.listdir(member.directory))
    assert_unchanged = add_foreign_files(member.directory)
    run(LACONIC, "move", "carry", member.directory, aside := lab.directory / "aside")
    assert_unchanged()
    assert set(os.listdir(aside)) == own
    member.command.append(f"--data-dir={aside}")
    assert_serves(member, values)


@pytest.mark.extended
def test_r88_a_conversion_follows_links_and_keeps_the_owner(lab: Lab) -> None:
    member, values = flat_member(lab, LAST_FLAT)
    log = max(member.directory.glob("log-*"))
    log.rename(lab.directory / "elsewhere")
    log.symlink_to("../elsewhere")
    run("chown", "-R", "1234:1234", member.directory)
    member.command[0] = LACONIC
    assert_serves(member, values)
    assert {path.stat().st_uid for path in member.directory.iterdir()} == {1234}


@pytest.mark.extended
def test_r88_two_stores_in_one_directory_are_not_mixed(lab: Lab) -> None:
    member, _ = flat_member(lab, LAST_FLAT)
    stop(other := lab.single())
    assert "exists" in run(LACONIC, "move", "carry", member.directory, other.directory, status=2)
    other.files.rename(member.files)
    before = sorted(member.directory.rglob("*"))
    assert "is not empty" in run(LACONIC, *member.command[1:], status=4)
    assert sorted(member.directory.rglob("*")) == before


@pytest.mark.parametrize("release", FLAT_RELEASES)
def test_a_cluster_before_0_4_refuses_to_mix_and_is_upgraded_as_a_whole(
    lab: Lab, release: str
) -> None:
    *old, new = members = found(members_of(lab, release))
    old[0].client.put(b"a", b"kept")
    stop(new)
    new.command[0] = LACONIC
    new.start()
    new.process.wait_for("first upgrade all members to Laconic 0.6.0")

    stop(*old)
    for member in old:
        member.command[0] = LACONIC
        member.start()
    assert_same_keys(members)
    assert new.client.get(b"a") == b"kept"
