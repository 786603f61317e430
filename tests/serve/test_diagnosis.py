"""Clusters get one kind of trouble each, and the tools must name it."""

import contextlib
import signal
import time
from collections.abc import Iterator

import pytest

import http2
from budget import Report, observed, postmortem, trace_syncs
from members import LACONIC, Lab, Member, found, leader_first, move_leader, run, until
from network import Network
from rpc import put

pytestmark = pytest.mark.usefixtures("undisturbed")


def work(member: Member, seconds: float) -> None:
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        member.client.put(b"/work/a", b"%f" % time.monotonic())
        time.sleep(0.05)


def troubles(report: Report) -> set[tuple[str, str]]:
    return {(trouble["name"], trouble["culprit"]) for trouble in report["troubles"]}


def slow_down_disk(lab: Lab, member: Member, microseconds: int) -> None:
    trace_syncs(lab, member, "-e", f"inject=fdatasync:delay_enter={microseconds}")


def test_healthy_cluster_gets_no_complaint(lab: Lab) -> None:
    leader, follower, _ = lab.cluster()
    with observed(lab, leader) as report:
        work(leader, 2)
        work(follower, 2)
    assert (report["troubles"], report["findings"], report["status"]) == ([], [], 0)
    past = postmortem(follower)
    assert past.pop("verdict")["status"] == "healthy"
    assert past == {"leader": leader.name, "changes": [], "troubles": [], "problems": []}


def test_slow_leader_disk(lab: Lab) -> None:
    leader, *_ = lab.cluster("--warning-unary-request-duration=40ms")
    slow_down_disk(lab, leader, 50_000)
    with observed(lab, leader) as report:
        work(leader, 3)
    assert troubles(report) == {("slow_leader_disk", leader.name)}
    lines = [line for line in leader.process.log().splitlines() if "slow request" in line]
    assert 0 < len(lines) < report["commits"] / 2
    assert any("put under /work/ from 127.0.0.1" in it and "this disk took" in it for it in lines)


def test_slow_follower_disk(lab: Lab) -> None:
    leader, slow, other = lab.cluster()
    slow_down_disk(lab, slow, 400_000)
    with observed(lab, leader) as report:
        work(leader, 3)
    assert {it for it in troubles(report) if it[0] != "impossible_goal"} == {
        ("slow_follower_disk", slow.name)
    }
    other.process.kill()
    until(lambda: leader.client.put(b"a") and f"follower {slow.name} took" in leader.process.log())


def test_distant_member(lab: Lab) -> None:
    network = Network(lab)
    leader, distant, _ = found(network.members)
    network.distances[distant] = 0.05
    work(leader, 6)
    with observed(lab, leader) as report:
        work(leader, 1)
    assert troubles(report) == {("distant_member", distant.name)}


def test_paused_follower(lab: Lab) -> None:
    leader, paused, _ = lab.cluster()
    with observed(lab, leader) as report:
        paused.process.signal(signal.SIGSTOP)
        # A longer pause would also put the failover goal out of reach.
        time.sleep(0.85)
        paused.process.signal(signal.SIGCONT)
        work(paused, 0.2)
    assert troubles(report) == {("paused_process", paused.name)}


def fill(member: Member) -> None:
    for part in range(100):
        member.client.call("Txn", success=[put(b"/big/%d.%d" % (part, n)) for n in range(120)])


@pytest.mark.parametrize("method", ["Range", "DeleteRange"])
def test_huge_request(lab: Lab, method: str) -> None:
    leader, follower, _ = lab.cluster()
    fill(leader)
    with observed(lab, leader) as report:
        follower.client.call(method, key=b"/big/", range_end=b"/big0")
    assert troubles(report) == {
        ("huge_range" if method == "Range" else "huge_write", follower.name)
    }
    assert "12,000 keys under /big/ from 127.0.0.1" in report["troubles"][0]["words"]


def test_flooding_client(lab: Lab) -> None:
    leader, *_ = lab.cluster()
    connection, streams = http2.Connection(lab, leader.address), range(1, 6_000, 2)
    with observed(lab, leader) as report:
        for stream in streams:
            body = b"\x0a\x0b/flood/%04d" % stream
            connection.send(http2.call(stream, "KV/Put"), http2.message(stream, body, flags=1))
        answers = (kind for kind, *_ in connection.frames() if kind == http2.DATA)
        assert len(list(zip(streams, answers, strict=False))) == len(streams)
    assert ("flooding_client", "127.0.0.1") in troubles(report)
    assert report["prefixes"][0]["name"] == "/flood/"


def test_impossible_goal(lab: Lab) -> None:
    network = Network(lab)
    network.delay = 0.05
    leader, *_ = found(network.members, "--failover-goal=500ms")
    leader.process.wait_for("the goal of 500 ms cannot be met")
    with observed(lab, leader) as report:
        work(leader, 0.5)
    # Once the distance has lasted for 3 s, that is the cause, and the goal is its effect.
    (trouble,) = (it for it in report["troubles"] if "failover" in it["words"])
    assert trouble["name"] in ("impossible_goal", "distant_member")
    assert "500 ms" in trouble["words"] and leader.name in trouble["culprit"]


@contextlib.contextmanager
def replaced(members: list[Member], cause: str, logged: str) -> Iterator[None]:
    """The block ends the term of the first member. The second logs it, and knows the cause."""
    old, witness, _ = members
    yield
    witness.process.wait_for(f"because {old.name} {logged}")
    until(
        lambda: (
            [(it["cause"], it["from"]) for it in postmortem(witness)["changes"]][:1]
            == [(cause, old.name)]
        )
    )


def test_crashed_leader(lab: Lab) -> None:
    with replaced(members := lab.cluster(), "crash", "crashed"):
        members[0].process.kill()
    assert f"{members[0].name} is missing" in postmortem(members[1])["problems"][0]


def test_missing_members_and_a_lost_majority_are_named(lab: Lab) -> None:
    survivor, *others = lab.cluster()
    with observed(lab, survivor) as report:
        others[0].process.kill()
    assert troubles(report) == {("missing_member", others[0].name)}
    others[1].process.kill()
    until(lambda: survivor.metric("etcd_server_has_leader") == 0)
    text = run(LACONIC, "budget", f"--endpoints={survivor.url}", "--for=100ms", "--full", status=2)
    assert "The majority is lost: 2 of 3" in text and text.count("does not answer: it is") == 2


def test_transfer(lab: Lab) -> None:
    with replaced(members := lab.cluster(), "transfer", "transferred"):
        move_leader(members, members[2])


def test_paused_leader_is_unexplained_until_it_returns(lab: Lab) -> None:
    with replaced(members := lab.cluster(), "pause", "fell silent"):
        members[0].process.signal(signal.SIGSTOP)
        members[1].client.put(b"a")
        change = postmortem(members[1])["changes"][0]
        assert (change["cause"], "clients waited up to" in change["words"]) == ("unknown", True)
        members[0].process.signal(signal.SIGCONT)


def test_partitioned_leader(lab: Lab) -> None:
    network = Network(lab)
    old, *others = members = found(network.members)
    with replaced(members, "partition", "fell silent"):
        network.cut = {pair for other in others for pair in ((old, other), (other, old))}
        leader_first(others)
        network.cut = set()


def test_stalled_leader_disk(lab: Lab) -> None:
    old, witness, _ = members = lab.cluster()
    with replaced(members, "stalled_disk", "transferred"):
        slow_down_disk(lab, old, 3_000_000)
        witness.client.put(b"a")
    assert "its disk had stalled" in old.process.log()
