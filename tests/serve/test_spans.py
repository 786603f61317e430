"""Spans: in a collector, in a Chrome trace, and in the budget."""

import json
import os
import signal
from collections import Counter

import grpc
import pytest

from api_server import MAPS, Api, start_api_server
from budget import observed, trace_syncs
from certificates import Authority
from collector import Collector, Span
from members import (
    LACONIC,
    PORTS,
    Lab,
    Member,
    assert_same_keys,
    initial_cluster,
    leader_first,
    page,
    run,
    stop,
    until,
)
from rpc import fails
from test_damage import assert_filled, fill, overwrite_value

CALLER = "00f067aa0ba902b7"
PUT = "etcdserverpb.KV/Put"
INSTANCE = "service.instance.id"
SLOW_SYNCS = "-e", "inject=fsync,fdatasync:delay_enter=200ms"


def in_trace(number: int, is_sampled: bool = True) -> list[tuple[str, str]]:
    return [("traceparent", f"00-{number:032x}-{CALLER}-0{int(is_sampled)}")]


def put_many(member: Member, count: int) -> None:
    put = member.client.method("Put")
    for _ in range(count // 20):
        for answer in [put.future({"key": b"/a/b", "value": b"secret"}) for _ in range(20)]:
            answer.result()


@pytest.mark.usefixtures("undisturbed")
def test_a_callers_trace_leads_to_the_follower_whose_disk_was_slow(lab: Lab) -> None:
    collector = Collector(lab)
    leader, slow, stopped = lab.cluster(*collector.flags, "--spans=1")
    stop(stopped)
    trace_syncs(lab, slow, *SLOW_SYNCS)
    request = {"key": b"/jobs/name", "value": b"secret"}
    for metadata in [], in_trace(1, False), [("traceparent", "nonsense")], in_trace(2):
        slow.client.method("Put")(request, metadata=metadata)

    (sync,) = until(lambda: collector.named("sync", member=slow.name))
    until(lambda: collector.path_to(sync)[0].parent == CALLER)
    path = collector.path_to(sync)
    assert [(it.name, it.fields[INSTANCE]) for it in path] == [
        (PUT, slow.name),
        ("commit", slow.name),
        ("replicate", leader.name),
        ("sync", slow.name),
    ]
    assert path[0].seconds >= path[2].seconds >= 0.2 and sync.seconds >= 0.2
    assert (path[0].fields["prefix"], path[0].fields["service.name"]) == ("/jobs/", "etcd")
    assert path[2].fields["waited_for"] == slow.name
    stages = [it.name for it in collector.spans if it.parent == path[0].id]
    assert stages == ["queue", "commit", "apply"]
    assert collector.named("receive", kind="forward", cause="replicate", peer=slow.name)
    assert {it.trace for it in collector.spans if it.name != "election"} == {f"{2:032x}"}
    assert "secret" not in repr(collector.spans)


def test_hidden_prefixes_are_in_no_span_and_in_no_metric(lab: Lab) -> None:
    collector = Collector(lab)
    member = lab.single(*collector.flags, "--hide-prefixes", "--metrics-names=5")
    run(LACONIC, "limit", "/private/", "--bytes=1MB", f"--endpoints={member.url}")
    member.client.method("Put")({"key": b"/private/name"}, metadata=in_trace(1))
    too_large = {"key": b"/private/large", "value": bytes(1_200_000)}
    with fails("RESOURCE_EXHAUSTED", "/private/ may hold"):
        member.client.method("Put")(too_large, metadata=in_trace(2))
    until(lambda: len(collector.named(PUT)) == 2)
    assert member.metric("laconic_client_commits_total") >= 1
    assert "private" not in repr(collector.spans) + page(member.metrics, "/metrics")[1]
    assert member.metric("laconic_limit_max_bytes", "limit 1") == 1_000_000


def test_a_batch_is_linked_to_the_requests_that_share_it(lab: Lab) -> None:
    collector = Collector(lab)
    leader = lab.cluster(*collector.flags, "--batch-wait=200ms")[0]
    put = leader.client.method("Put")
    for answer in [put.future({"key": b"a"}, metadata=in_trace(it)) for it in range(1, 31)]:
        answer.result()
    until(lambda: len(collector.named(PUT)) == 30)
    writes, batches = collector.named("replicate"), collector.named("batch")
    assert len(batches) < len(writes) == 30
    for batch in batches:
        indexes = range(batch.fields["first"], batch.fields["last"] + 1)
        shared = [it for it in writes if it.fields["index"] in indexes]
        assert sorted(batch.links) == sorted(it.id for it in shared)
        assert all(it.links == [batch.id] for it in shared)


def test_rare_work_and_a_share_of_the_requests_begin_traces(lab: Lab) -> None:
    collector = Collector(lab)
    rate = "--experimental-distributed-tracing-sampling-rate=250000"
    first, *others = lab.cluster(*collector.flags, rate, "--snapshot-count=50")
    stop(first)
    leader = leader_first(others)[0]
    put_many(leader, 400)
    revision = leader.client.put(b"a")
    leader.client.call("Compact", revision=revision)
    first.restart()
    until(lambda: collector.named("election", leader=leader.name))
    until(lambda: collector.named("compaction", revision=revision))
    until(lambda: collector.named("snapshot"))
    until(lambda: collector.named("send_snapshot", peer=first.name))
    until(lambda: collector.named("receive_snapshot", peer=leader.name))
    assert 70 < len(collector.named(PUT)) < 130
    run("curl", "-sfH", ": ".join(*in_trace(7)), f"{leader.url}/v3/kv/put", "-d", '{"key":"YQ=="}')
    until(lambda: any(it.trace == f"{7:032x}" for it in collector.named(PUT)))


def test_a_repair_has_a_span(lab: Lab) -> None:
    collector = Collector(lab)
    damaged, *_ = members = lab.cluster(*collector.flags)
    fill(damaged, 10)
    assert_same_keys(members)
    damaged.client.call("Defragment")
    stop(damaged, how=signal.SIGTERM)
    damaged.restart()
    overwrite_value(damaged, 5)
    assert_filled(damaged, 10)
    until(lambda: collector.named("repair", task="serve_copies"))


def test_the_variables_and_conventions_of_opentelemetry_hold(lab: Lab) -> None:
    ours = Authority(lab, "ours")
    collector = Collector(
        lab, grpc.ssl_server_credentials([(ours.key.read_bytes(), ours.cert.read_bytes())])
    )
    variables = {
        "OTEL_EXPORTER_OTLP_CERTIFICATE": str(ours.ca),
        "OTEL_EXPORTER_OTLP_HEADERS": "api-key=a%20b, team=x",
        "OTEL_RESOURCE_ATTRIBUTES": "k8s.cluster.name=main",
    }
    member = Member(lab)
    member.start(*collector.flags, initial_cluster([member]), env=os.environ | variables)
    member.wait_until_ready()
    with fails("OUT_OF_RANGE", "future revision"):
        metadata = [*in_trace(1), ("tracestate", "vendor=7")]
        member.client.method("Range")({"key": b"a", "revision": 99}, metadata=metadata)
    (span,) = until(lambda: collector.named("etcdserverpb.KV/Range"))
    assert (collector.headers["api-key"], span.fields["k8s.cluster.name"]) == ("a b", "main")
    assert (span.fields["rpc.method"], span.fields["rpc.response.status_code"]) == (
        span.name,
        "OUT_OF_RANGE",
    )
    assert (span.has_failed, span.vendor_state) == (False, "vendor=7")


@pytest.mark.extended
def test_a_batch_is_sent_again_only_where_otlp_allows_it(lab: Lab) -> None:
    collector = Collector(lab)
    member = lab.single(*collector.flags)
    until(lambda: collector.named("election"))

    def arrived() -> list[int]:
        return [int(it.trace, 16) for it in collector.named("etcdserverpb.Maintenance/Status")]

    codes = grpc.StatusCode
    answers: list[grpc.StatusCode | int] = [codes.INVALID_ARGUMENT, codes.UNAVAILABLE, 1]
    for trace, answer in enumerate(answers, 1):
        collector.answers.append(answer)
        member.client.method("Status")({}, metadata=in_trace(trace))
        until(lambda: not collector.answers)
        if answer == codes.UNAVAILABLE:
            until(arrived)
    until(lambda: member.metric("laconic_spans_exported_total", "rejected") == 2)
    assert arrived() == [2, 3]


@pytest.mark.extended
def test_a_throttling_collector_loses_no_span(lab: Lab) -> None:
    collector = Collector(lab)
    member = lab.single(*collector.flags)
    until(lambda: collector.named("election"))

    def field(number: int, value: bytes) -> bytes:
        return bytes([number << 3 | 2, len(value)]) + value

    one_second = field(1, b"\x08\x01")
    retry_info = field(1, b"type.googleapis.com/google.rpc.RetryInfo") + field(2, one_second)
    collector.details = b"\x08\x08" + field(3, retry_info)
    collector.answers.append(grpc.StatusCode.RESOURCE_EXHAUSTED)
    member.client.method("Status")({}, metadata=in_trace(1))
    until(lambda: collector.named("etcdserverpb.Maintenance/Status"))
    assert member.metric("laconic_spans_exported_total", "fail") > 0
    assert member.metric("laconic_spans_exported_total", "rejected") == 0


def test_a_stalled_or_dead_collector_loses_only_spans(lab: Lab) -> None:
    collector = Collector(lab)
    collector.answering.clear()
    member = lab.single(*collector.flags, "--distributed-tracing-sampling-rate=1000000")
    put_many(member, 3_000)
    collector.answering.set()

    def arrives(trace: int) -> bool:
        member.client.method("Put")({"key": b"a"}, metadata=in_trace(trace))
        return any(it.trace == f"{trace:032x}" for it in collector.spans)

    until(lambda: arrives(1))
    # Each put has at least six spans, and the queue holds 4,096.
    assert 500 < len(collector.named(PUT, prefix="/a/")) < 1_500
    assert member.metric("laconic_spans_exported_total", "dropped") > 0
    collector.server.stop(0).wait()
    put_many(member, 20)
    member.process.wait_for("cannot export spans")
    collector.start()
    until(lambda: arrives(2))
    assert member.metric("laconic_spans_exported_total", "fail") > 0
    collector.answering.clear()
    put_many(member, 20)
    member.process.signal(signal.SIGTERM)
    assert member.process.wait() == 0


def test_a_chrome_trace_stays_valid_and_within_its_size(lab: Lab) -> None:
    members = lab.cluster("--chrome-trace=traces", "--chrome-trace-bytes=400kB", "--spans=1")
    put_many(members[0], 600)
    stop(*reversed(members), how=signal.SIGTERM)
    files = list((lab.directory / "traces").glob(f"{members[0].name}.*"))
    assert len(files) == 2 and 190_000 < sum(it.stat().st_size for it in files) <= 400_000
    events = [event for file in files for event in json.loads(file.read_text())]
    names = {it["name"] for it in events if it["ph"] == "b"}
    assert names >= {"request", "queue", "commit", "apply", "batch", "sync", "send", "receive"}
    assert "secret" not in repr(events)

    refusal = run(LACONIC, "serve", f"--chrome-trace={files[0]}", status=2, cwd=lab.directory)
    assert "--chrome-trace" in refusal and len(refusal.splitlines()) == 1


def test_a_chrome_trace_outlasts_a_full_disk_and_a_refused_start(lab: Lab) -> None:
    (disk := lab.directory / "traces").mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=600k", "traces", disk)
    lab.cleanup.callback(run, "umount", "--lazy", disk)
    (disk / "filler").write_bytes(bytes(580_000))
    member = lab.single(f"--chrome-trace={disk}", "--spans=1")
    put_many(member, 100)
    member.process.wait_for("the Chrome trace loses spans")
    (disk / "filler").unlink()
    run(*member.command, status=4)
    member.client.put(b"/later/a")
    (file,) = disk.iterdir()
    until(lambda: "/later/" in file.read_text())
    stop(member, how=signal.SIGTERM)
    assert "/later/" in {it.get("args", {}).get("prefix") for it in json.loads(file.read_text())}


def test_the_budget_has_the_time_of_each_type_of_message(lab: Lab) -> None:
    members = lab.cluster("--spans=1/10")
    with observed(lab, members[0]) as report:
        for _ in range(200):
            members[1].client.put(b"a")
    counts: Counter[str] = Counter()
    for row in report["messages"]:
        counts[row["kind"]] += row["messages"]
    rows = {row["kind"]: row for row in report["message_times"]}
    assert {kind: row["messages"] for kind, row in rows.items()} == counts
    forward = rows["forward"]
    assert 38 <= forward["spans"] <= 42 + 2 * report["seconds"]
    assert forward["total_us"] == pytest.approx(200 * (forward["send_us"] + forward["receive_us"]))
    cpu_us = 1e6 * sum(member.metric("process_cpu_seconds_total") for member in members)
    assert cpu_us / 500 < sum(row["total_us"] for row in rows.values()) < cpu_us
    assert "Time by type of message" in run(LACONIC, "budget", report["directory"], "--full")


@pytest.mark.extended
@pytest.mark.long
def test_a_trace_of_the_api_server_leads_to_a_followers_sync(lab: Lab) -> None:
    collector, port = Collector(lab), next(PORTS)
    leader, slow, other = members = lab.cluster(*collector.flags)
    config = {
        "apiVersion": "apiserver.config.k8s.io/v1",
        "kind": "TracingConfiguration",
        "endpoint": collector.address,
        "samplingRatePerMillion": 1_000_000,
    }
    (lab.directory / "tracing").write_text(json.dumps(config))
    start_api_server(lab, [it.url for it in members], port, "--tracing-config-file=tracing")
    until(lambda: Api(port).call("GET", "/readyz"))
    trace_syncs(lab, slow, *SLOW_SYNCS)
    trace_syncs(lab, other, "-e", "inject=fsync,fdatasync:delay_enter=900ms")
    assert Api(port).call("POST", MAPS, metadata={"name": "traced"}, data={"a": "hush-hush"})

    def whole_path() -> list[Span]:
        calls = collector.named("etcdserverpb.KV/Txn", prefix="/registry/configmaps/default/")
        syncs = collector.named("sync", member=slow.name)
        paths = [collector.path_to(it) for it in syncs if calls and it.trace == calls[0].trace]
        return next((path for path in paths if not path[0].parent), [])

    path = until(whole_path)
    for span in path:
        print(f"{span.seconds * 1e3:5.0f} ms  {span.fields['service.name']}: {span.name}")
    assert path[0].fields["service.name"] == "apiserver"
    assert (path[-2].fields[INSTANCE], path[-2].fields["waited_for"]) == (leader.name, slow.name)
    assert path[-1].seconds >= 0.2
    assert "hush-hush" not in repr(collector.spans)
