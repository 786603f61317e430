"""`laconic trace` on the Chrome traces of a cluster's members."""

import json
import re
import shutil
import signal
import time
from collections import Counter
from pathlib import Path
from typing import Any

import pytest

from members import LACONIC, PORTS, ROOT, Lab, Member, leader_first, run, stop, until

SKEW = "arrived before it was sent (clock skew)"


class Merged:
    """The trace that `laconic trace` makes of these arguments."""

    def __init__(self, lab: Lab, *arguments: object, status: int = 0) -> None:
        self.file = lab.directory / "merged.json"
        command = LACONIC, "trace", *arguments, "-o", self.file
        self.output = run(*command, status=status, cwd=lab.directory)
        self.events: list[dict[str, Any]] = json.loads(self.file.read_text())["traceEvents"]
        assert all(isinstance(it.get("ts", 0), int) for it in self.events), "a float is too coarse"
        names = [it for it in self.events if it["name"] == "thread_name"]
        self.rows = {it["tid"]: it["args"]["name"].removesuffix(" · row") for it in names}

    def slices(self, row: str) -> list[dict[str, Any]]:
        found = [it for it in self.events if it["ph"] == "X" and self.rows[it["tid"]] == row]
        return sorted(found, key=lambda it: it["ts"])

    def labels(self, row: str) -> list[str]:
        return [it["name"] for it in self.slices(row)]

    def arrows(self, kind: str) -> Counter[tuple[str, str]]:
        """The arrows of one type of message, by the rows where they start and end."""
        tips = [it for it in self.events if "id" in it and it["name"].startswith(f"{kind} ")]
        starts = {it["id"]: self.rows[it["tid"]] for it in tips if it["ph"] == "s"}
        return Counter((starts[it["id"]], self.rows[it["tid"]]) for it in tips if it["ph"] == "f")


def stopped_cluster(lab: Lab, *flags: str, puts: int = 20) -> list[Member]:
    """Its members, the leader first. The second has forwarded the puts."""
    members = lab.cluster("--chrome-trace=traces", *flags)
    for _ in range(puts):
        members[1].client.put(b"/a/b", b"secret")
    stop(*reversed(members), how=signal.SIGTERM)
    return members


def forwards(trace: Merged, members: list[Member]) -> int:
    return trace.arrows("forward")[f"{members[1].name} handling", f"{members[0].name} handling"]


def test_a_running_cluster_is_merged_with_the_command_in_its_banner(lab: Lab) -> None:
    began, port = time.time(), next(PORTS)
    cluster = lab.spawn("cluster", LACONIC, "cluster", "data", "--chrome-trace", f"--port={port}")
    cluster.wait_for("in data/traces; laconic trace data merges them")
    for offset in 0, 2, 4:
        lab.connect(f"127.0.0.1:{port + offset}").put(b"a")
    until(lambda: Merged(lab, "data").arrows("forward").total() >= 2)
    cluster.signal(signal.SIGINT)
    assert cluster.wait() == 0

    trace = Merged(lab, "data")
    assert {"m1 role", "m2 role", "m3 role", "append (replicate)"} <= set(trace.rows.values())
    assert re.fullmatch(r"m\d leads term \d+", trace.labels("leader")[1])
    assert trace.slices("batches committing")
    assert SKEW not in trace.rows.values()
    times = [it["ts"] / 1e6 for it in trace.events if "ts" in it]
    assert began < min(times) < max(times) < time.time()
    files = sorted(lab.directory.glob("data/traces/*"))
    for inputs in ["data/traces"], files, ["data", files[0]]:
        assert Merged(lab, *inputs).events == trace.events


@pytest.mark.usefixtures("undisturbed")
def test_every_message_has_its_arrow_although_spans_are_sampled(lab: Lab) -> None:
    leader, follower, _ = members = stopped_cluster(lab, "--spans=1/1000")
    trace = Merged(lab, "traces")
    # A follower also forwards a write of its own when it starts.
    assert forwards(trace, members) > 20
    label = f"{follower.name} → {leader.name}: forward (replicate)"
    assert trace.labels("forward (replicate)")[-20:] == [label] * 20
    spans = [it for it in trace.slices(f"{follower.name} spans") if "send forward" in it["name"]]
    assert 0 < len(spans) < forwards(trace, members)
    assert spans[0]["name"] == f"send forward (replicate) to {leader.name}"
    # Spans and records have different clocks in a member's file.
    sendings = [it["ts"] for it in trace.slices("forward (replicate)")]
    assert min(abs(span["ts"] - at) for span in spans for at in sendings) < 5_000
    assert "secret" not in trace.file.read_text()

    own = json.loads((lab.directory / f"traces/{follower.name}.json").read_text())
    assert {spans[0]["name"], "send"} <= {it["name"] for it in own if it["ph"] == "b"}
    (title,) = (it for it in own if it["name"] == "process_name")
    assert title["args"]["name"] == f"{follower.name}, process"
    assert {it["pid"] for it in own} == {follower.process.child.pid}


def test_a_killed_leader_keeps_both_of_its_runs_and_its_name(lab: Lab) -> None:
    members = [Member(lab) for _ in range(3)]
    for member, name in zip(members, ["007", 'say "hi"', "a/b"], strict=True):
        member.name, member.command[2] = name, f"--name={name}"
    peers = ",".join(f"{it.name}={it.peer_url}" for it in members)
    for member in members:
        member.command += [f"--initial-cluster={peers}", "--chrome-trace=traces"]
        member.process = lab.spawn(str(member.port), *member.command)
    old, *others = leader_first(members)
    until(lambda: f"{old.name} leads" in str(Merged(lab, "traces").labels("leader")))
    stop(old)
    new = leader_first(others)[0]
    old.process = lab.spawn(str(old.port), *old.command)
    old.wait_until_ready()
    stop(*reversed(leader_first(members)), how=signal.SIGTERM)
    # A kill can end a file in the middle of a line.
    (first_run,) = lab.directory.glob("traces/*.previous.json")
    first_run.write_text(first_run.read_text().removesuffix("\n]\n") + ',\n{"args":{"fra')

    trace = Merged(lab, "traces")
    leaders = [label.split(" term ")[0] for label in trace.labels("leader")]
    assert leaders[1:4] == [f"{old.name} leads", f"{old.name} is silent", f"{new.name} leads"]
    roles = [label.split(" of term ")[0] for label in trace.labels(f"{old.name} role")]
    restart = roles.index("silent, then restarted")
    assert (roles[restart - 1], roles[restart + 1]) == ("leader", "follower")
    assert trace.arrows("append")[f"{new.name} handling", f"{old.name} handling"] > 0


def test_files_that_were_replaced_give_the_time_that_all_still_cover(lab: Lab) -> None:
    members = stopped_cluster(lab, "--chrome-trace-bytes=100kB", puts=150)
    trace = Merged(lab, "traces")
    assert 10 < forwards(trace, members) < 150
    assert trace.labels("leader")[0].startswith(f"{members[0].name} leads")
    assert trace.arrows("forward").total() == forwards(trace, members)


def test_files_of_0_3_0_give_named_spans_on_one_clock(lab: Lab) -> None:
    released = ROOT / "tests/released/55edc3c/traces"
    shutil.copytree(released, lab.directory / "traces", copy_function=shutil.copy)
    trace = Merged(lab, "traces")
    assert "files of version 0.3.0 have only spans" in trace.output
    spans = [it for it in trace.events if it.get("cat") == "span"]
    elections = [it for it in spans if it["name"] == "election"]
    assert {trace.rows[it["tid"]] for it in elections} == {"m1 spans", "m2 spans", "m3 spans"}
    ends = [it["ts"] + it["dur"] for it in elections]
    assert max(ends) - min(ends) < 20_000
    assert any(re.fullmatch(r"send append \(replicate\) to m\d", it["name"]) for it in spans)


def test_bad_input_gets_one_line_and_the_rest_is_drawn(lab: Lab) -> None:
    def refusal(*arguments: object) -> str:
        (line,) = run(LACONIC, "trace", *arguments, status=2, cwd=lab.directory).splitlines()
        return line.removeprefix("laconic: ")

    members = stopped_cluster(lab)
    whole = forwards(Merged(lab, "traces"), members)
    leader, _, third = (Path(f"traces/{it.name}.json") for it in members)
    text = (lab.directory / third).read_text()
    assert refusal("traces", "-o", third).startswith(f"{third}: this output would overwrite")
    assert (lab.directory / third).read_text() == text
    assert refusal("traces", "--from=999").startswith("--from 999: traces ended at")
    assert refusal(leader, "none.json").startswith("none.json: No such file")
    (lab.directory / "copy.json").write_text(text)
    assert "covers the same member and time as" in refusal("traces", "copy.json")
    (lab.directory / "plain").mkdir()
    (lab.directory / "plain/port").write_text("2379\n")
    assert refusal("plain").endswith("start it with --chrome-trace")
    assert f"no file has records of {members[1].name}" in Merged(lab, leader, third).output
    assert refusal("merged.json") == "merged.json: not a member's file from --chrome-trace"

    frames, broken = '"frames":"', '"frames":"AAAA'
    for damaged, reason in [
        (text.replace(frames, broken, 1), r"line \d+: its records are damaged"),
        # The records that are left begin after most of the puts.
        (text.replace(frames, broken, text.count(frames) - 1), r"line \d+: its records are"),
        (text.replace("\n", "\n?", 3).replace("\n?", "\n", 2), "line 4: not an event of a trace"),
        ("", "not a member's file"),
    ]:
        (lab.directory / third).write_text(damaged)
        trace = Merged(lab, "traces", status=2)
        assert re.search(f"laconic: {third}: {reason}", trace.output), trace.output
        assert forwards(trace, members) == whole
