"""The values of panels and alerts in a real Prometheus, beside the records and the budget."""

import json
import math
import os
import re
import signal
import time
from collections import Counter
from collections.abc import Callable, Iterable

import pytest

from budget import observed, spent, trace_syncs
from members import Lab, Member, found, leader_first, page, run, until
from prometheus import DASHBOARDS, DOCTOR_ALERTS, Prometheus, panel_queries
from records import Record, cause, id_of, records_of
from rpc import fails

Shown = dict[str, float]
WINDOW = 60
"""The seconds over which the recording rules take rates."""


def rates(
    records: Iterable[Record], fact: str, key: Callable[[Record], str], weight: str = ""
) -> Shown:
    sums: Counter[str] = Counter()
    for record in records:
        if record["fact"] == fact:
            sums[key(record)] += record[weight] if weight else 1
    return {name: total / WINDOW for name, total in sums.items()}


def form(record: Record) -> str:
    word = record["why"].split("{")[0]
    return str(word) if word in ("relay", "ack", "reject") else "own"


def subject(labels: dict[str, str]) -> str:
    return next((labels[it] for it in ("term", "peer_name", "limit", "member") if it in labels), "")


def bucket(seconds: float) -> tuple[float, float]:
    """The bounds of the histograms' bucket that has this duration."""
    bounds = [0.0] + [digit * 10.0**power for power in range(-5, 2) for digit in (1, 2, 5)][2:]
    return max(it for it in bounds if it < seconds), min(it for it in bounds if it >= seconds)


@pytest.mark.extended
@pytest.mark.long
def test_every_panel_shows_what_the_records_and_the_budget_say(lab: Lab) -> None:
    limits = "messages_per_commit = 2.0", "messages_per_read = 8.0"
    (lab.directory / "tight.toml").write_text("\n".join(["[budget]", *limits]))
    born = time.time()
    members = lab.cluster("--out=run", "--profile=tight.toml")
    leader, ids = members[0], {member: id_of(member) for member in members}
    prometheus = Prometheus(lab, members)
    waits: list[tuple[Member, str, float]] = []
    # One window holds all requests, and begins and ends while the cluster is idle.
    time.sleep(2)
    # Replays would delay the reading of the records, which would then have later heartbeats too.
    with observed(lab, leader, "--seeds=0") as report:
        skipped, began = {member: len(records_of(member)) for member in members}, time.time()
        time.sleep(3)
        for number in range(300):
            member, sent_at = members[number % 3], time.monotonic()
            member.client.put(b"a", bytes(100))
            put_at = time.monotonic()
            member.client.get(b"a")
            waits.append((member, "put", put_at - sent_at))
            waits.append((member, "get", time.monotonic() - put_at))
            if time.time() > began + WINDOW - 15:
                break
        time.sleep(max(0, began + WINDOW - time.time()))
        at = time.time()
    whole = {member: records_of(member) for member in members}
    own = {member: whole[member][skipped[member] :] for member in members}
    every = [record for member in members for record in own[member]]
    named = {int(ids[member], 16): member.name for member in members}
    checked, wrong = set(), []

    def shown(board: str, title: str) -> Shown:
        checked.add((board, title))
        replica = ids[leader] if board == "replica" else ".*"
        return prometheus.panel(board, title, replica, at, WINDOW)

    def check(board: str, title: str, expected: Shown, slack: float = 0.1) -> None:
        """Rates are extrapolated, and a few heartbeats fall at the edges of the window."""
        found = shown(board, title)
        for name in found | expected:
            value, wanted = found.get(name), expected.get(name, 0)
            if value != pytest.approx(wanted, rel=0.04, abs=slack):
                wrong.append(f"{title}, {name}: {value}, not {wanted}")

    def within(board: str, title: str, ranges: dict[str, tuple[float, float]]) -> None:
        found = shown(board, title)
        for name, (low, high) in ranges.items():
            if not low * 0.999 <= found.get(name, math.nan) <= high * 1.001:
                wrong.append(f"{title}, {name}: {found.get(name)}, not {low} to {high}")

    def each(value: Callable[[Member], float]) -> Shown:
        return {member.name: value(member) for member in members}

    def rate(records: list[Record], fact: str, weight: str = "") -> float:
        return rates(records, fact, lambda _: "", weight).get("", 0)

    def quantiles(micros: list[int], **shares: float) -> dict[str, tuple[float, float]]:
        """Prometheus extrapolates each bucket by itself, which can move a quantile a little."""
        seconds = sorted(max(it, 1) / 1e6 for it in micros)

        def around(share: float) -> tuple[float, float]:
            return bucket(seconds[min(int(share * len(seconds)), len(seconds) - 1)])

        return {name: (around(it - 0.03)[0], around(it + 0.03)[1]) for name, it in shares.items()}

    def took(records: list[Record], *operations: str) -> list[int]:
        asked = {it["request"]: it for it in records if it["fact"] == "asked"}
        pairs = [(asked[it["request"]], it) for it in records if it["fact"] == "answered"]
        return [end["at_us"] - it["at_us"] for it, end in pairs if it["operation"] in operations]

    def latency(
        of: list[Member], kinds: list[str], **shares: float
    ) -> dict[str, tuple[float, float]]:
        """A call takes longer than its records show, and less time than its client waits."""
        low = quantiles(took([it for one in of for it in own[one]], *kinds), **shares)
        waited = [int(wait * 1e6) for one, kind, wait in waits if one in of and kind in kinds]
        return {name: (low[name][0], it[1]) for name, it in quantiles(waited, **shares).items()}

    # The budget.
    board, commits, reads = "message-budget", report["commits"], report["reads"]
    least = {row["name"]: row["minimum"] for row in report["costs"] + report["purposes"]}
    purposes: Counter[str] = Counter()
    for row in report["messages"]:
        purposes[row["purpose"]] += row["messages"]
    messages, for_reads = spent(report, "messages"), purposes["confirm"] + purposes["ask"]
    check(board, "Messages", {"messages": messages})
    check(board, "Commits", {"commits": commits})
    per_commit = {"sent": messages / commits}
    least_per_commit = {"minimum": least["messages"] / commits}
    check(board, "Messages per commit", per_commit)
    check(board, "Minimum per commit", least_per_commit)
    check(board, "Messages per commit, one-minute window", per_commit | least_per_commit)
    check(board, "Above the minimum", {"above": messages / least["messages"] - 1}, 0.02)
    check(board, "Messages per read, one-minute window", {"sent": for_reads / reads})
    syncs = {"syncs": spent(report, "syncs") / commits, "minimum": least["syncs"] / commits}
    check(board, "Syncs per commit", syncs)
    parts = {
        "quorum": "reaching a quorum",
        "follower": "requests at followers",
        "notice": "commit notices",
        "idle": "heartbeats",
    }
    check(board, "Parts of the minimum", {part: least[it] / WINDOW for part, it in parts.items()})
    sizes = {"sent": rate(every, "sent", "bytes"), "sent, minimum": least["bytes sent"] / WINDOW}
    sizes["stored"] = spent(report, "bytes written") / WINDOW
    check(board, "Bytes per second", sizes | {"stored, minimum": least["bytes written"] / WINDOW})
    causes, sent = rates(every, "sent", cause), rate(every, "sent")
    again = causes.get("resend", 0) + causes.get("retry", 0)
    waste = {"waste": (again + causes.get("catch_up", 0)) / sent, "resends": again / sent}
    check(board, "Waste, one-minute window", waste, 0.01)
    for_writes = sum(purposes[name] for name in ("write", "forward", "notice", "catch_up"))
    used = {"messages_per_commit": for_writes / commits, "messages_per_read": for_reads / reads}
    shares = {name: used[name] / limit for name, limit in zip(used, (2, 8), strict=True)}
    check(board, "Share of budget used", shares, 0.01)
    check(board, "Messages per second by cause", causes)
    check(board, "Share by cause", {name: it / sent for name, it in causes.items()}, 0.01)
    kinds = rates(every, "sent", lambda it: f"{it.get('type', it['kind'])} {form(it)}")
    assert {"forward relay", "read_request relay", "read_answer own"} < set(kinds)
    check(board, "Messages per second by type", kinds)
    check(board, "Bytes per second by cause", rates(every, "sent", cause, "bytes"), 5)
    check(board, "Sent and received", {"sent": sent, "received": rate(every, "received")})
    check(
        board, "Entries per batch, mean", {"entries": commits / WINDOW / rate(every, "batch_sent")}
    )
    check(board, "Batches per second", {"batches": rate(every, "batch_sent")})
    status = json.loads(page(leader.metrics, "/status")[1])
    tuning = status["tuning"]
    timeout = tuning["election_timeout_min_us"] / 1e6
    within(board, "Timers", {"election timeout": (timeout * 0.8, timeout * 1.25)})
    check(board, "Batch wait", {"wait": tuning["linger_us"] / 1e6}, 0.001)
    within(board, "Choices", {f"reads: {tuning['reads']}": (1, 1)})
    costs = shown(board, "Time spent recording")
    for member in members:
        # No record holds this time. It is a part of the CPU time.
        assert 1e-8 < costs[member.name] < member.metric("process_cpu_seconds_total") / WINDOW

    # The cluster.
    board, term, index = "cluster", status["term"], status["commit"]
    check(board, "Leaders", {"leaders": 1})
    # The panels map these numbers to words: healthy, leader and follower.
    check(board, "Health", {"health": 6}, 0)
    check(board, "Members", each(lambda it: 3 if it is leader else 2), 0)
    check(board, "Members that follow the leader", {"follow": 3, "quorum": 2})
    check(board, "Who leads", each(lambda it: int(it is leader)))
    check(board, "Term by member", each(lambda _: term))
    check(board, "Commits/s", {"commits": commits / WINDOW})
    check(board, "Requests answered", {"put ok": commits / WINDOW, "get ok": reads / WINDOW})
    for title in "Requests failed", "Failed, 1 min":
        check(board, title, {"failed": 0}, 0)
    check(board, "Elections", {"won": 0}, 0)
    check(board, "Leaderships lost", {"no_quorum": 0}, 0)
    check(board, "Lag by follower", each(lambda _: 0), 0)
    for title in "Leader changes", "Without a leader", "Truncated entries":
        check(board, title, each(lambda _: 0), 0)
    check(board, "Requests waiting for a leader", each(lambda _: 0), 0)
    check(board, "Lease remaining", each(lambda _: 0), 0)
    assert shown(board, "Commit index") == each(lambda _: index)
    for title in "p99, 1 min", "Latency, 99th percentile":
        within(board, title, latency(members, ["put", "get"], p99=0.99))
    for kind in "put", "get":
        within(board, f"Latency of {kind}s", latency(members, [kind], p50=0.5, p90=0.9, p99=0.99))
    steps = [
        [it["at_us"] for it in own[leader] if it["fact"] == fact]
        for fact in ("taken", "batch_sent", "committed")
    ]
    batched = [end - start for start, end in zip(steps[0], steps[1], strict=True)]
    agreed = [end - start for start, end in zip(steps[1], steps[2], strict=True)]
    for title, share in ("median", 0.5), ("99th percentile", 0.99):
        stages = quantiles(batched, batched=share) | quantiles(agreed, quorum=share)
        within(board, f"Commit latency by stage, {title}", stages)
    check(board, "Syncs per second", each(lambda it: rate(own[it], "stored")))
    check(board, "Bytes stored per second", each(lambda it: rate(own[it], "stored", "bytes")))
    per_sync = each(lambda it: rate(own[it], "stored", "entries") / rate(own[it], "stored"))
    check(board, "Entries per sync, mean", per_sync)
    times = [it["took_us"] for it in own[leader] if it["fact"] == "stored"]
    within(board, "Sync time, 99th percentile", quantiles(times, **{leader.name: 0.99}))
    disk = os.statvfs(lab.directory)
    check(board, "Free disk space", each(lambda _: disk.f_bavail / disk.f_blocks), 0.05)
    for title in "Damaged files in a week", "Lost values":
        check(board, title, each(lambda _: 0), 0)

    # The leader.
    board, records = "replica", own[leader]
    check(board, "State", {"state": 3}, 0)
    check(board, "Role", {"role": 2}, 0)
    check(board, "Term", {"term": term})
    check(board, "Version", {status["version"]: 1})
    check(board, "Indexes", dict.fromkeys(("last", "committed", "applied"), index))
    check(board, "Sent by peer", rates(records, "sent", lambda it: named[it["to"]]))
    check(board, "Received by peer", rates(records, "received", lambda it: named[it["from"]]))
    check(board, "Sent by cause", rates(records, "sent", cause))
    by_peer = rates(records, "sent", lambda it: named[it["to"]], "bytes")
    check(board, "Bytes per second by peer", by_peer)
    results = rates(records, "received", lambda it: it["disposition"])
    check(board, "Results of received messages", results)
    check(board, "Datagrams dropped", rates(records, "garbage", lambda it: it["reason"]), 0)
    late = rates(records, "resend_timeout", lambda it: named[it["member"]])
    check(board, "Resend timeouts", late, 0.02)
    check(board, "Requests answered", rates(records, "asked", lambda it: f"{it['operation']} ok"))
    ranges = latency([leader], ["put", "get"], p50=0.5, p99=0.99)
    within(board, "Time from arrival to answer", ranges)
    peers = {named[int(it["id"], 16)]: it for it in status["followers"]}
    check(board, "Lag", dict.fromkeys(peers, 0), 0)
    losses = {id: it["loss_ppm"] / 1e6 for id, it in peers.items()}
    check(board, "Late or lost answers", losses, 0.05)
    check(board, "Round trip", {id: it["round_trip_us"] / 1e6 for id, it in peers.items()}, 0.05)
    check(board, "Uptime", {"uptime": at - born}, 5)
    memory, files = leader.process.memory(), leader.process.open_files()
    within(board, "Memory", {"memory": (memory / 2, memory * 2)})
    check(board, "Open descriptors", {"open": files}, 5)
    cpu = leader.metric("process_cpu_seconds_total") / WINDOW
    within(board, "Processor", {"processors": (cpu / 3, cpu * 1.04)})

    def near(value: float, slack: float = 0.01) -> tuple[float, float]:
        return value * 0.96 - slack, value * 1.04 + slack

    def sync_time(member: Member) -> tuple[float, float]:
        times = [it["took_us"] for it in own[member] if it["fact"] == "stored"]
        return quantiles(times, p99=0.99)["p99"]

    # The alerts: the range of each series, by the label that tells them apart.
    alerts: dict[str, dict[str, tuple[float, float]]] = {
        "NoLeader": {"": (1, 1)},
        "TwoLeaders": {str(term): (1, 1)},
        "MemberDown": {"": (0, 0)},
        "QuorumAtRisk": {"": (3, 3)},
        "LeaderFlapping": {"": (0, 0)},
        "ClientLatency": {"": latency(members, ["put", "get"], p99=0.99)["p99"]},
        "RequestsFailing": {"": (0, 0)},
        "Lag": {member.name: (0, 0) for member in members},
        "Waste": {"": near(waste["waste"])},
        "RetryShare": {"": near(waste["resends"])},
        "BudgetBurn": {name: near(share) for name, share in shares.items()},
        "TelemetryCost": {"": (max(costs.values()),) * 2},
        "SlowDisk": {member.name: sync_time(member) for member in members},
        "DiskNearlyFull": {it.name: near(disk.f_bavail / disk.f_blocks, 0.05) for it in members},
        "RepeatedDamage": {member.name: (0, 0) for member in members},
        "LostValues": {member.name: (0, 0) for member in members},
        "QuotaNearlyFull": {"": (1e-6, 0.001)},
        "Alarm": {"": (0, 0)},
    }
    for alert, expected in alerts.items():
        series = prometheus.measured(f"Laconic{alert}", at)
        values = {subject(labels): value for labels, value in series}
        for name in values | expected:
            low, high = expected.get(name, (math.nan, math.nan))
            if not low * 0.999 <= values.get(name, math.nan) <= high * 1.001:
                wrong.append(f"{alert}, {name}: {values.get(name)}, not {low} to {high}")

    assert not wrong, "\n".join(wrong)
    rules = (DASHBOARDS / "laconic.alerts.yml").read_text()
    assert set(alerts) | DOCTOR_ALERTS == set(re.findall(r"alert: Laconic(\w+)", rules))
    # `test_numbers` checks the store's dashboard.
    assert checked == {panel for panel in panel_queries() if panel[0] != "store"}
    # A busy machine may be slow or full. Nothing else is wrong but the budget.
    of_machine = {"LaconicSlowDisk", "LaconicClientLatency", "LaconicDiskNearlyFull"}
    query = f"count by (alertname) (count_over_time(ALERTS{{alertstate='firing'}}[{WINDOW}s]))"
    fired = {labels["alertname"] for labels, _ in prometheus.series(query, time=at)}
    assert fired - of_machine == {"LaconicBudgetBurn"}


@pytest.mark.extended
@pytest.mark.long
def test_alerts_count_missing_members_and_entries_and_end_with_their_remedies(lab: Lab) -> None:
    first, second, dead = members = lab.cluster("--out=run")
    prometheus = Prometheus(lab, members)

    def write(count: int) -> None:
        put = second.client.method("Put")
        for _ in range(count // 10):
            for answer in [put.future({"key": b"a"}) for _ in range(10)]:
                answer.result()

    def lag() -> float:
        return prometheus.panel("cluster", "Lag by follower", ".*", time.time(), 4)[dead.name]

    def value(alert: str) -> float:
        return float(until(lambda: prometheus.firing().get(alert))["value"])

    write(1_500)
    until(lambda: dead.metric("laconic_last_index") == first.metric("laconic_last_index"))
    held = dead.metric("laconic_last_index")
    dead.process.kill()
    # The next leader has never had an answer from the dead member.
    first.etcdctl("move-leader", f"{second.id():x}")
    assert leader_first([first, second])[0] is second
    assert (value("LaconicMemberDown"), value("LaconicQuorumAtRisk")) == (1, 2)
    write(10)
    until(lambda: lag() == second.metric("laconic_last_index") - held)
    assert "LaconicLag" not in prometheus.firing()
    followers = json.loads(page(second.metrics, "/status")[1])["followers"]
    assert {it["name"]: it["lag"] for it in followers} == {first.name: 0, dead.name: lag()}
    write(1_100)
    until(lambda: value("LaconicLag") == second.metric("laconic_last_index") - held)
    assert f"follower {dead.name} " in prometheus.firing()["LaconicLag"]["annotations"]["summary"]

    first.process.kill()
    assert value("LaconicNoLeader") == 0
    for member in first, dead:
        member.start()
    ended = {"LaconicNoLeader", "LaconicMemberDown", "LaconicQuorumAtRisk", "LaconicLag"}
    until(lambda: not ended & set(prometheus.firing()))
    until(lambda: lag() == 0)


# A pause between a record and its exemplar would move them apart.
@pytest.mark.usefixtures("undisturbed")
def test_slow_disk_alerts_name_the_member_and_exemplars_name_its_requests(lab: Lab) -> None:
    member = lab.single("--out=run")
    prometheus = Prometheus(lab, [member])
    slow, _ = trace_syncs(lab, member, "-e", "inject=fdatasync:delay_exit=600000")
    alerts = {"LaconicSlowDisk", "LaconicClientLatency"}
    until(lambda: member.client.put(b"a") and alerts <= set(prometheus.firing()))
    firing, records = prometheus.firing(), records_of(member)
    slow.signal(signal.SIGINT)
    assert f"replica {member.name} takes" in firing["LaconicSlowDisk"]["annotations"]["summary"]
    longest = max(it["took_us"] for it in records if it["fact"] == "stored") / 1e6
    assert 0.5 < float(firing["LaconicSlowDisk"]["value"]) <= bucket(longest)[1]

    query = "laconic_client_request_duration_seconds_bucket{operation='put'}"
    exemplar = prometheus.get("query_exemplars", query=query)[0]["exemplars"][0]
    times = {
        it["fact"]: it["at_us"] for it in records if it.get("request") == exemplar["labels"]["mid"]
    }
    assert float(exemplar["value"]) == pytest.approx((times["answered"] - times["asked"]) / 1e6)
    # etcd's histograms have the time at which the request or the sync ended.
    for histogram, fact in (
        ("grpc_server_handling", "answered"),
        ("etcd_disk_wal_fsync_duration", "stored"),
    ):
        series = prometheus.get("query_exemplars", query=f"{histogram}_seconds_bucket")
        exemplar = next(it for one in series for it in one["exemplars"] if float(it["value"]) > 0.6)
        ends = [it["at_us"] for it in records if it["fact"] == fact]
        assert min(abs(end - int(exemplar["labels"]["at_us"])) for end in ends) < 300_000
    # etcd's series have come through OpenMetrics too.
    assert prometheus.values("grpc_server_started_total{grpc_method='Put'} > bool 0") == [1]


def test_alerts_on_flapping_failures_and_a_full_disk_have_the_right_values(lab: Lab) -> None:
    members = [Member(lab) for _ in range(3)]
    (small := members[0].directory).mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=400m", "tmpfs", small)
    lab.cleanup.callback(run, "umount", "--lazy", small)
    prometheus = Prometheus(lab, found(members))

    def value(alert: str) -> float:
        return float(until(lambda: prometheus.firing().get(alert))["value"])

    assert members[0].metric("laconic_budget_allowed", "messages_per_commit") == 12
    run("fallocate", "--length=370M", small / "other")
    disk = os.statvfs(small)
    free = pytest.approx(disk.f_bavail / disk.f_blocks, abs=0.01)
    # The other members are on the machine's disk, which may be nearly full too.
    alert = until(lambda: prometheus.firing(members[0]).get("LaconicDiskNearlyFull"))
    assert float(alert["value"]) == free
    (small / "other").unlink()
    until(lambda: "LaconicDiskNearlyFull" not in prometheus.firing(members[0]))

    for _ in range(6):
        leader, successor, _ = leader_first(members)
        leader.client.call("MoveLeader", targetID=successor.id())
    # Prometheus extrapolates an increase to the ends of its window.
    until(lambda: 5.5 <= value("LaconicLeaderFlapping") <= 8)

    survivor, *others = leader_first(members)
    for _ in range(3):
        survivor.client.put(b"a")
    for member in others:
        member.process.kill()
    with fails("UNAVAILABLE", "timed out"):
        survivor.client.put(b"a")
    assert 0.1 < value("LaconicRequestsFailing") <= 1


@pytest.mark.parametrize("method", ["Put", "Range"])
def test_requests_at_a_follower_do_not_count_as_idle_messages(lab: Lab, method: str) -> None:
    leader, follower, _ = lab.cluster()
    for _ in range(200):
        follower.client.call(method, key=b"a")
        time.sleep(0.015)
    assert leader.metric("laconic_budget_spent", "idle_messages_per_second") < 20
