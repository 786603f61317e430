"""The texts and colours that a person sees on the dashboards, and the setup that leads there."""

import contextlib
import json
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from grafana import Page, draw, path
from members import LACONIC, TOOLS, Lab, Member, Process, run, stop, until
from prometheus import DASHBOARDS, Prometheus, ShippedPrometheus

DOCTOR = "Needs the doctor's cron job: see docs/guides/troubleshoot.md"
SERVED = "Only for laconic serve"
INTERVAL = 3
"""A member counts as down if a scrape takes longer, which a busy machine must not cause."""
SIMULATE = "sim", "simple-2", "--real", "--seed=1", "--metrics=targets.json", "--hold=600"


def moment_when(prometheus: Prometheus, query: str) -> float:
    """Waits until `query` has a result, and returns a time at which it had one."""

    def moment() -> float | None:
        # A scrape has the time at which it began, and is stored up to a second later.
        at = round(time.time() - 2, 3)
        return at if prometheus.series(query, time=at) else None

    return until(moment)


def second_scrape_without(prometheus: Prometheus, member: Member) -> float:
    """Kills `member`, and returns the time of the second scrape after its death."""
    stop(member)
    died = time.time()

    def scrapes() -> list[float]:
        (series,) = prometheus.get("query", query=f"up{{instance='{member.metrics}'}}[5m]")[
            "result"
        ]
        return [at for at, _ in series["values"] if at > died]

    # By the third, the other members have answered the scrapes that were under way at the second.
    until(lambda: len(scrapes()) >= 3)
    return scrapes()[1]


@pytest.mark.long
@pytest.mark.usefixtures("undisturbed")
def test_the_top_row_follows_the_deaths_of_a_follower_the_leader_and_the_rest(lab: Lab) -> None:
    leader, first, last = members = lab.cluster()
    # Nothing may depend on the job's name.
    prometheus = Prometheus(lab, members, job="etcd", interval=INTERVAL)
    until(lambda: leader.client.put(b"a") and prometheus.values("laconic:commits:rate1m > 0"))
    moments = [moment_when(prometheus, "laconic:client_request_duration_seconds:p99_rate1m > 0")]
    moments += [second_scrape_without(prometheus, member) for member in (first, leader, last)]
    until(lambda: {"LaconicNoLeader", "LaconicMemberDown"} <= set(prometheus.firing()))
    paths = [path("cluster", at) for at in moments]
    calm, one_dead, two_dead, all_dead = draw(prometheus, paths, "--rows=1", f"--scrape={INTERVAL}")

    def assert_shows(page: Page, health: str, leaders: str, *states: str) -> None:
        assert (page.tile("Health"), page.tile("Leaders")) == (health, leaders)
        expected = sorted(zip((member.name for member in members), states, strict=True))
        assert list(page.tiles("Members").items()) == expected

    leads, follows = "leader, green", "follower, green"
    assert_shows(calm, "Healthy, green", "1, green", leads, follows, follows)
    assert calm.tile("Failed, 1 min") == "0.0%, grey"
    assert not calm.empty()
    assert_shows(one_dead, "Member down, amber", "1, green", leads, "down, amber", follows)
    down = "down, red"
    assert_shows(two_dead, "No quorum, red", "0, red", down, down, "no leader, red")
    assert two_dead.tile("Commits/s") == "0.0, grey"
    assert_shows(all_dead, "All down, red", "0, red", down, down, down)
    assert all_dead.tile("Commits/s") == "No data, grey"
    for title in "Failed, 1 min", "p99, 1 min":
        assert all_dead.tile(title) == "No requests, grey"
    assert set(all_dead.marks["Kills"]) == {f"{it.name} is down" for it in members}


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_a_learner_does_not_count_for_the_quorum_and_no_cluster_is_not_green(lab: Lab) -> None:
    before = time.time()
    leader, follower, _ = members = lab.cluster()
    prometheus = Prometheus(lab, members, interval=INTERVAL)
    until(lambda: leader.client.call("MemberAdd", peerURLs=[Member(lab).peer_url], isLearner=True))
    moment_when(prometheus, "min(laconic_replicas) == 4")
    paths = [path("cluster", second_scrape_without(prometheus, follower)), path("cluster", before)]
    two_of_four, nothing = draw(prometheus, paths, "--rows=1", f"--scrape={INTERVAL}")
    assert two_of_four.tile("Health") == "Member down, amber"
    assert nothing.tile("Health") == "Not scraped, red"
    assert not [title for title in nothing.panels if "green" in nothing.tile(title)]


def test_the_timelines_say_that_no_member_answered(lab: Lab) -> None:
    prometheus = ShippedPrometheus(lab)
    at = moment_when(prometheus, "up{cluster='local'} == 0")
    cluster, replica = draw(prometheus, [path(it, at, "local") for it in ("cluster", "replica")])
    for panel in cluster.panels["Who leads"], replica.panels["Role"]:
        assert [row["text"] for row in panel["values"]] == ["No member answered"]


@contextlib.contextmanager
def running(lab: Lab, command: str, *words: str) -> Iterator[Process]:
    """Runs a command of the guide, and ends it as Ctrl-C does."""
    process = lab.spawn(command, LACONIC, command, *words)
    try:
        yield process
    finally:
        process.signal(signal.SIGINT)
        process.wait()


def has_committed(cluster: str) -> str:
    """A query that has a result once there were commits for long enough to fill each rate."""
    return f"count_over_time((laconic:commits:rate1m{{cluster='{cluster}'}} > 0)[1m:1s]) > 8"


def follow_links(prometheus: Prometheus, cluster: str, at: float) -> dict[str, Page]:
    """Opens Cluster, and every page that it links to. Returns the four dashboards by name."""
    (first,) = draw(prometheus, [path("cluster", at, cluster)])
    (leader,) = (name for name, it in first.tiles("Members").items() if it == "leader, green")
    # All panels lead to the same pages, one for each member.
    names = [it["name"] for it in first.panels["Who leads"]["values"]]
    to_member = dict(zip(names, first.panels["Who leads"]["links"], strict=True))
    assert {url for it in first.panels.values() for url in it["links"]} == set(to_member.values())
    of_leader, *others = draw(prometheus, [to_member[leader], *first.links])
    assert of_leader.tile("State") == "leader, green"
    assert of_leader.choices["member"] == sorted(first.tiles("Members"))
    boards = [url.removeprefix("/d/laconic-").partition("?")[0] for url in first.links]
    pages = dict(zip(boards, others, strict=True))
    # This link names no member, so the page must choose one.
    assert pages["replica"].tile("State") in ("leader, green", "follower, green")
    assert pages["store"].tile("Health") == "Healthy, green"
    return pages | {"cluster": first, "replica": of_leader}


@pytest.mark.long
@pytest.mark.usefixtures("undisturbed")
def test_the_shipped_setup_finds_both_kinds_of_cluster_and_links_lead_to_data(lab: Lab) -> None:
    prometheus = ShippedPrometheus(lab)
    clients = [lab.connect(f"127.0.0.1:{port}") for port in (2379, 2381, 2383)]

    def has_seen_requests() -> bool:
        for client in clients:
            client.put(b"/a/b")
            client.get(b"/a/b")
        return bool(prometheus.values(has_committed("local")))

    with running(lab, "cluster", "data", "--", "--metrics-names=5") as cluster:
        cluster.wait_for("The cluster is ready")
        with running(lab, *SIMULATE):
            until(has_seen_requests)
            both = "sum(up{cluster='local'}) == 3 and sum(up{cluster='simple-2'}) == 5"
            at = moment_when(prometheus, both)
    pages = follow_links(prometheus, "local", at)
    assert pages["cluster"].choices["cluster"] == ["local", "simple-2"]
    assert list(pages["cluster"].tiles("Members")) == ["m1", "m2", "m3"]
    assert {name: page.empty() for name, page in pages.items()} == {
        "cluster": {},
        "budget": {},
        "replica": {},
        "store": {
            "Errors by method and code": "No call has failed",
            "Decisions for the budget": "The controller has made no decision for a budget",
            "Verdict": DOCTOR,
            "Troubles": "No troubles, or the doctor's cron job does not run",
            "Age of the verdict": DOCTOR,
        },
    }
    chart = pages["budget"].panels["Messages per second by cause"]
    means = {it["name"]: float(it["text"]) for it in chart["values"]}
    in_legend = [means[name.strip()] for name in chart["legend"]]
    assert in_legend == sorted(means.values(), reverse=True)


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_the_panels_that_a_simulated_run_leaves_empty_say_why(lab: Lab) -> None:
    prometheus = ShippedPrometheus(lab)
    with running(lab, *SIMULATE):
        all_answer = "count(laconic_replicas) == 5"
        at = moment_when(prometheus, f"{has_committed('simple-2')} and on () {all_answer}")
    pages = follow_links(prometheus, "simple-2", at)
    disks = {"Only for members with a disk", "No syncs, or no disks", SERVED}
    assert set(pages["cluster"].empty().values()) == disks
    assert pages["budget"].empty() == {
        "Parts of the minimum": SERVED,
        "Syncs per commit": "Only for commits of laconic serve",
        "Bytes per second": SERVED,
        "Share of budget used": "The profile has no budget that applies",
    }
    assert pages["replica"].empty() == {}
    assert not {"No data", "No member answered"} & set(pages["store"].empty().values())
    # The cluster "local" is listed, but does not run.
    assert not prometheus.values("ALERTS{cluster='local'}")


@pytest.mark.extended
def test_compose_mounts_the_files_that_it_names_and_listens_only_on_loopback() -> None:
    compose = TOOLS / "compose/bin/docker-compose"
    config = run(compose, "--file", DASHBOARDS / "compose.yaml", "config", "--format=json")
    prometheus, grafana = (json.loads(config)["services"][it] for it in ("prometheus", "grafana"))
    flags = dict(flag.split("=") for flag in prometheus["command"])
    variables = grafana["environment"]
    assert prometheus["network_mode"] == grafana["network_mode"] == "host"
    for service in prometheus, grafana:
        assert service["image"].startswith("docker.io/"), "Podman resolves no short name"
        assert (service["user"], service["security_opt"]) == ("root", ["label=disable"])
        assert (service["cap_drop"], service["cap_add"]) == (["ALL"], ["DAC_OVERRIDE"])
    assert flags["--web.listen-address"] == "127.0.0.1:9090"
    assert variables["LACONIC_PROMETHEUS"] == "http://127.0.0.1:9090"
    assert variables["GF_SERVER_HTTP_ADDR"] == "127.0.0.1"
    assert variables["GF_PLUGINS_PREINSTALL_AUTO_UPDATE"] == "false", "the image pins its plugins"
    of_grafana = [value for value in variables.values() if value.startswith("/")]
    for service, files in (prometheus, [flags["--config.file"]]), (grafana, of_grafana):
        (volume,) = service["volumes"]
        assert volume["read_only"]
        for file in files:
            assert (volume["source"] / Path(file).relative_to(volume["target"])).exists()
