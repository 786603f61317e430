"""Clusters that an optimisation could harm (R96). The store's campaign searches for more."""

import shutil
import time

import pytest

from advice import running
from disks import frozen, mount_own_disk
from members import Lab, Member, found, leader_first, stop, until
from network import Network
from users import enable

PLACEMENT = "--leader-placement=true"
PLACEMENTS = "laconic_leader_placements_total"
SEARCH_SECONDS = 50
"""Long enough for the surveys and the bandwidth test that lead to a move."""


def office(lab: Lab, *flags: str) -> list[Member]:
    """A distant leader, and two followers whose links to that leader carry 2 Mbit/s."""
    network = Network(lab)
    leader, *followers = members = found(network.members, *flags)
    network.distances[leader] = 0.02
    network.rates = {(follower, leader): 250_000 for follower in followers}
    return members


def put_steadily(member: Member, seconds: float) -> None:
    """Writes 400 kB a second without waiting for the answers, and asserts that no put fails."""
    calls = []
    for _ in range(int(40 * seconds)):
        request = {"key": b"large", "value": bytes(10_000)}
        calls.append(member.client.method("Put").future(request, timeout=30))
        time.sleep(1 / 40)
    assert [call.exception() for call in calls if call.exception()] == []


@pytest.mark.extended
@pytest.mark.parametrize("flags", [[], [PLACEMENT]])
def test_r92_the_lead_stays_out_of_an_office_with_a_narrow_uplink(
    lab: Lab, flags: list[str]
) -> None:
    leader, *_ = members = office(lab, *flags)
    put_steadily(leader, SEARCH_SECONDS)
    assert leader_first(members)[0] is leader
    assert leader.metric(PLACEMENTS) == 0


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_r92_a_move_is_undone_when_the_uplink_turns_out_to_be_narrow(lab: Lab) -> None:
    leader, follower, _ = members = office(lab, PLACEMENT)
    with running(lambda: follower.client.put(b"small")):
        until(lambda: leader_first(members)[0] is not leader)
    successor = leader_first(members)[0]

    put_steadily(leader, 15)
    assert leader_first(members)[0] is leader
    assert f"giving the lead back to {leader.name}" in successor.process.log()


@pytest.mark.extended
def test_r92_the_lead_stays_with_a_client_that_reads_under_its_lease(lab: Lab) -> None:
    leader, follower, _ = office(lab, PLACEMENT, "--lease-reads=true")
    with running(lambda: follower.client.put(b"a")), running(lambda: leader.client.get(b"a")):
        time.sleep(SEARCH_SECONDS)
    assert leader.metric("laconic_messages_sent_total", "survey") > 0
    assert leader.metric(PLACEMENTS) == 0


def test_r93_a_lease_with_users_outlasts_the_stalled_disks_of_both_followers(lab: Lab) -> None:
    network = Network(lab)
    for member in network.members:
        mount_own_disk(member)
    leader, follower, other = found(network.members, "--bcrypt-cost=4")
    root = enable(leader.client)
    at_follower = follower.client.using(root.token)
    network.spread(0.2)
    until(lambda: at_follower.put(b"a") > root.call("Status").header.revision)
    lease = root.put_leased(b"lock", 5)

    with frozen(follower), frozen(other):
        announced = at_follower.method("Put").future({"key": b"a"}, timeout=30)
        for _ in range(7):
            time.sleep(0.5)
            assert root.renew(lease, timeout=5) == 5
        assert not announced.done() or announced.exception()
    assert until(lambda: root.get(b"lock") == b"")


@pytest.mark.extended
def test_r93_two_followers_do_not_wait_long_for_a_dead_leader(lab: Lab) -> None:
    network = Network(lab)
    leader, follower, other = found(network.members)
    network.spread(0.06)
    with running(lambda: follower.client.call("Put", 1, key=b"a"), pause=0.001):
        time.sleep(3)
        stop(follower, other)

    connections = leader.process.log().count("connected to member")
    follower.start()
    until(lambda: leader.process.log().count("connected to member") > connections)
    stop(leader)
    began = time.monotonic()
    other.start()
    until(lambda: other.client.put(b"after", timeout=0.5))
    assert time.monotonic() - began < 10


def test_r93_early_answers_survive_the_leader_and_a_follower_that_is_rolled_back(lab: Lab) -> None:
    network = Network(lab)
    leader, follower, other = found(network.members)
    network.spread(0.2)
    until(lambda: follower.client.put(b"a") > leader.client.call("Status").header.revision)
    shutil.copytree(follower.directory, copy := lab.directory / "copy")

    keys = [b"key%d" % number for number in range(4)]
    for key in keys:
        follower.client.put(key)
    stop(leader, follower)
    shutil.rmtree(follower.directory)
    copy.rename(follower.directory)
    follower.start()

    until(lambda: other.client.put(b"after", timeout=0.5))
    assert [key for key in keys if other.client.get(key) is None] == []
