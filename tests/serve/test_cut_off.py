"""A member that cannot serve says so, and allows nothing that may have been revoked."""

import shutil
import signal
import time
from typing import Any

import grpc
import pytest

from disks import frozen, mount_own_disk
from load import balanced
from members import (
    LACONIC,
    Lab,
    Member,
    etcdctl,
    found,
    initial_cluster,
    move_leader,
    page,
    run,
    stop,
    until,
)
from network import Network, links
from rpc import PATIENCE, Client, Watch, fails
from snapshots import restored, save_stale
from users import CHEAP, add_user, enable, log_in

SERVING, NOT_SERVING = b"\x08\x01", b"\x08\x02"
MAY_BE_STALE = "FAILED_PRECONDITION", "cannot confirm that it has the latest writes"
CUT_OFF = "UNAVAILABLE", "cut off from its leader"


def health(client: Client) -> bytes:
    check: Any = client.channel.unary_unary("/grpc.health.v1.Health/Check")
    return bytes(check(b"", PATIENCE))


@pytest.mark.parametrize("direction", ["both", "to the leader", "from the leader"])
def test_r72_follower_with_a_cut_link_sends_its_clients_elsewhere(lab: Lab, direction: str) -> None:
    network = Network(lab)
    leader, _, cut = members = found(network.members)
    cut.client.put(b"old", b"value")
    watch = Watch(cut.client, [("hasleader", "true")], key=b"a")
    resumed = Watch(cut.client, [("client-api-version", "3.7")], key=b"a")
    plain = Watch(cut.client, key=b"a")
    directions = {"to the leader": {(cut, leader)}, "from the leader": {(leader, cut)}}
    network.cut = directions.get(direction, links(cut, leader))
    in_doubt = cut.client.method("Put").future({"key": b"in doubt"}, PATIENCE)

    until(lambda: health(cut.client) == NOT_SERVING)
    assert page(cut.metrics, "/readyz")[0] == 503 and page(cut.metrics, "/livez")[0] == 200
    with fails("UNAVAILABLE", "no leader"):
        watch.next()
    with fails(*CUT_OFF):
        resumed.next()
    with fails(*CUT_OFF):
        lab.connect(cut.address).get(b"old")
    assert lab.connect(cut.address).get(b"old", serializable=True) == b"value"

    # Both kinds of client repeat a write elsewhere, and none is applied twice.
    client = balanced(lab, members)
    for _ in range(6):
        run(*etcdctl(f"{cut.url},{leader.url}"), "put", "a", "1")
        client.put(b"a", b"1")
    assert leader.client.call("Range", key=b"a").kvs[0].version == 12
    # This one has left for the leader before the cut was known, so it may still be applied.
    assert in_doubt.code() == grpc.StatusCode.UNAVAILABLE and "timed out" in in_doubt.details()

    network.cut = set()
    until(lambda: health(cut.client) == SERVING and page(cut.metrics, "/readyz")[0] == 200)
    assert len(plain.through(until(lambda: cut.client.put(b"a", b"healed")))) == 13


@pytest.mark.extended
def test_r72_a_survivor_keeps_its_clients_while_the_majority_restarts(lab: Lab) -> None:
    leader, other, survivor = lab.cluster()
    stop(leader, other)
    time.sleep(3.5)
    put = survivor.client.method("Put").future({"key": b"a"}, timeout=20)
    leader.start()
    other.start()
    assert put.exception() is None


def test_r72_follower_behind_a_rejecting_firewall_sends_its_clients_elsewhere(lab: Lab) -> None:
    network = Network(lab)
    leader, other, cut = found(network.members, CHEAP)
    root = enable(leader.client)
    token = log_in(cut.client, "root").token
    refusals = cut.process.log().count("Connection refused")
    reject = "tcp flags & rst == 0 reject with tcp reset"
    network.filter(cut, "input", reject)
    for member in leader, other:
        network.filter(member, "input", f"ip saddr {cut.address.partition(':')[0]} {reject}")
    root.call("UserChangePassword", name="root", password="new")

    # Both other members must have refused a call.
    until(lambda: cut.process.log().count("Connection refused") >= 2 + refusals)
    cut.process.wait_for("sends its clients elsewhere")
    for _ in range(3):
        with fails("UNAVAILABLE", ""):
            lab.connect(cut.address).using(token).put(b"a", timeout=2)

    # The refusals make it no last survivor, so the old password gets no backup (rule R71).
    with fails(*CUT_OFF):
        log_in(lab.connect(cut.address), "root")
    with fails(*CUT_OFF):
        next(lab.connect(cut.address).using(token).method("Snapshot")(iter([{}])))


def test_r71_deleted_user_can_do_nothing_at_a_member_that_lags_or_is_cut_off(lab: Lab) -> None:
    network = Network(lab)
    leader, other, behind = found(network.members, CHEAP)
    root = enable(leader.client)
    add_user(root, "former")
    root.call("UserGrantRole", user="former", role="root")
    lease, former = root.put_leased(b"a", 600), log_in(behind.client, "former")
    assert former.renew(lease) == 600

    network.cut = links(behind, leader, other)
    root.call("UserDelete", name="former")
    with fails("UNAVAILABLE", ""):
        former.renew(lease)
    until(lambda: health(behind.client) == NOT_SERVING)
    for restarts in False, True:
        if restarts:
            behind.process.kill()
            behind.start()
            until(lambda: health(behind.client) == NOT_SERVING)
        with fails(*CUT_OFF):
            log_in(lab.connect(behind.address), "former")
        with fails(*CUT_OFF):
            next(lab.connect(behind.address).using(former.token).method("Snapshot")(iter([{}])))
        for method in "HashKV", "Defragment":
            with fails("UNAVAILABLE", ""):
                lab.connect(behind.address).using(former.token).call(method)

    # Only the operator can know that the silent members are lost.
    stale = LACONIC, "backup", lab.directory / "no", "--allow-stale", f"--endpoints={behind.url}"
    assert "cut off" in run(*stale, "--user=root:ROOT", status=4)
    behind.process.kill()
    behind.start("--last-survivor")
    behind.process.wait_for("starting member")
    until(lambda: health(behind.client) == NOT_SERVING)
    save_stale(behind, "--user=root:ROOT")


def test_r71_refused_connections_make_no_survivor_but_the_operator_does(lab: Lab) -> None:
    survivor, *others = lab.cluster(CHEAP)
    enable(survivor.client).call("UserChangePassword", name="root", password="new")
    # A firewall that rejects calls to members that serve looks exactly like this.
    stop(*others)
    until(lambda: health(survivor.client) == NOT_SERVING)
    with fails(*CUT_OFF):
        lab.connect(survivor.address).call("Authenticate", name="root", password="new")
    stop(survivor)
    survivor.start("--last-survivor")
    until(lambda: health(survivor.client) == NOT_SERVING)
    # It judges by its whole log.
    save = "snapshot", "save", lab.directory / "backup"
    assert "invalid user ID or password" in survivor.etcdctl("--user=root:ROOT", *save, status=None)
    stale = LACONIC, "backup", lab.directory / "no", "--allow-stale", f"--endpoints={survivor.url}"
    assert "needs root" in run(*stale, status=4)
    save_stale(survivor, "--user=root:new")


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP])
def test_the_doctor_names_a_lost_majority_without_a_login(lab: Lab, how: int) -> None:
    left, *gone = lab.cluster(CHEAP)
    enable(left.client)
    doctor = LACONIC, "doctor", f"--endpoints={left.url}"
    # What everyone may see is too little to call a cluster healthy.
    assert "needs the role root" in run(*doctor, status=4)
    for member in gone:
        member.process.signal(how)
    until(lambda: "majority is lost" in run(*doctor, "--user=root:ROOT", status=None))
    answer = " ".join(run(*doctor, status=1).split())
    assert "majority is lost" in answer and "cannot check a login" in answer


def test_r71_a_last_survivor_gives_a_backup_at_the_first_login_of_all(lab: Lab) -> None:
    survivor, *_ = members = lab.cluster(CHEAP)
    add_user(survivor.client, "root")
    survivor.client.call("AuthEnable")
    stop(*members)
    survivor.start("--last-survivor")
    until(lambda: health(survivor.client) == NOT_SERVING)
    save_stale(survivor, "--user=root:ROOT")


def test_r63_first_user_does_not_wait_for_a_founder_that_has_never_run(lab: Lab) -> None:
    *early, late = members = [Member(lab) for _ in range(3)]
    cluster = initial_cluster(members)
    for member in early:
        member.start(cluster, CHEAP)
    early[0].wait_until_ready()
    root = enable(early[0].client)
    late.start(cluster, CHEAP)
    until(lambda: late.client.using(root.token).put(b"a"))
    with fails("INVALID_ARGUMENT", "user name is empty"):
        late.client.get(b"a", serializable=True)


def test_r72_leader_that_is_cut_off_sends_its_clients_elsewhere(lab: Lab) -> None:
    network = Network(lab)
    leader, *others = found(network.members)
    leader.client.put(b"a")
    network.cut = links(leader, *others)
    until(lambda: health(leader.client) == NOT_SERVING)
    assert "no leader answers this member" in leader.process.log()
    with fails(*CUT_OFF):
        lab.connect(leader.address).get(b"a")
    network.cut = set()
    until(lambda: health(leader.client) == SERVING)


def leave_behind(member: Member, healthy: Member) -> None:
    """Writes more than a leader sends to a member that acknowledges nothing."""
    watch = Watch(member.client, [("hasleader", "true")], key=b"watched")

    def has_noticed() -> bool:
        healthy.client.put(b"filler", bytes(500_000))
        return "cannot store what the others commit" in member.process.log()

    until(has_noticed)
    with fails("UNAVAILABLE", "no leader"):
        watch.next()


def assert_sends_clients_away(lab: Lab, member: Member, healthy: Member) -> None:
    assert health(member.client) == NOT_SERVING
    assert page(member.metrics, "/readyz")[0] == 503 and page(member.metrics, "/livez")[0] == 200
    until(lambda: member.client.call("Status").leader == healthy.client.call("Status").leader)
    # Its own log lacks acknowledged writes (rule R57).
    with fails(*MAY_BE_STALE):
        next(member.client.method("Snapshot")(iter([{}])))
    with fails(*CUT_OFF):
        member.client.get(b"a")

    client = balanced(lab, [member, healthy])
    for _ in range(4):
        client.put(b"a")
    assert healthy.client.call("Range", key=b"a").kvs[0].version == 4


ROLES = ["follower", pytest.param("leader", marks=pytest.mark.extended)]


@pytest.mark.parametrize("role", ROLES)
def test_r72_member_without_its_directory_sends_its_clients_elsewhere(lab: Lab, role: str) -> None:
    members = lab.cluster()
    victim, *others = members if role == "leader" else members[::-1]
    victim.client.put(b"old", b"value")
    shutil.rmtree(victim.directory)
    leave_behind(victim, others[0])
    assert_sends_clients_away(lab, victim, others[0])

    # Without the others, its log may be the last copy of the store.
    stop(*others)
    assert restored(lab, "laconic", save_stale(victim)).client.get(b"old") == b"value"


@pytest.mark.parametrize("role", ROLES)
def test_r72_member_with_a_frozen_disk_sends_its_clients_elsewhere(lab: Lab, role: str) -> None:
    victim, healthy, _ = members = [Member(lab) for _ in range(3)]
    mount_own_disk(victim)
    move_leader(found(members), victim if role == "leader" else healthy)
    victim.client.put(b"old")
    plain = Watch(victim.client, key=b"a")
    with frozen(victim):
        leave_behind(victim, healthy)
        assert_sends_clients_away(lab, victim, healthy)

    until(lambda: health(victim.client) == SERVING and page(victim.metrics, "/readyz")[0] == 200)
    assert len(plain.through(until(lambda: victim.client.put(b"a")))) == 5


def test_r72_disk_that_freezes_while_a_snapshot_arrives(lab: Lab) -> None:
    network = Network(lab)
    victim, leader, other = network.members
    mount_own_disk(victim)
    move_leader(found(network.members, "--snapshot-count=5"), leader)
    victim.client.put(b"old")
    network.cut = links(victim, leader, other)
    until(lambda: health(victim.client) == NOT_SERVING)
    until(lambda: leader.metric("etcd_network_active_peers") == 1)
    for number in range(100):
        leader.client.put(b"filler/%d" % number, bytes(100_000))

    with frozen(victim):
        network.cut = set()
        victim.process.wait_for("cannot store what the others commit")
        assert_sends_clients_away(lab, victim, leader)

    victim.process.wait_for("received a snapshot")
    until(lambda: health(victim.client) == SERVING)


@pytest.mark.extended
def test_r57_member_that_was_left_behind_gives_no_backup_during_an_election(lab: Lab) -> None:
    leader, other, victim = lab.cluster()
    shutil.rmtree(victim.directory)
    leave_behind(victim, other)
    stop(leader)
    until(lambda: victim.client.call("Status").leader == 0)
    with fails(*MAY_BE_STALE):
        next(victim.client.method("Snapshot")(iter([{}])))
