"""Metrics, health pages, the black box and the trace."""

import json
import re
import signal

from members import LACONIC, Lab, Store, leader_first, page, run, until

ETCD_SERIES = """
    etcd_disk_backend_commit_duration_seconds_bucket etcd_disk_wal_fsync_duration_seconds_bucket
    etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes
    etcd_network_client_grpc_received_bytes_total etcd_network_client_grpc_sent_bytes_total
    etcd_network_peer_received_bytes_total etcd_network_peer_sent_bytes_total
    etcd_network_peer_round_trip_time_seconds_bucket etcd_server_has_leader etcd_server_is_leader
    etcd_server_leader_changes_seen_total etcd_server_proposals_applied_total
    etcd_server_proposals_committed_total etcd_server_quota_backend_bytes
    grpc_server_handled_total grpc_server_handling_seconds_bucket grpc_server_started_total
    process_max_fds process_open_fds process_resident_memory_bytes
"""


def test_metrics_have_the_series_of_etcds_dashboards_and_alerts(lab: Lab) -> None:
    leader, follower, _ = lab.cluster()
    for member in leader, follower:
        member.client.put(b"a")
    assert [name for name in ETCD_SERIES.split() if leader.metric(name) <= 0] == []
    for name in "etcd_server_proposals_pending", "etcd_server_proposals_failed_total":
        assert leader.metric(name) == 0
    assert leader.metric("grpc_server_handled_total", "etcdserverpb.KV", "Put", "OK", "unary") == 1
    assert leader.metric("laconic_syncs_total", "entries") >= 2
    assert follower.metric("laconic_messages_sent_total", "forward") >= 1
    lines = page(leader.address, "/metrics")[1].splitlines()
    series = [line.rpartition(" ")[0] for line in lines if line and not line.startswith("#")]
    assert len(series) == len(set(series))


def test_health_follows_the_quorum(lab: Lab, store: Store) -> None:
    member, *others = lab.cluster(store=store)
    until(lambda: json.loads(page(member.address, "/health")[1])["health"] == "true")
    version = json.loads(page(member.address, "/version")[1])["etcdserver"]
    assert version == member.client.call("Status").version
    for other in others:
        other.process.kill()
    until(lambda: member.metric("etcd_server_has_leader") == 0)
    assert page(member.address, "/health")[0] == 503


def test_member_without_a_quorum_is_alive_but_not_ready(lab: Lab) -> None:
    leader, member = lab.cluster(size=2)
    assert page(member.metrics, "/readyz") == (200, "ok\n")
    leader.process.kill()
    until(lambda: member.metric("etcd_server_has_leader") == 0)
    paths = {"/readyz": 503, "/livez": 200, "/health?serializable=true": 200, "/v2/keys": 404}
    assert {path: page(member.metrics, path)[0] for path in paths} == paths


def test_black_box_and_trace_show_a_killed_leader(lab: Lab) -> None:
    leader, *others = lab.cluster("--black-box=boxes", "--out=run")
    others[0].client.put(b"a")
    leader.process.kill()
    leader_first(others)[1].client.put(b"a")
    for member in others:
        member.process.signal(signal.SIGTERM)
        member.process.wait()
    report = json.loads(run(LACONIC, "postmortem", lab.directory / "boxes", "--json"))
    assert f"records is {report['failure']['replica']}" in leader.process.log()
    assert report["next_leader"]
    run(LACONIC, "trace", lab.directory / "run", "-o", trace := lab.directory / "trace.json")
    events = json.loads(trace.read_text())["traceEvents"]
    assert any(event.get("cat") == "message" for event in events)
    names = {event.get("name") for event in events}
    assert {"forward", "read_request", "read_answer", "commit_notice"} <= names
    tracks = {event["args"]["name"] for event in events if event.get("name") == "thread_name"}
    assert f"{leader.name} role · row" in tracks
    for path in lab.directory / "run", *lab.directory.glob("run/records/*.bin"):
        text = run(LACONIC, "records", "--text", path, status=None)
        assert f" {leader.name}" in text and not re.search(r" 000\d\b", text), text


def test_snapshot_is_counted_as_a_snapshot(lab: Lab) -> None:
    leader, _, behind = lab.cluster("--snapshot-count=10")
    behind.process.kill()
    for _ in range(100):
        leader.client.put(b"a")
    assert leader.metric("laconic_messages_sent_total", "snapshot") == 0
    behind.restart()
    assert leader.metric("laconic_messages_sent_total", "snapshot", behind.name) >= 1
    assert behind.metric("laconic_messages_received_total", "snapshot", leader.name) >= 1


def test_postmortem_finds_the_leader_after_a_read_at_a_follower(lab: Lab) -> None:
    leader, *others = lab.cluster("--black-box=boxes")
    until(lambda: len(list(lab.directory.glob("boxes/observations/*.json"))) == 3)
    others[0].client.get(b"a")
    leader.process.kill()
    successor = leader_first(others)[0]
    text = run(LACONIC, "postmortem", lab.directory / "boxes")
    assert text.startswith(f"Replica {leader.name} fell silent first"), text
    assert "It led in term" in text and f"Replica {successor.name} led next" in text, text
    assert f"follows {successor.name} of term" in leader_first(others)[1].process.log()
    report = json.loads(run(LACONIC, "postmortem", lab.directory / "boxes", "--json"))
    assert report["names"][report["failure"]["replica"]] == leader.name


def test_postmortem_finds_no_failure_until_a_follower_is_killed(lab: Lab) -> None:
    leader, follower, _ = lab.cluster("--black-box=boxes")
    until(lambda: len(list(lab.directory.glob("boxes/observations/*.json"))) == 3)
    follower.client.put(b"a")
    text = run(LACONIC, "postmortem", lab.directory / "boxes")
    assert text.startswith("The boxes show no failure") and "no leader" not in text, text
    follower.process.kill()
    words = f"Replica {follower.name} fell silent"
    until(lambda: words in run(LACONIC, "postmortem", lab.directory / "boxes"))
