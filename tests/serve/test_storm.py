"""etcd's Go client keeps its guarantees through faults. `tests/go/storm` works and checks."""

import shutil
import signal
import subprocess

import pytest

from members import (
    TOOLS,
    Lab,
    Member,
    assert_same_keys,
    found,
    initial_cluster,
    leader_first,
    until,
)
from network import Network, links


class Storm:
    def __init__(self, lab: Lab, members: list[Member], *flags: str) -> None:
        self.members = members
        command = TOOLS / "storm/storm", *flags, *(member.address for member in members)
        self.process = lab.spawn("storm", *command, stdin=subprocess.PIPE)
        self.progress()

    def progress(self) -> None:
        """Waits for a whole round, in which each kind of work succeeds."""
        begun = self.process.log().count("round ") + 1
        self.process.wait_for(f"round {begun + 1}\n")

    def finish(self) -> tuple[int, str]:
        """Returns the exit status and the verdict."""
        for member in self.members:
            member.wait_until_ready()
        self.progress()
        # This closes the input.
        self.process.child.communicate()
        lines = self.process.log().splitlines()
        verdict = "\n".join(line for line in lines if not line.startswith("round "))
        print(verdict)
        return self.process.wait(), verdict


def kill_leader(storm: Storm) -> None:
    leader = leader_first(storm.members)[0]
    leader.process.kill()
    storm.progress()
    leader.start()


def kill_all(storm: Storm) -> None:
    for member in storm.members:
        member.process.kill()
    for member in storm.members:
        member.start()


def pause_leader(storm: Storm) -> None:
    leader = leader_first(storm.members)[0]
    leader.process.signal(signal.SIGSTOP)
    storm.progress()
    leader.process.signal(signal.SIGCONT)


def cut_off(storm: Storm, network: Network, victim: Member) -> None:
    network.cut = links(victim, *(member for member in storm.members if member is not victim))
    storm.progress()
    network.cut = set()


def replace_leader(storm: Storm) -> None:
    """Removes the leader while it runs. A new member with an empty disk takes its address."""
    old, other, _ = leader_first(storm.members)
    old_id = old.id()

    def listed() -> list[int]:
        return [member.ID for member in other.client.call("MemberList").members]

    # A request that fails may have taken effect.
    until(lambda: old_id not in listed() or other.client.call("MemberRemove", ID=old_id))
    storm.progress()
    old.process.kill()
    shutil.rmtree(old.directory)
    until(lambda: len(listed()) == 3 or other.client.call("MemberAdd", peerURLs=[old.peer_url]))
    old.start(initial_cluster(storm.members), "--initial-cluster-state=existing")
    old.wait_until_ready()
    assert old.id() != old_id


@pytest.mark.long
@pytest.mark.parametrize("leases", ["true", "false"], ids=["lease reads", "confirmed reads"])
def test_go_client_through_kills_pauses_cut_links_and_a_replacement(lab: Lab, leases: str) -> None:
    network = Network(lab)
    members = found(network.members, "--snapshot-count=100", f"--lease-reads={leases}")
    storm = Storm(lab, members)
    for fault in kill_leader, pause_leader, replace_leader, kill_all:
        fault(storm)
        storm.progress()
    for leader_then_follower in 0, 1:
        cut_off(storm, network, leader_first(members)[leader_then_follower])
        storm.progress()
    status, verdict = storm.finish()
    assert (status, verdict.splitlines()[1:]) == (0, ["all guarantees hold"])
    assert_same_keys(members)


def test_porcupine_finds_the_stale_reads_of_serializable_clients(lab: Lab) -> None:
    network = Network(lab)
    members = found(network.members)
    storm = Storm(lab, members, "-serializable")
    cut_off(storm, network, members[1])
    status, verdict = storm.finish()
    assert (status, verdict.splitlines()[1:]) == (1, ["the history is not linearizable"])
