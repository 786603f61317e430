"""`laconic budget` on a real etcd: its history in Prometheus, its configuration and its writers."""

import collections
import contextlib
import json
import os
import signal
import time
from collections.abc import Iterator
from datetime import datetime
from typing import Any, Literal

import pytest

from api_server import MAPS, Api, start_api_server, start_controllers
from disks import frozen_at, mount_disk_on_disk
from members import (
    LACONIC,
    PORTS,
    Lab,
    Member,
    found,
    initial_cluster,
    leader_first,
    move_leader,
    run,
    stop,
    until,
)
from prometheus import Prometheus
from steady import steady_load

Form = Literal["flags", "variables", "file"]
STALL_SECONDS = 2.5


def budget(*words: object) -> Any:
    return json.loads(run(LACONIC, "budget", *words, "--format=json").splitlines()[0])[0]


def logs(members: list[Member]) -> list[object]:
    return [member.process.path for member in members]


@contextlib.contextmanager
def paused(member: Member) -> Iterator[None]:
    member.process.signal(signal.SIGSTOP)
    yield
    member.process.signal(signal.SIGCONT)


def pause_leader(members: list[Member]) -> None:
    with paused(leader_first(members)[0]):
        time.sleep(STALL_SECONDS)


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_each_election_in_prometheus_gets_its_cause(lab: Lab) -> None:
    members = [Member(lab, "etcd") for _ in range(3)]
    below = {member: mount_disk_on_disk(member) for member in members}
    found(members)
    prometheus = Prometheus(lab, members, job="etcd")

    def stall_leader(members: list[Member]) -> None:
        with frozen_at(below[leader_first(members)[0]]):
            time.sleep(STALL_SECONDS)

    def roll(members: list[Member]) -> None:
        # With the leader last, the rollout has one election.
        for member in reversed(leader_first(members)):
            stop(member, how=signal.SIGTERM)
            member.start()
            member.wait_until_ready()
            time.sleep(3)

    def transfer(members: list[Member]) -> None:
        move_leader(members, leader_first(members)[1])

    with steady_load(members, puts=10):
        time.sleep(6)
        stall_leader(members)

    # Under load the pause could fall into a sync, which etcd's metrics then count as a stall.
    time.sleep(6)
    pause_leader(members)

    with steady_load(members, puts=10):
        for step in (transfer, stall_leader, roll):
            time.sleep(6)
            step(members)
        time.sleep(6)

    def causes(timers: Any) -> list[str]:
        return [election["cause"] for election in timers["measured"]["history"]]

    url = f"--prometheus=http://reader:secret@{prometheus.address}"
    scraped = budget(url, '--selector=job="etcd"')["timers"]
    assert causes(scraped) == ["disk_stall", "unknown", "transfer", "disk_stall", "rollout"]
    assert scraped["present"]["elections"] == 3
    logged = budget(url, *logs(members))["timers"]
    assert causes(logged) == ["disk_stall", "pause", "transfer", "disk_stall", "rollout"]
    assert (logged["verdict"], logged["advised"]["elections"] < 1) == ("lengthen", True)

    answer = run(LACONIC, "doctor", url, status=None)
    assert "while it waited for its disk" in " ".join(answer.split()) and "secret" not in answer
    refusal = run(LACONIC, "budget", url, '--selector=job="a\\"} or {b=\\"c"', status=2)
    assert "it has no series" in refusal and "secret" not in refusal


def start_with(member: Member, form: Form, settings: list[str]) -> None:
    """Starts `member` with timers that are written in this `form`."""
    command, options = list(member.command), dict(os.environ)
    if form == "flags":
        command += settings
    elif form == "variables":
        options |= dict(setting.split("=") for setting in settings)
    else:
        entries = [flag.removeprefix("--").replace("=", ": ", 1) for flag in command[1:]]
        file = member.lab.directory / f"{member.name}.yaml"
        file.write_text("\n".join(entries + settings))
        command[1:] = [f"--config-file={file}"]
    member.process = member.lab.spawn(member.name, *command, env=options)


@pytest.mark.extended
@pytest.mark.parametrize(
    ("form", "settings"),
    [
        ("flags", ["--heartbeat-interval=90", "--election-timeout=900"]),
        ("variables", ["ETCD_HEARTBEAT_INTERVAL=90", "ETCD_ELECTION_TIMEOUT=900"]),
        ("file", ["heartbeat-interval: 90", "election-timeout: 900"]),
    ],
)
@pytest.mark.usefixtures("undisturbed")
def test_etcd_starts_with_the_advised_timers(lab: Lab, form: Form, settings: list[str]) -> None:
    members = [Member(lab, "etcd") for _ in range(3)]
    for member in members:
        member.command.append(initial_cluster(members))
        start_with(member, form, settings)
    with steady_load(members, puts=10):
        for _ in range(2):
            pause_leader(members)
            time.sleep(3)

    advice = budget(f"--endpoints={members[0].url}", "--for=2s", *logs(members))["timers"]
    assert (advice["verdict"], advice["present"]["election_timeout_us"]) == ("lengthen", 900_000)
    for member in members:
        stop(member, how=signal.SIGTERM)
        start_with(member, form, advice["settings"])
        member.wait_until_ready()

    heartbeat, timeout = (
        advice["advised"][key] / 1e6 for key in ("heartbeat_interval_us", "election_timeout_us")
    )
    for member in members:
        lines = [line for line in member.process.log().splitlines() if "starting an etcd" in line]
        start = json.loads(lines[-1])
        assert start["election-timeout"] == f"{timeout:g}s"
        assert start["heartbeat-interval"] == f"{heartbeat * 1_000:g}ms"
    after = budget(*logs(members))["timers"]
    assert (after["verdict"], after["present"]["election_timeout_us"] / 1e6) == ("keep", timeout)


@pytest.mark.extended
def test_watched_writes_are_saved_without_values_and_can_be_compared(lab: Lab) -> None:
    members = lab.cluster(store="etcd")
    endpoints, saved = f"--endpoints={members[0].url}", lab.directory / "saved"
    with steady_load(members, puts=50):
        traffic = budget(endpoints, "--for=2s", "--watch-writes", "--out", saved)["traffic"]

    assert traffic["resources"][0]["name"] == "/nodes/"
    assert traffic["resources"][0]["commits"] == pytest.approx(traffic["entries"], rel=0.2)
    assert budget(saved)["traffic"] == traffic
    assert "/nodes/" in run(LACONIC, "budget", "diff", saved, saved, "--format=json")


def audited_writes(lines: list[str], start: float, end: float) -> collections.Counter[str]:
    """The successful writes in an audit log, by the program that has made them."""
    writes = collections.Counter[str]()
    for event in map(json.loads, lines):
        is_write = event["verb"] in ("create", "update", "patch", "delete")
        at = datetime.fromisoformat(event["stageTimestamp"]).timestamp()
        if is_write and event["responseStatus"]["code"] < 300 and start <= at <= end:
            writes[event["userAgent"].split("/")[0]] += 1
    return writes


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_the_heaviest_writers_are_those_of_the_audit_log(lab: Lab) -> None:
    members = [Member(lab, "etcd") for _ in range(3)]
    for member in members:
        member.command = [word.replace(member.peer_url, secure(member)) for word in member.command]
        member.peer_url = secure(member)
    found(members, "--peer-auto-tls")

    policy = {"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "rules": [{"level": "Metadata"}]}
    (lab.directory / "policy").write_text(json.dumps(policy | {"omitStages": ["RequestReceived"]}))
    audit, port = ("--audit-policy-file=policy", "--audit-log-path=audit"), next(PORTS)
    start_api_server(lab, [member.url for member in members], port, *audit)
    # Kubernetes tracks the managers of an object only if it had a field at its creation.
    until(lambda: Api(port).call("POST", MAPS, metadata={"name": "state"}, data={"step": "0"}))
    start_controllers(lab, port)

    api, deployments = Api(port, "deployer"), "/apis/apps/v1/namespaces/default/deployments"
    containers = [{"name": "c", "image": "i"}]
    pod = {"metadata": {"labels": {"a": "b"}}, "spec": {"containers": containers}}
    spec = {"selector": {"matchLabels": {"a": "b"}}, "template": pod}
    assert api.call("POST", deployments, metadata={"name": "web"}, spec=spec)
    until(lambda: api.call("GET", "/api/v1/namespaces/default/serviceaccounts/default"))

    words = f"--endpoints={members[0].url}", "--for=20s", "--watch-writes", "--format=json"
    observer = lab.spawn("budget", LACONIC, "budget", *words, "-o", "report")
    observer.wait_for("watching all writes")
    start, operator, step = time.time(), Api(port, "operator"), 0
    while observer.child.poll() is None:
        step += 1
        assert operator.call("PATCH", f"{MAPS}/state", data={"step": str(step)})
        if step % 10 == 0:
            assert api.call("PATCH", f"{deployments}/web", spec={"replicas": step // 10})
        time.sleep(0.2)

    lines = (lab.directory / "audit").read_text().splitlines()[:-1]
    audited = audited_writes(lines, start, time.time())
    (report,) = json.loads((lab.directory / "report").read_text())
    rows = [row for row in report["traffic"]["controllers"] if row["requests"] and row["commits"]]
    shares = {row["name"]: row["commits"] / sum(it["commits"] for it in rows) for row in rows}
    expected = {name: count / audited.total() for name, count in audited.most_common(3)}
    assert dict(list(shares.items())[:3]) == pytest.approx(expected, abs=0.05)


def secure(member: Member) -> str:
    return member.peer_url.replace("http://", "https://")
