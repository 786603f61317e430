"""`laconic budget`, `top` and `trace` on a running cluster, and its controller."""

import json
import os
import re
import signal
import subprocess
import termios
import time
from collections.abc import Callable

import pytest

from budget import Report, independent_writes, names, observed, spent
from certificates import Authority
from members import LACONIC, PORTS, Lab, Member, found, page, run, until
from rpc import Watch, put

EVIL = b'/x\x1b[2J<script>"\xff\\\n/'
SHOWN = r'/x\u{1b}[2J<script>"\xff\\\n/'


def test_costs_are_attributed_to_prefixes_and_operations_and_add_up(lab: Lab) -> None:
    leader, follower, _ = lab.cluster()
    lease = leader.client.call("LeaseGrant", TTL=600).ID
    watch = Watch(follower.client, key=b"/app/", range_end=b"/app0")
    with observed(lab, follower) as report:
        for number in range(30):
            revision = leader.client.put(b"/app/users/%d" % number, b"secret")
        for number in range(10):
            follower.client.call("Txn", success=[put(b"cache:%d" % number)])
            follower.client.renew(lease)
        watch.through(revision)
    assert (report["status"], report["members"], report["commits"]) == (0, ["m1", "m2", "m3"], 40)
    rows = {row["name"]: row for row in report["prefixes"] + report["operations"]}
    assert (rows["/app/users/"]["commits"], rows["/app/users/"]["events"]) == (30, 30)
    assert (rows["cache:"]["commits"], rows["txn"]["commits"]) == (10, 10)
    assert (rows["keep-alive"]["requests"], rows["watch"]["events"]) == (10, 30)
    assert names(report["clients"]) == ["127.0.0.1", "(the cluster itself)"]
    for table in "clients", "prefixes", "operations":
        for cost in "messages", "syncs", "bytes sent", "bytes written":
            shares = [row[cost.replace(" ", "_")] for row in report[table]]
            assert sum(shares) == pytest.approx(spent(report, cost)), (table, cost)
    minimum = {row["name"]: row["minimum"] for row in report["costs"] + report["purposes"]}
    assert minimum["syncs"] == minimum["reaching a quorum"] == 2 * 40
    assert minimum["requests at followers"] == 10 + 2 * 10
    assert all(row["spent"] >= row["minimum"] for row in report["costs"])
    assert report["storage"]["prefixes"][0][0] == "/app/users/"
    assert not any("secret" in file.read_text() for file in report["directory"].rglob("*.json"))


def rewrite(member: Member, is_bad: bool) -> None:
    for number in range(60):
        member.client.put(b"/config/a", b"same" if is_bad else b"%d" % number)


def poll(member: Member, is_bad: bool) -> None:
    for number in range(60):
        if not is_bad:
            member.client.put(b"/config/a", b"%d" % number)
        member.client.get(b"/config/a")


def list_all(member: Member, is_bad: bool) -> None:
    for hundred in range(12):
        member.client.call(
            "Txn", success=[put(b"/config/%d.%d" % (hundred, n)) for n in range(100)]
        )
    member.client.call("Range", key=b"/config/", range_end=b"/config0", limit=0 if is_bad else 500)


def pile_up(member: Member, is_bad: bool) -> None:
    for number in range(20):
        revision = member.client.put(b"/config/a", bytes([number]) * 100_000)
    if not is_bad:
        member.client.call("Compact", revision=revision)


HABITS = {
    "unchanged_values": rewrite,
    "polling": poll,
    "unpaged_lists": list_all,
    "never_compacted": pile_up,
}


@pytest.mark.parametrize("habit", HABITS)
@pytest.mark.parametrize("is_bad", [True, False], ids=["bad", "control"])
def test_habit_is_found(lab: Lab, habit: str, is_bad: bool) -> None:
    member = lab.single()
    with observed(lab, member) as report:
        HABITS[habit](member, is_bad)
    assert names(report["findings"]) == [habit] * is_bad
    if is_bad and habit != "never_compacted":
        assert "127.0.0.1 under /config/" in report["findings"][0]["words"]


@pytest.mark.parametrize("is_pinned", [True, False], ids=["pinned", "control"])
def test_pinned_timers_stay_and_are_found(lab: Lab, is_pinned: bool) -> None:
    leader, *_ = lab.cluster(*["--heartbeat-interval=100", "--election-timeout=1000"] * is_pinned)
    with observed(lab, leader, "--verify") as report:
        time.sleep(3)
    assert names(report["findings"]) == ["pinned_timers"] * is_pinned
    assert ("the election timeout is" in leader.process.log()) != is_pinned
    for finding in report["findings"]:
        before, after = finding["verified"]["messages"]
        assert after < before / 5


@pytest.mark.long
# A load that stalls in one of the two runs would no longer be the same load.
@pytest.mark.usefixtures("undisturbed")
def test_batch_wait_saves_the_syncs_that_the_budget_predicts(lab: Lab) -> None:
    def measure(*flags: str) -> tuple[Report, int, list[Report]]:
        # This goal leaves room for a wait of 50 ms, but not for one of 100 ms.
        leader, *_ = members = lab.cluster("--latency-goal=290ms", *flags)
        # Batching begins when two writes overlap (R59). Without a burst, a fast cluster can commit
        # each write before this client has woken for the next.
        independent_writes(leader, 100, 50, burst=10)
        with observed(lab, leader, "--verify") as report:
            independent_writes(leader, 500, 50, burst=10)
        for member in members:
            member.process.kill()
        return report, spent(report, "syncs"), report["findings"]

    (plain, before, findings), (waiting, after, none) = measure(), measure("--batch-wait=50ms")
    print(f"syncs: {before} and {after} for 500 writes; {findings}")
    assert (plain["commits"], names(findings), none) == (500, ["batching"], [])
    assert after <= 0.8 * 500
    assert findings[0]["saved_syncs"] == pytest.approx(before - after, rel=0.2)
    replayed = findings[0]["verified"]["syncs"]
    assert replayed[1] == pytest.approx(after, rel=0.2)
    diff = run(LACONIC, "budget", "diff", plain["directory"], waiting["directory"])
    assert re.search(r"\n  Syncs per commit .* -\d\d\n", diff), diff
    assert re.search(r"\n  Mean of put .* \+\d+\n", diff), diff
    assert re.search(r"\n  batch-wait .* 50 ms", diff), diff
    assert waiting["latency"]["p50_us"] > plain["latency"]["p50_us"]

    run(LACONIC, "budget", plain["directory"], "--save-profile", lab.directory / "mine.toml")
    advised = lab.single("--profile=mine.toml")
    with observed(lab, advised) as report:
        pass
    for key in "goals", "latency_goal_us":
        assert report["settings"][key] == waiting["settings"][key]


def test_saved_profile_keeps_the_limits_and_frees_the_timers(lab: Lab) -> None:
    limits = '[budget]\nbytes_per_day = "900GB"\nmessages_per_commit = 900.5\n'
    (lab.directory / "own.toml").write_text(f"latency_goal_ms = 700\n{limits}")
    pins = "--heartbeat-interval=100", "--election-timeout=1000"
    leader, *_ = lab.cluster("--profile=own.toml", "--budget-syncs-per-second=9000", *pins)
    with observed(lab, leader, "--save-profile=mine.toml") as before:
        time.sleep(3)
    assert "pinned_timers" in names(before["findings"])
    assert "remove --heartbeat-interval" in (lab.directory / "mine.toml").read_text()
    with observed(lab, lab.single("--profile=mine.toml")) as after:
        pass
    freed = {"failover": 3_000_000, "heartbeat": None}
    assert after["settings"]["goals"] == before["settings"]["goals"] | freed
    assert after["settings"]["latency_goal_us"] == 700_000
    allowed = [{row["name"]: row["allowed"] for row in it["limits"]} for it in (before, after)]
    assert allowed[0] == allowed[1] and len(allowed[0]) == 3


def test_report_begins_with_its_answer_and_is_short(lab: Lab) -> None:
    leader, follower, other = lab.cluster()
    with observed(lab, leader) as report:
        for habit in HABITS.values():
            habit(follower, True)
        other.process.kill()
    short, full, html = (
        run(LACONIC, "budget", report["directory"], *flags, status=2)
        for flags in ([], ["--full"], ["--format=html"])
    )
    assert len([it for it in short.splitlines() if not it.startswith("laconic: ")]) <= 50, short
    assert short.index("What to change") < short.index("by type and cause") < short.index("Health")
    assert "stored the value that was already there" in " ".join(short.split())
    assert full.index("Messages by type and cause") < full.index("Trouble")
    assert "By prefix" in full and "By prefix" not in short
    parts = 'id="overview"', 'data-chart="waterfall"', 'class="prices"', 'data-chart="timers"'
    places = [html.index(part) for part in (*parts, 'data-part="budget"', 'data-part="verdict"')]
    assert places == sorted(places)
    assert "<title>Message budget" in html


def test_lone_client_is_neither_delayed_nor_told_to_wait(lab: Lab) -> None:
    for flags in [], ["--batch-wait=1s", "--log-level=debug"]:
        leader, *_ = lab.cluster(*flags)
        with observed(lab, leader) as report:
            for number in range(60):
                leader.client.put(b"a", b"%d" % number)
                time.sleep(0.01)
        assert (report["findings"], "writes wait" in leader.process.log()) == ([], False)


def test_directory_of_a_cluster_is_read_across_restarts_and_checks_limits(lab: Lab) -> None:
    (lab.directory / "tight.toml").write_text("[budget]\nmessages_per_commit = 1.0\n")
    port = next(PORTS)
    for flags in [], ["--profile=tight.toml"]:
        cluster = lab.spawn(f"run{len(flags)}", LACONIC, "cluster", "data", "--port", port, *flags)
        cluster.wait_for("is ready")
        for number in range(5):
            lab.connect(f"127.0.0.1:{port}").put(b"/a/%d" % number)
        cluster.signal(signal.SIGINT)
        assert cluster.wait() == 0
    text = run(LACONIC, "budget", lab.directory / "data", "--full", status=3)
    assert re.search(r"\n  /a/ +10 ", text), text
    assert re.search(r"messages per commit +profile +EXCEEDED", text), text
    next((lab.directory / "data").rglob("observations/*.json")).write_text("{")
    assert "EOF while parsing" in run(LACONIC, "budget", lab.directory / "data", status=2)


def test_names_stay_text_in_every_format(lab: Lab) -> None:
    leader, *_ = lab.cluster("--metrics-names=2", "--warning-unary-request-duration=1us")
    with observed(lab, leader) as report:
        until(lambda: leader.client.put(EVIL + b"a") and SHOWN in leader.process.log())
    assert names(report["prefixes"])[0] == SHOWN
    for words in "text", "markdown", "html", "svg --chart=prefixes":
        text = run(LACONIC, "budget", report["directory"], "--full", "--format", *words.split())
        assert "[2J" in text
        assert "\x1b" not in text
        assert words == "text" or not re.search(r"(?<!\\)<script>", text)
    label = json.dumps(SHOWN)
    assert f"laconic_prefix_commits_total{{prefix={label}}} " in page(leader.metrics, "/metrics")[1]


def test_names_are_served_only_to_clients_that_may_read_keys(lab: Lab) -> None:
    plain = lab.single()
    plain.client.put(b"/private/a")
    assert "private" not in page(plain.metrics, "/metrics")[1]
    assert page(plain.address, "/laconic/observation")[0] == 404
    assert "404" in run(LACONIC, "budget", f"--endpoints={plain.metrics}", status=4)

    ours = Authority(lab, "ours")
    leader, *_ = found([ours.member() for _ in range(3)])
    assert "needs --cacert" in run(LACONIC, "budget", f"--endpoints={leader.url}", status=4)
    run(LACONIC, "budget", f"--endpoints={leader.url}", "--cacert", ours.ca, status=4)
    with observed(lab, leader, "--cacert", ours.ca, "--cert", ours.cert, "--key", ours.key) as it:
        leader.client.put(b"a")
    assert (names(it["clients"])[0], len(it["members"])) == ("member", 3)
    files = {"ENDPOINTS": leader.address, "CACERT": ours.ca, "CERT": ours.cert, "KEY": ours.key}
    variables = {f"ETCDCTL_{name}": str(value) for name, value in files.items()}
    assert f"{leader.name} leads" in run(LACONIC, "postmortem", env=variables)


def test_top_shows_the_busiest_prefix(lab: Lab) -> None:
    leader, *_ = lab.cluster()
    user, terminal = os.openpty()
    termios.tcsetwinsize(terminal, (30, 80))
    words = [LACONIC, "top", f"--endpoints={leader.url}", "--interval-ms=100"]
    top = subprocess.Popen(["setsid", "--ctty", *words], stdin=terminal, stdout=terminal)
    lab.cleanup.callback(top.kill)
    os.set_blocking(user, False)
    screen = bytearray()

    def shows_prefix() -> bool:
        leader.client.put(b"/QQQ/a")
        screen.extend(os.read(user, 1 << 16))
        return all(word in screen for word in (b"QQQ", b"failed,", b"Latency:", b"Quota:"))

    until(shows_prefix)
    os.write(user, b"q")
    assert top.wait(60) == 0


def test_trace_is_fetched_afterwards_with_aligned_clocks_and_spans(lab: Lab) -> None:
    leader, follower, _ = lab.cluster("--spans=1", "--log-level=error")
    time.sleep(3)
    for _ in range(20):
        follower.client.put(b"/a/b")
    file = lab.directory / "trace.json"
    summary = run(LACONIC, "trace", f"--endpoints={leader.url}", "--last=60s", "-o", file)
    events = json.loads(file.read_text())["traceEvents"]
    spans = [event["name"] for event in events if event.get("cat") == "span"]
    assert spans.count("a put under /a/ from 127.0.0.1") == 20, summary
    assert "forwarding to the leader" in spans
    # The handler runs before and after it waits for the commit.
    assert spans.count("working on a put under /a/ from 127.0.0.1") >= 20 * 2
    received = re.search(r"\((\d+) received", summary)
    assert received, summary
    assert int(received[1]) >= 20 * 4


def test_trace_after_the_election_has_the_roles_and_loses_no_request(lab: Lab) -> None:
    leader, *others = members = lab.cluster()
    file, term = lab.directory / "trace.json", leader.client.call("Status").raftTerm
    time.sleep(4)
    for member in members:
        member.client.put(b"a")
        member.client.get(b"a")
    run(LACONIC, "trace", f"--endpoints={leader.url}", "--last=3s", "-o", file)
    events = json.loads(file.read_text())["traceEvents"]
    tracks = {it["tid"]: it["args"]["name"] for it in events if it.get("name") == "thread_name"}
    roles = {(tracks[it["tid"]], it["name"]) for it in events if it.get("cat") == "role"}
    expected = {(f"{member.name} role · row", f"follower of term {term}") for member in others}
    assert roles == expected | {(f"{leader.name} role · row", f"leader of term {term}")}
    lost = {"lost: never completed · row", "lost: answers never received · row"}
    assert not lost & set(tracks.values())


def test_trace_keeps_requests_that_overlap(lab: Lab) -> None:
    member, file = lab.single("--spans=1"), lab.directory / "trace.json"
    for answer in [member.client.method("Put").future({"key": b"/a/b"}) for _ in range(30)]:
        answer.result()
    run(LACONIC, "trace", f"--endpoints={member.url}", "-o", file)
    assert file.read_text().count('"a put under /a/ from 127.0.0.1"') == 30


BAD: dict[str, Callable[[Lab], list[object]]] = {
    "must be a time with its unit": lambda _: ["serve", "--batch-wait=50"],
    "must be from 200ms to 60s": lambda _: ["serve", "--failover-goal=1ms"],
    "default, flash, regions": lambda _: ["serve", "--profile=course"],
    "line 2: unknown field": lambda lab: ["serve", "--profile", lab.directory / "bad.toml"],
    "must be http://HOST:PORT": lambda _: ["budget", "--endpoints=ftp://x"],
    "with its unit, from 0ms": lambda _: ["budget", "--endpoints=127.0.0.1:1", "--set=sync=25"],
    "are for a served cluster": lambda lab: ["budget", lab.directory, "--election-timeout=1s"],
    "give only one": lambda lab: ["budget", lab.directory, "--endpoints=127.0.0.1:1"],
    "need each other": lambda _: ["trace", "--endpoints=127.0.0.1:1", "--cert=x"],
}


@pytest.mark.parametrize("cause", BAD)
def test_bad_input_gets_one_line(lab: Lab, cause: str) -> None:
    (lab.directory / "bad.toml").write_text("batch_wait_ms = 1\nlinger = 2\n")
    output = run(LACONIC, *BAD[cause](lab), status=2, cwd=lab.directory)
    assert (cause in output, output.count("\n")) == (True, 1), output
