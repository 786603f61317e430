"""Clients keep their guarantees under loss, delay, partitions, kills and full disks."""

import re
import signal
import time

import pytest

from history import Event, History, Operation
from members import Lab, Member, assert_same_keys, found, leader_first, run, until
from network import Network, links
from workload import Workload


def check(workload: Workload, members: list[Member]) -> None:
    for member in members:
        member.wait_until_ready()
    history = workload.finish()
    history.check()
    assert history.deleted, "no lease expired"
    assert_same_keys(members)


@pytest.mark.long
@pytest.mark.parametrize("leases", ["true", "false"], ids=["lease reads", "confirmed reads"])
def test_loss_delay_and_partitions(lab: Lab, leases: str) -> None:
    network = Network(lab)
    members = found(network.members, "--snapshot-count=20", f"--lease-reads={leases}")
    workload = Workload(lab, members)
    network.loss, network.delay = 0.1, 0.03
    workload.progress()
    network.loss, network.delay = 0.01, 0.005
    for shape in range(4):
        leader, one, other = leader_first(members)
        network.cut = [
            links(leader, one, other),
            links(one, leader, other),
            links(leader, one),
            {(one, leader), (other, leader)},
        ][shape]
        workload.progress()
        network.cut = set()
        workload.progress()
    check(workload, members)


def test_kills_and_a_pause(lab: Lab) -> None:
    network = Network(lab)
    members = found(network.members, "--snapshot-count=20")
    network.loss, network.delay = 0.01, 0.005
    workload = Workload(lab, members)
    for chosen in slice(1), slice(1, 2), slice(3):
        workload.progress()
        victims = leader_first(members)[chosen]
        for victim in victims:
            victim.process.kill()
        if len(victims) == 1:
            workload.progress()
        for victim in victims:
            victim.start()
    leader = leader_first(members)[0]
    for number in signal.SIGSTOP, signal.SIGCONT:
        leader.process.signal(number)
        workload.progress()
    check(workload, members)


def test_r58_pause_of_a_follower_lengthens_the_timeout_and_gives_up_the_goal(lab: Lab) -> None:
    *_, paused = members = lab.cluster()
    paused.process.signal(signal.SIGSTOP)
    time.sleep(2.1)
    paused.process.signal(signal.SIGCONT)
    words = r"timeout is ([\d.]+) s .* a member has paused for ([\d.]+) s.* cannot be met"
    said = until(lambda: re.search(words, "".join(member.process.log() for member in members)))
    assert float(said[1]) > float(said[2])


def test_full_disks(lab: Lab) -> None:
    members = Network(lab).members
    for member in members:
        member.directory.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=16m", "disk", member.directory)
        lab.cleanup.callback(run, "umount", member.directory)
    workload = Workload(lab, found(members, "--snapshot-count=20"))

    def fill(victim: Member, other: Member) -> None:
        filler = victim.directory / "filler"
        with pytest.raises(OSError, match="No space"):
            filler.write_bytes(bytes(16 << 20))
        # These deletions change no key, but use up the log's reserved space.
        child, key = victim.process.child, bytes(200_000)
        until(lambda: other.client.call("DeleteRange", key=key) and child.poll())
        assert victim.process.wait() == 4
        assert "No space left" in victim.process.log().splitlines()[-1]
        workload.progress()
        filler.unlink()
        victim.restart()

    workload.progress()
    fill(*leader_first(members)[:2])
    fill(*leader_first(members)[1:])
    check(workload, members)


def test_checker_finds_the_stale_reads_of_serializable_clients(lab: Lab) -> None:
    network = Network(lab)
    leader, one, other = members = found(network.members)
    workload = Workload(lab, members, serializable=True)
    workload.progress()
    network.cut = links(one, leader, other)
    workload.progress()
    network.cut = set()
    one.wait_until_ready()
    with pytest.raises(AssertionError, match="a stale operation"):
        workload.finish().check()


def test_checker_finds_each_kind_of_fault() -> None:
    log = [Event(2, b"a", b"1"), Event(3, b"a", b"2")]
    writes = [Operation(b"a", 0, b"1", ended=1, revision=2), Operation(b"a", 2, b"2")]
    History(log, writes, [log]).check()
    for complaint, history in [
        ("gap", History(log[1:], writes)),
        ("missed or repeated", History(log, writes, [log[1:]])),
        ("missed or repeated", History(log, writes, [log + log[1:]])),
        ("written twice", History([*log, Event(4, b"a", b"2")], writes)),
        ("lost write", History([], writes)),
        ("wrong comparison", History(log, [writes[0], Operation(b"a", 2, b"2", b"other")])),
        ("wrong result", History(log, [*writes, Operation(b"a", 2, ended=3, revision=2)])),
        ("stale", History(log, [*writes, Operation(b"a", 2, ended=3, revision=1)])),
        ("expired early", History(promised={b"a": 2}, deleted={b"a": 1})),
    ]:
        with pytest.raises(AssertionError, match=complaint):
            history.check()
