"""Adds, removes and replaces members with etcd's steps."""

import os
import re
import shutil
import signal

import pytest

import peer
from budget import observed
from members import Lab, Member, assert_same_keys, found, initial_cluster, leader_first, stop, until
from network import Network
from rpc import fails


def add(at: Member, new: Member, *options: str) -> dict[str, str]:
    """Returns the environment for the new member."""
    output = at.etcdctl("member", "add", new.name, f"--peer-urls={new.peer_url}", *options)
    return os.environ | dict(re.findall(r'(ETCD_\w+)="(.*)"', output))


def join(at: Member) -> Member:
    new = Member(at.lab)
    new.start(env=add(at, new))
    new.wait_until_ready()
    return new


def remove(at: Member, member: Member) -> None:
    at.etcdctl("member", "remove", f"{member.id():x}")
    assert member.process.wait() == 0
    assert "removed from the cluster" in member.process.log()


def test_member_with_a_lost_disk_is_replaced_at_the_same_address(lab: Lab) -> None:
    leader, follower, lost = members = lab.cluster("--snapshot-count=10")
    for number in range(50):
        leader.client.put(b"%d" % number)
    old_id = lost.id()
    lost.process.kill()
    shutil.rmtree(lost.directory)
    lost.start()
    assert lost.process.wait() == 4
    assert "member remove" in lost.process.log()
    follower.etcdctl("member", "remove", f"{old_id:x}")
    lost.start(env=add(follower, lost))
    assert_same_keys(members)
    leader.process.kill()
    assert_same_keys([follower, lost])


@pytest.mark.parametrize("at", ["leader", "follower"])
@pytest.mark.parametrize("removed", ["leader", "follower"])
def test_running_member_is_removed(lab: Lab, at: str, removed: str) -> None:
    members = dict(zip(["leader", "follower", "other"], lab.cluster(), strict=True))
    remove(members[at], gone := members.pop(removed))
    assert_same_keys(list(members.values()))
    assert len(members["other"].client.call("MemberList").members) == 2
    gone.start()
    gone.process.wait()
    assert gone.process.log().endswith("removed from the cluster\n")


def test_single_member_grows_to_three_and_shrinks_to_another(lab: Lab) -> None:
    first = lab.single()
    first.client.put(b"a", b"1")
    third = join(second := join(first))
    remove(third, first)
    remove(third, second)
    with fails("FAILED_PRECONDITION", "not enough started members"):
        third.client.call("MemberRemove", ID=third.id())
    third.restart()
    assert third.client.get(b"a") == b"1"


def test_more_replacements_than_there_are_ranks(lab: Lab) -> None:
    members = lab.cluster()
    for _ in range(12):
        members.append(join(members[-1]))
        remove(members[-1], members.pop(0))
    members[-1].restart()
    assert_same_keys(members)


def test_learner_serves_only_stale_reads_until_it_is_promoted(lab: Lab) -> None:
    leader, follower = lab.cluster(size=2)
    leader.client.put(b"a", b"1")
    environment = add(follower, learner := Member(lab), "--learner")
    (added,) = (one.ID for one in follower.client.call("MemberList").members if one.isLearner)
    with fails("FAILED_PRECONDITION", "in sync with leader"):
        follower.client.call("MemberPromote", ID=added)
    learner.start(env=environment)
    assert until(lambda: learner.client.get(b"a", serializable=True)) == b"1"
    assert learner.client.call("Status").isLearner
    for method in "Put", "Range":
        with fails("UNAVAILABLE", "not supported for learner"):
            learner.client.call(method, key=b"a")
    until(lambda: follower.client.call("MemberPromote", ID=added))
    leader.process.kill()
    assert_same_keys([follower, learner])


def test_member_that_never_starts_costs_no_quorum_and_can_be_removed(lab: Lab) -> None:
    member = lab.single()
    with fails("FAILED_PRECONDITION", "Peer URLs already exists"):
        member.client.call("MemberAdd", peerURLs=[member.peer_url])
    with fails("INVALID_ARGUMENT", "URLs are invalid"):
        member.client.call("MemberAdd", peerURLs=["nonsense"])
    added = member.client.call("MemberAdd", peerURLs=[Member(lab).peer_url]).member
    member.restart()
    member.client.call("MemberRemove", ID=added.ID)
    assert_same_keys([member, join(member)])


def test_removal_that_would_cost_the_quorum_is_refused(lab: Lab) -> None:
    leader, follower, dead = lab.cluster()
    failures = leader.metric("etcd_network_peer_sent_failures_total")
    dead.process.kill()
    until(lambda: leader.metric("etcd_network_peer_sent_failures_total") > failures)
    with fails("UNAVAILABLE", "unhealthy cluster"):
        leader.client.call("MemberRemove", ID=follower.id())


def test_member_that_was_not_added_cannot_join(lab: Lab) -> None:
    new = Member(lab)
    new.start(initial_cluster([lab.single(), new]), "--initial-cluster-state=existing")
    assert new.process.wait() == 4
    assert "run `etcdctl member add` first" in new.process.log()


def test_member_moves_to_another_peer_url(lab: Lab) -> None:
    leader, follower, moved = members = lab.cluster()
    url, moved_id = Member(lab).peer_url, moved.id()
    moved.process.kill()
    leader.client.call("MemberUpdate", ID=moved_id, peerURLs=[url])
    moved.start(f"--listen-peer-urls={url}")
    assert_same_keys(members)
    leader.process.kill()
    assert_same_keys([follower, moved])


def test_move_that_is_only_in_the_unapplied_log_survives_a_restart_of_all(lab: Lab) -> None:
    """A member stores the commit of an entry only with its next write."""
    leader, moved = members = lab.cluster(size=2)
    url = Member(lab).peer_url
    leader.client.call("MemberUpdate", ID=moved.id(), peerURLs=[url])
    for member in members:
        member.process.kill()
    leader.start()
    moved.start(f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}")
    assert_same_keys(members)
    assert "change the flags back" not in moved.process.log()


def test_leadership_moves_on_request_and_on_sigterm(lab: Lab) -> None:
    leader, target, other = members = lab.cluster()
    with fails("FAILED_PRECONDITION", "not leader"):
        other.client.call("MoveLeader", targetID=target.id())
    leader.etcdctl("move-leader", f"{target.id():x}")
    assert leader_first(members)[0] is target
    target.process.signal(signal.SIGTERM)
    assert target.process.wait() == 0
    assert_same_keys([leader, other])


def test_budget_explains_the_messages_of_a_learner(lab: Lab) -> None:
    leader = lab.cluster()[0]
    leader.client.put(b"a", b"1")
    learner = Member(lab)
    learner.start(env=add(leader, learner, "--learner"))
    until(lambda: learner.client.get(b"a", serializable=True))
    with observed(lab, leader) as report:
        for _ in range(20):
            leader.client.put(b"a")
    buys = {row["purpose"]: row["buys"] for row in report["trade_offs"]}
    assert "learner" in buys["catching up"]


def test_r83_a_plain_list_at_a_follower_has_a_member_that_was_just_added(lab: Lab) -> None:
    network = Network(lab)
    leader, *followers = found(network.members)
    network.spread(0.04)
    for follower in followers:
        added = leader.client.call("MemberAdd", peerURLs=["http://127.0.0.1:1"], isLearner=True)
        assert added.member in follower.client.call("MemberList").members
        leader.client.call("MemberRemove", ID=added.member.ID)
        assert added.member not in follower.client.call("MemberList").members

    # The list needs no quorum.
    stop(leader, followers[0])
    assert len(followers[1].client.call("MemberList").members) == 3


def test_a_peer_of_an_earlier_protocol_is_refused_with_the_upgrade_step(lab: Lab) -> None:
    member = lab.single()
    for version in 0, 2, 3, 4:
        assert "first upgrade all members to Laconic 0.6.0" in peer.refusal(member, version)
    assert peer.refusal(member, 5) == ""
