"""The doctor's advice on members, their network and their machines, followed as it is printed."""

import shutil
import signal
import time

import pytest

from advice import Operator, flags, quoted, restart, running, setting, writer
from cgroups import Cgroup
from members import Lab, Member, assert_same_keys, found, leader_first, run, stop, until
from network import Network

pytestmark = [pytest.mark.usefixtures("undisturbed"), pytest.mark.extended]


@pytest.mark.parametrize("remedy", ["start", "remove"])
@pytest.mark.parametrize(
    ("size", "option"),
    [(3, "--learner"), (3, ""), (1, "")],
    ids=["learner", "voter", "second_voter"],
)
def test_a_member_that_never_joined(lab: Lab, size: int, option: str, remedy: str) -> None:
    """In etcd, a second voter that never starts takes the majority away."""
    leader, new = lab.cluster(size=size)[0], Member(lab)
    operator = Operator(leader)
    with running(writer(leader)):
        variables = operator.add(new, option)
        advice = operator.advice("missing_member", "with --initial-cluster-state=existing")
        if remedy == "start":
            new.start(env=variables)
        else:
            operator.follow(advice)
        operator.sees_it_end(writer(leader))


def test_a_majority_that_is_lost_beside_an_unstarted_voter_comes_back(lab: Lab) -> None:
    leader, follower = lab.cluster(size=2)
    operator = Operator(leader)
    operator.add(Member(lab))
    stop(follower, how=signal.SIGTERM)
    assert follower.name in operator.advice("lost_majority", "Start")
    follower.restart()
    operator.follow(operator.advice("missing_member", "member remove"))
    operator.sees_it_end(writer(leader))


def test_a_learner_with_clients_is_promoted(lab: Lab) -> None:
    operator, learner = Operator(*lab.cluster()), Member(lab)
    learner.start(env=operator.add(learner, "--learner"))
    with running(writer(learner)):
        operator.follow(operator.advice("requests_at_learner"))
        operator.sees_it_end(writer(learner))


def test_a_member_that_was_removed_by_mistake_is_added_again(lab: Lab) -> None:
    leader, _, removed = members = lab.cluster()
    operator = Operator(leader)
    operator.shell(f"etcdctl member remove {removed.id():x}")
    removed.process.wait()
    assert "empty directory" in operator.advice("member_removed", "etcdctl member add")
    shutil.rmtree(removed.directory)
    operator.join(removed)
    operator.sees_it_end(writer(removed))
    assert_same_keys(members)


def test_a_member_with_a_cluster_of_its_own_is_replaced(lab: Lab) -> None:
    leader, _, stray = members = lab.cluster()
    operator, old_id, command = Operator(leader), stray.id(), list(stray.command)
    stop(stray, how=signal.SIGTERM)
    shutil.rmtree(stray.directory)
    found([stray])
    advice = operator.advice("split_cluster", "member add")
    stop(stray, how=signal.SIGTERM)
    assert "etcdctl member remove" in advice
    operator.shell(f"etcdctl member remove {old_id:x}")
    operator.add(stray)
    shutil.rmtree(stray.directory)
    stray.command = command
    stray.start(*flags(advice))
    operator.sees_it_end(writer(stray))
    assert_same_keys(members)


def test_a_wrong_peer_url_is_updated(lab: Lab) -> None:
    leader, _, moved = lab.cluster()
    operator, moved_id = Operator(leader), moved.id()
    leader.client.call("MemberUpdate", ID=moved_id, peerURLs=[moved.url])
    stop(moved, how=signal.SIGTERM)
    moved.start()
    advice = operator.advice("peer_unreachable", f"the peer URL of {moved.name}")
    assert moved.peer_url not in operator.shell(quoted(advice, "etcdctl member list")[0])
    (update,) = quoted(advice, "etcdctl member update")
    operator.shell(f"{update} {moved_id:x} --peer-urls={moved.peer_url}")
    operator.sees_it_end(writer(moved))


def test_an_advertised_url_is_listened_on(lab: Lab) -> None:
    run("ip", "address", "add", "10.2.0.1/32", "dev", "lo")
    lab.cleanup.callback(run, "ip", "address", "delete", "10.2.0.1/32", "dev", "lo")
    member = Member(lab)
    address = f"10.2.0.1:{member.port}"
    found([member], f"--advertise-client-urls=http://{address}", "--allow-plaintext")
    operator, remote = Operator(member), lab.connect(address)
    restart([member], setting(operator.advice("only_local"), f"{member.url},http://{address}"))
    operator.sees_it_end(lambda: remote.put(b"a"))


def test_members_with_one_advertised_url_get_their_own(lab: Lab) -> None:
    members = [Member(lab) for _ in range(3)]
    found(members, f"--advertise-client-urls={members[0].url}")
    operator = Operator(members[0])
    advice = operator.advice("only_local")
    for member in members:
        restart([member], setting(advice, member.url))
    operator.sees_it_end(lambda: operator.shell("etcdctl endpoint health --cluster"))


def test_a_wrong_advertised_url_is_corrected(lab: Lab) -> None:
    first, _, wrong = members = [Member(lab) for _ in range(3)]
    wrong.command.append(f"--advertise-client-urls=http://127.0.0.1:{wrong.port + 5}")
    found(members)
    operator = Operator(first)
    advice = operator.advice("missing_member", f"urls of {wrong.name}")
    restart([wrong], f"{flags(advice)[0]}={wrong.url}")
    operator.sees_it_end(lambda: operator.shell("etcdctl endpoint health --cluster"))


def test_a_distant_leader_is_moved_and_its_distance_gets_the_profile(lab: Lab) -> None:
    network = Network(lab)
    distant, near, _ = members = found(network.members)
    operator = Operator(distant)
    # A put takes one round trip, and is slow only if that takes more than 100 ms.
    network.distances[distant] = 0.06
    with running(writer(near)):
        advice = operator.advice("distant_member", "move-leader")
        until(lambda: operator.trouble("distant_member")["is_hurting"])
        operator.follow(advice)
        assert f"Make {leader_first(members)[0].name} the leader" in advice
        until(lambda: not any(it["is_hurting"] for it in operator.troubles()))
        assert "move-leader" not in operator.advice("distant_member")
        restart(members, *flags(advice))
        operator.sees_it_end(writer(near))


def test_members_in_three_regions_get_the_profile(lab: Lab) -> None:
    network = Network(lab)
    network.distances = dict.fromkeys(network.members, 0.02)
    members = found(network.members)
    operator = Operator(*members)
    with running(writer(members[1])):
        restart(members, *flags(operator.advice("distant_member", "--profile")))
        operator.sees_it_end(writer(members[1]))


def test_the_computed_failover_goal_is_met(lab: Lab) -> None:
    network = Network(lab)
    network.delay = 0.05
    # Under this latency goal, the distance itself is no trouble.
    members = found(network.members, "--failover-goal=500ms", "--latency-goal=1s")
    operator = Operator(*members)
    with running(writer(members[0])):
        restart(members, *flags(operator.advice("impossible_goal")))
        operator.sees_it_end(writer(members[0]))


def test_without_a_pinned_timeout_a_short_pause_changes_no_leader(lab: Lab) -> None:
    members = lab.cluster("--election-timeout=100", "--heartbeat-interval=20")
    operator = Operator(*members)

    def pause_leader() -> int:
        """Returns the term after the pause."""
        leader = leader_first(members)[0]
        leader.process.signal(signal.SIGSTOP)
        time.sleep(0.35)
        leader.process.signal(signal.SIGCONT)
        time.sleep(2)
        return int(leader.client.call("Status").raftTerm)

    with running(pause_leader):
        pinned = flags(operator.advice("paused_process", "Remove --"))
    for member in members:
        member.command = [it for it in member.command if it.partition("=")[0] not in pinned]
    restart(members)
    term = leader_first(members)[0].client.call("Status").raftTerm
    assert [pause_leader() for _ in range(3)] == [term] * 3
    operator.sees_it_end(writer(members[0]))


def test_a_cpu_limit_is_removed(lab: Lab) -> None:
    cgroup = Cgroup(member := Member(lab), "cpu")
    operator = Operator(*found([member]))
    with running(writer(member), 0.005):
        cgroup.limit_cpu(1_000)
        operator.advice("throttled_process", "remove the CPU limit")
        cgroup.limit_cpu(None)
        operator.sees_it_end(writer(member))


def test_a_memory_kill_is_named_in_a_new_cgroup_and_the_limit_is_raised(
    lab: Lab, tmp_path_factory: pytest.TempPathFactory
) -> None:
    member, low = Member(lab), 40 << 20
    Cgroup(member, "memory").limit_memory(low)
    # Files in memory would count towards the limit.
    found([member], f"--data-dir={tmp_path_factory.mktemp('disk')}", "--latency-goal=5s")
    operator = Operator(member)

    def burst() -> bool:
        """Whether all puts of a burst succeed."""
        request = {"key": b"a", "value": bytes(1_400_000)}
        answers = [member.client.method("Put").future(request) for _ in range(30)]
        return not any([answer.exception() for answer in answers])

    operator.sees_it_end(writer(member), rounds=3)
    until(lambda: not burst())
    assert member.process.wait() == -signal.SIGKILL
    # As under systemd, the new cgroup has counted no kill.
    (cgroup := Cgroup(member, "memory")).limit_memory(low)
    member.restart()
    crash = operator.trouble("crash", "limit")
    assert "of memory" in crash["words"] and "the kernel has killed" in crash["words"]
    cgroup.limit_memory(10 * low)
    assert burst() and burst()
    operator.sees_it_end(writer(member))
