"""Figures that must stay true while the cluster is in trouble."""

import json
import time

import pytest

from budget import observed
from members import LACONIC, Lab, Member, run, until
from prometheus import DOCTOR_PANELS, Prometheus, panel_queries
from rpc import Watch, fails, put


def answers(member: Member) -> dict[str, float]:
    """The counters of answers. Each answer here has a duration too."""
    found = {}
    for labels in ("get", "ok"), ("get", "fail"), ("put", "ok"), ("put", "fail"):
        count = member.metric("laconic_client_requests_total", *labels)
        assert member.metric("laconic_client_request_duration_seconds_count", *labels) == count
        found[" ".join(labels)] = count
    return found


def test_each_refused_request_counts_under_its_own_operation(lab: Lab) -> None:
    member = lab.single("--quota-backend-bytes=100000")
    client, before = member.client, answers(member)
    with fails("NOT_FOUND", "lease not found"):
        client.put(b"a", lease=7)
    with fails("INVALID_ARGUMENT", "key is not provided"):
        client.put(b"")
    with fails("OUT_OF_RANGE", "future revision"):
        client.call("Txn", success=[{"request_range": {"key": b"a", "revision": 99}}])
    client.call("Range", key=b"a", serializable=True)
    client.put(b"a")
    assert member.metric("laconic_alarm", "NOSPACE") == 0
    for _ in range(5):
        with fails("RESOURCE_EXHAUSTED", "space exceeded"):
            client.call("Txn", success=[put(b"a", bytes(200_000))])
    counted = {name: count - before[name] for name, count in answers(member).items()}
    assert counted == {"get ok": 1, "get fail": 1, "put ok": 1, "put fail": 7}
    assert member.metric("laconic_alarm", "NOSPACE") == 1


@pytest.mark.parametrize("dies", ["before", "meanwhile"])
def test_no_cost_is_below_its_minimum_without_a_member(lab: Lab, dies: str) -> None:
    leader, *followers = lab.cluster()
    if dies == "before":
        followers[0].process.kill()
    with observed(lab, leader) as report:
        for _ in range(60):
            leader.client.put(b"a", bytes(5_000))
        if dies == "meanwhile":
            # The report loses the member that has done most of the followers' work.
            max(followers, key=lambda it: it.metric("laconic_disk_syncs_total")).process.kill()
    for row in report["costs"] + report["purposes"]:
        assert row["spent"] >= row["minimum"], row
    assert all(row["minimum"] > 0 for row in report["costs"])
    assert report["trade_offs"] == [], "messages above a lowered minimum may be needed"


def test_trace_has_the_time_of_day_and_says_where_a_client_is(lab: Lab) -> None:
    began = time.time()
    leader, follower, _ = lab.cluster()
    until(lambda: follower.client.put(b"a"))
    run(LACONIC, "trace", f"--endpoints={leader.url}", "-o", file := lab.directory / "trace.json")
    events = json.loads(file.read_text())["traceEvents"]
    times = [event["ts"] / 1e6 for event in events if "ts" in event]
    assert began - 1 < min(times) < max(times) < time.time() + 1
    facts = [fact for event in events for fact in event.get("args", {}).get("facts", [])]
    clients = {fact["client"] for fact in facts if "client" in fact}
    assert f"a client of {follower.name}" in clients
    assert all(client.startswith("a client of m") for client in clients)


def test_the_stores_dashboard_and_alerts_follow_a_quota_that_fills(lab: Lab) -> None:
    member = lab.single("--quota-backend-bytes=1000000", "--metrics-names=5")
    client, prometheus = member.client, Prometheus(lab, [member], 5)
    watch = Watch(client, key=b"/a/", range_end=b"/a0")
    checked = set()

    def shown(title: str) -> dict[str, float]:
        checked.add(("store", title))
        return prometheus.panel("store", title, ".*", time.time(), 30)

    def write() -> bool:
        watch.through(client.put(b"/a/b", bytes(1_000)))
        client.get(b"/a/b")
        return shown("Commits by prefix").get("/a/", 0) > 0

    until(write)
    until(lambda: shown("Watch events")["events"] > 0 and shown("Watch events by prefix")["/a/"])
    assert {"Put", "Range"} <= set(shown("Calls by method"))
    assert shown("Calls per second")["calls"] > 0
    assert 0 < shown("Latency by method, 99th percentile")["Put"] < 10
    assert shown("Requests by prefix")["/a/"] > shown("Commits by prefix")["/a/"]
    assert shown("Commits by client")["127.0.0.1"] > 0
    assert shown("Watchers") == {"watchers": 1, "streams": 1, "late watchers": 0}

    size = member.metric("etcd_mvcc_db_total_size_in_bytes")
    revision = client.put(b"/a/b", bytes(900_000 - int(size)))
    until(lambda: shown("Keys and history") == {"keys": 1, "revisions": revision})
    assert shown("Keys") == {"keys": 1}
    for title in "Quota used", "Quota used now":
        assert shown(title)["used"] == pytest.approx(0.9, abs=0.01)

    def refuse() -> bool:
        with fails("RESOURCE_EXHAUSTED", "space exceeded"):
            client.put(b"/a/b", bytes(200_000))
        alerts = {"LaconicQuotaNearlyFull", "LaconicAlarm", "LaconicRequestsFailing"}
        return alerts <= set(prometheus.firing())

    until(refuse)
    assert shown("Errors by method and code")["Put ResourceExhausted"] > 0
    assert shown("Alarms") == {"NOSPACE": 1, "CORRUPT": 0}
    assert shown("Failed, 1 min")["failed"] > 0.01
    # A full quota is no limit of a prefix.
    assert shown("Refused by limits") == {"refused": 0}
    # The panel maps this number to "Alarm raised".
    assert shown("Health") == {"health": 3}
    # `test_keeping` checks these.
    titles = [f"{it} and their budget" for it in ("Messages", "Syncs", "Bytes a day")]
    checked |= {("store", it) for it in [*titles, "Batch wait", "Decisions for the budget"]}
    checked |= {("store", it) for it in DOCTOR_PANELS}
    assert checked == {panel for panel in panel_queries() if panel[0] == "store"}

    # The runbook's remedy.
    client.call("DeleteRange", key=b"/a/b")
    member.etcdctl("compact", client.call("Range", key=b"/a/b").header.revision)
    member.etcdctl("alarm", "disarm")
    until(lambda: not {"LaconicQuotaNearlyFull", "LaconicAlarm"} & set(prometheus.firing()))
    client.put(b"/a/b")
