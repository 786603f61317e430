"""Each alert's trouble on a served cluster, and the remedy of its runbook.

`test_dashboards` does the same for missing members, lag and a full disk.
"""

import re
import signal
import time
from collections import Counter
from collections.abc import Callable

import pytest

from budget import independent_writes, names, observed, postmortem, trace_syncs
from members import Lab, Member, found, leader_first, until
from network import Network
from prometheus import Prometheus
from records import cause, records_of
from rpc import fails

WINDOW = 5
"""The rules take rates over this many seconds here, so that an alert ends soon."""


def reach(
    prometheus: Prometheus,
    alert: str,
    is_met: Callable[[float], bool],
    load: Callable[[], object] = lambda: None,
) -> None:
    """Repeats `load` until the highest value of the alert is as wanted."""

    def is_reached() -> bool:
        load()
        values = [value for _, value in prometheus.measured(alert, time.time()) if value == value]
        return bool(values) and is_met(max(values))

    until(is_reached)


def restart(members: list[Member], *flags: str) -> list[Member]:
    for member in members:
        member.process.signal(signal.SIGTERM)
        member.process.wait()
        member.start(*flags)
        member.wait_until_ready()
    return leader_first(members)


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_remedies_for_a_slow_disk_latency_and_the_budget(lab: Lab) -> None:
    """On a busy machine, the writes would share their batches, and so stay within the budget."""
    (lab.directory / "tight.toml").write_text("[budget]\nmessages_per_commit = 1.6")
    slow, other, third = members = lab.cluster("--profile=tight.toml", "--failover-goal=9s")
    prometheus = Prometheus(lab, members, WINDOW)

    def put() -> None:
        slow.client.put(b"a")

    # One slow disk delays no commit, so a second member gets one. The log names the stage.
    delay = "-e", "inject=fdatasync:delay_enter=600000"
    tracers = [trace_syncs(lab, member, *delay)[0] for member in (third, slow)]
    reach(prometheus, "LaconicClientLatency", lambda it: it > 0.5, put)
    reach(prometheus, "LaconicSlowDisk", lambda it: it > 0.1, put)
    assert re.search(
        f"from 127.0.0.1 took .*; (this disk|follower {third.name})", slow.process.log()
    )
    slow.etcdctl("move-leader", f"{other.id():x}")
    for tracer in tracers:
        tracer.signal(signal.SIGINT)
    reach(prometheus, "LaconicClientLatency", lambda it: it < 0.5, put)
    reach(prometheus, "LaconicSlowDisk", lambda it: it < 0.1, put)

    def write() -> None:
        independent_writes(members[0], 40, 40)

    # The report suggests a setting that ends the alert.
    members = leader_first(members)
    with observed(lab, third, "--verify") as report:
        reach(prometheus, "LaconicBudgetBurn", lambda it: it > 1, write)
        independent_writes(members[0], 120, 40)
    assert report["status"] == 3 and "batching" in names(report["findings"])
    members = restart(members, "--batch-wait=50ms")
    reach(prometheus, "LaconicBudgetBurn", lambda it: it < 1, write)


@pytest.mark.extended
@pytest.mark.long
def test_remedies_for_flapping_and_failures(lab: Lab) -> None:
    # A controller would lengthen its timeout after the first pause.
    members = lab.cluster("--election-timeout=700")
    prometheus = Prometheus(lab, members, WINDOW)

    def pause_leader() -> None:
        leader = leader_first(members)[0]
        leader.process.signal(signal.SIGSTOP)
        time.sleep(1.5)
        leader.process.signal(signal.SIGCONT)

    reach(prometheus, "LaconicLeaderFlapping", lambda it: it > 0, pause_leader)
    until(lambda: "pause" in [it["cause"] for it in postmortem(members[0])["changes"]])

    survivor, *others = leader_first(members)
    for member in others:
        member.process.kill()
    with fails("UNAVAILABLE", ""):
        survivor.client.put(b"a")
    reach(prometheus, "LaconicRequestsFailing", lambda it: it > 0.01)
    for member in members:
        member.command.remove("--election-timeout=700")
    for member in others:
        member.start()
    until(lambda: survivor.client.put(b"a"))
    reach(
        prometheus, "LaconicRequestsFailing", lambda it: it == 0, lambda: survivor.client.put(b"a")
    )

    # A longer goal outlasts the pause.
    members = restart(members, "--failover-goal=12s")
    term = members[0].client.call("Status").raftTerm
    pause_leader()
    reach(prometheus, "LaconicLeaderFlapping", lambda it: it == 0)
    assert members[0].client.call("Status").raftTerm == term


def test_remedy_for_the_cost_of_telemetry(lab: Lab) -> None:
    """strace makes the log slow. The bounds leave room for an unoptimised program."""
    members = lab.cluster("--log-level=debug")
    prometheus = Prometheus(lab, members, WINDOW)
    words = "-f", "-o", "/dev/null", "-e", "trace=write", "-e", "inject=write:delay_enter=1000"
    lab.spawn("strace", "strace", *words, "-p", members[0].process.child.pid).wait_for("attached")

    def write() -> None:
        for _ in range(20):
            members[0].client.put(b"a")

    def seconds_per_message() -> float:
        members[0].client.put(b"a")
        return max(prometheus.values("laconic_telemetry_message_seconds"), default=0)

    reach(prometheus, "LaconicTelemetryCost", lambda it: it > 0.1, write)
    until(lambda: seconds_per_message() > 5e-4)
    for member in members:
        member.command.remove("--log-level=debug")
    members = restart(members)
    until(lambda: 0 < seconds_per_message() < 2e-4)
    reach(prometheus, "LaconicTelemetryCost", lambda it: 0 < it < 0.1, write)


@pytest.mark.extended
@pytest.mark.long
def test_waste_and_retries_equal_the_records_and_end_when_the_network_is_repaired(lab: Lab) -> None:
    network = Network(lab)
    leader, _, behind = members = found(network.members, "--out=run")
    prometheus = Prometheus(lab, members, 30)
    skipped = {member: len(records_of(member)) for member in members}

    def causes() -> Counter[str]:
        records = [it for member in members for it in records_of(member)[skipped[member] :]]
        return Counter(cause(it) for it in records if it["fact"] == "sent")

    # A member that is cut off repeats its requests for votes, and then has to catch up.
    time.sleep(1)
    network.cut = {pair for one in members for pair in ((one, behind), (behind, one))}
    for _ in range(5):
        leader.client.put(b"a", bytes(1_000_000))
    until(lambda: causes()["retry"])
    network.cut = set()
    until(lambda: behind.client.get(b"a"))
    time.sleep(3)
    sent, at = causes(), time.time()
    again = (sent["retry"] + sent["resend"]) / sent.total()
    assert sent["catch_up"], sent
    shares = {"LaconicRetryShare": again, "LaconicWaste": again + sent["catch_up"] / sent.total()}
    for alert, share in shares.items():
        assert prometheus.measured(alert, at)[0][1] == pytest.approx(share, rel=0.25), sent
    for alert in shares:
        reach(prometheus, alert, lambda it: it == 0)
