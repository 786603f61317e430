"""Members that are far apart. `src/store/sim/cases/distance.rs` checks their delays."""

import itertools
import signal
import time

import grpc
import pytest

from budget import observed
from disks import frozen, mount_own_disk
from members import Lab, Member, found, leader_first, until
from network import Network
from rpc import Watch

PLACEMENTS = "laconic_leader_placements_total"


def put_ahead(leader: Member, follower: Member) -> int:
    """Puts at `follower` until the leader lacks an answered put. Returns that revision."""

    def put_once() -> int:
        revision = follower.client.put(b"a")
        return revision if leader.client.call("Status").header.revision < revision else 0

    return until(put_once)


def test_r93_all_that_needs_the_newest_state_waits_for_a_follower_that_is_ahead(lab: Lab) -> None:
    network = Network(lab)
    leader, follower, other = found(network.members)
    network.spread(0.2)

    for client in leader.client, other.client:
        revision = put_ahead(leader, follower)
        assert client.call("Range", key=b"a").kvs[0].mod_revision == revision

        revision = put_ahead(leader, follower)
        assert client.call("Range", key=b"a", revision=revision, serializable=True).count == 1

        revision = put_ahead(leader, follower)
        assert client.call("HashKV").header.revision == revision

        revision = put_ahead(leader, follower)
        watch = Watch(client, key=b"b")
        assert watch.created.header.revision == revision

        # On short links, a follower stops asking the leader after two of these.
        for _ in range(3):
            revision = put_ahead(leader, follower)
            watch.send(progress_request={})
            assert watch.next().header.revision == revision

        lease = follower.client.put_leased(b"leased", 600)
        assert client.call("LeaseTimeToLive", ID=lease, keys=True).keys == [b"leased"]

    revision = put_ahead(leader, follower)
    assert next(leader.client.method("Snapshot")(iter([{}]))).header.revision == revision


@pytest.mark.extended
def test_r93_a_backup_has_the_announced_entries_that_no_follower_can_store(lab: Lab) -> None:
    network = Network(lab)
    for member in network.members:
        mount_own_disk(member)
    leader, follower, other = found(network.members)
    network.spread(0.2)
    revision = put_ahead(leader, follower)

    with frozen(follower), frozen(other):
        with pytest.raises(grpc.RpcError):
            follower.client.put(b"a", timeout=1)
        assert next(leader.client.method("Snapshot")(iter([{}]))).header.revision == revision + 1
    assert "a backup without a quorum" in leader.process.log()


def test_r90_the_report_shows_the_messages_of_spare_followers(lab: Lab) -> None:
    leader, *followers = lab.cluster()
    turns = itertools.cycle(followers)

    def has_spent_after_a_pause() -> bool:
        paused = next(turns).process
        paused.signal(signal.SIGSTOP)
        for _ in range(4):
            leader.client.put(b"a")
        time.sleep(0.05)
        paused.signal(signal.SIGCONT)
        for _ in range(10):
            leader.client.put(b"a")
        return leader.metric("laconic_spare_messages_total") > 150

    with observed(lab, leader) as report:
        until(has_spent_after_a_pause)
    rows = {row["name"]: row for row in report["purposes"]}
    assert rows["spare followers"]["spent"] > 0
    assert rows["reaching a quorum"]["spent"] >= rows["reaching a quorum"]["minimum"]
    assert "Some answers were late" in str(report["trade_offs"])


def test_r93_the_report_shows_the_messages_of_third_copies(lab: Lab) -> None:
    network = Network(lab)
    leader, follower, _ = found(network.members)
    network.spread(0.2)
    put_ahead(leader, follower)

    with observed(lab, leader) as report:
        for _ in range(5):
            follower.client.put(b"a")
    rows = {row["name"]: row for row in report["purposes"]}
    assert rows["third copies"]["spent"] > 0
    assert "Both followers get each batch" in str(report["trade_offs"])


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_r92_the_lead_leaves_a_far_member_and_the_logs_show_the_gain(lab: Lab) -> None:
    network = Network(lab)
    far, *near = members = found(network.members, "--leader-placement=true")
    network.distances[far] = 0.04

    until(lambda: near[0].client.put(b"a") and leader_first(members)[0] in near)
    assert far.metric(PLACEMENTS) == 1
    assert "moving the lead to" in far.process.log()
    until(lambda: near[0].client.put(b"a") and "since the lead has moved" in near[0].process.log())
