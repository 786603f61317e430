"""`laconic budget` tunes running clusters: Laconic's by replays, and etcd's timers by a model."""

import json
import re
import signal
import time
from pathlib import Path

import pytest

from budget import Report, names, observed
from disks import frozen_at, mount_disk_on_disk
from members import LACONIC, ROOT, Lab, Member, Store, found, leader_first, page, run, until
from network import Network
from rpc import Watch
from steady import steady_load


def budget(*words: object, status: int | None = 0) -> Report:
    output = run(LACONIC, "budget", *words, "--format=json", status=status)
    return dict(json.loads(output.splitlines()[0])[0])


def text(*words: object, status: int = 0) -> str:
    return " ".join(run(LACONIC, *words, status=status).split())


# On a disk that a build keeps busy, these short timers would never elect the first leader.
@pytest.mark.usefixtures("undisturbed")
def test_an_election_storm_gets_the_advice_that_ends_it(lab: Lab) -> None:
    network = Network(lab)
    leader, *others = found(network.members, "--heartbeat-interval=10", "--election-timeout=50")
    network.spread(0.08)
    with steady_load([leader], puts=30):
        leader.process.signal(signal.SIGSTOP)
        until(lambda: others[0].metric("etcd_server_has_leader") == 0)
        leader.process.signal(signal.SIGCONT)
        with observed(lab, leader) as report:
            time.sleep(3)
    assert report["findings"][0]["name"] == "pinned_timers"
    assert "--election-timeout" in report["findings"][0]["words"]
    assert report["replays"]["advised"]["failed_share"] == 0


@pytest.mark.usefixtures("undisturbed")
def test_the_saved_profile_keeps_a_stated_failover_goal(lab: Lab) -> None:
    leader, *_ = lab.cluster("--failover-goal=600ms", "--heartbeat-interval=20")
    with observed(lab, leader, "--save-profile=mine.toml") as report:
        time.sleep(1)
    assert names(report["findings"]) == ["pinned_timers"]
    assert "\nfailover_goal_ms = 600\n" in (lab.directory / "mine.toml").read_text()

    loose = budget(report["directory"], "--accept-price")
    assert loose["findings"][0]["goals"]["failover"] == 1_200_000


@pytest.mark.usefixtures("undisturbed")
def test_a_replay_has_the_watchers_and_renewals_and_answers_what_if(lab: Lab) -> None:
    members = lab.cluster()
    watches = [Watch(it.client, key=b"/nodes/", range_end=b"/nodes0") for it in members[1:]]
    with steady_load(members[:1], puts=50, renewals=10), observed(lab, members[0]) as report:
        time.sleep(4)
    assert all(watch.next().events for watch in watches)

    replays, directory = report["replays"], report["directory"]
    messages = replays["unchanged"]["messages_per_second"] * report["seconds"]
    # On a busy machine the leader asks a second follower now and then, which adds up to a half.
    surplus = "spare followers", "third copies"
    needed = sum(row["spent"] for row in report["purposes"] if row["name"] not in surplus)
    assert 0.85 * needed <= messages <= 1.6 * needed
    assert "the p99 is" in text("budget", directory) and "The slowest" in text("budget", directory)

    five = budget(directory, "--set=members=5", "--set=new1.round-trip=80ms")["replays"]["what_if"]
    receivers = {it["to"] for it in five["figures"]["links"] if it["bytes_per_second"] > 5_000}
    assert receivers >= {"new1", "new2"}
    assert "no CPU that could be saturated" in text("budget", directory, "--set=load=2")

    # A mistake is refused before the observation begins.
    words = "budget", f"--endpoints={members[0].url}", "--for=1h", "--set=m9.sync=1ms"
    assert "the voters are m1, m2, m3" in text(*words, status=2)


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_a_client_that_takes_turns_at_the_members_is_one_client_that_waits(lab: Lab) -> None:
    members = lab.cluster()
    with observed(lab, members[0]) as report:
        for number in range(600):
            members[number % 3].client.call("Put", key=b"/jobs/new/secret", value=b"hidden")
    assert (report["replays"]["sample"], report["replays"]["waiting_clients"]) == ("full", 1)

    far = budget(report["directory"], "--set=round-trip=100ms")["replays"]["what_if"]["figures"]
    assert 5 < far["answers_per_second"] < 10
    for file in Path(report["directory"]).glob("observations/*.json"):
        exchanges = json.loads(file.read_text())["exchanges"]
        assert len(exchanges) >= 200 and {type(it) for row in exchanges for it in row} == {int}


@pytest.mark.usefixtures("undisturbed")
def test_a_leader_that_is_far_from_its_clients_gets_a_command_that_moves_it(lab: Lab) -> None:
    network = Network(lab)
    far, near, _ = members = found(network.members)
    network.distances[far] = 0.04
    with steady_load([near], puts=40), observed(lab, far) as report:
        time.sleep(4)

    (words,) = (it["words"] for it in report["findings"] if it["name"] == "far_leader")
    far.etcdctl(*re.findall(r"`etcdctl (move-leader) (\w+)`", words)[0])
    assert leader_first(members)[0] is near


def timers(member: Member, *flags: object) -> Report:
    return dict(budget(f"--endpoints={member.url}", "--for=2s", *flags, status=None)["timers"])


@pytest.mark.usefixtures("undisturbed")
def test_timers_of_etcd_that_are_too_short_for_its_network_get_longer(lab: Lab) -> None:
    network = Network(lab, "etcd")
    member, *_ = found(network.members, "--heartbeat-interval", "10", "--election-timeout=50")
    network.spread(0.042)
    # While the members have no leader, a sample can lack the round trip.
    advice = until(lambda: it if (it := timers(member))["verdict"] == "lengthen" else None)
    assert (advice["present"]["election_timeout_us"], advice["measured"]["timers_origin"]) == (
        50_000,
        "known",
    )
    assert advice["advised"]["election_timeout_us"] >= 1_000_000


@pytest.mark.usefixtures("undisturbed")
def test_distance_alone_neither_shortens_the_timers_of_etcd_nor_moves_its_leader(lab: Lab) -> None:
    network = Network(lab, "etcd")
    member, *_ = found(network.members)
    network.spread(0.12)
    output = run(LACONIC, "doctor", f"--endpoints={member.url}", "--for=6s", "--json", status=None)
    (advice,) = (
        it["advice"] for it in json.loads(output)["troubles"] if it["name"] == "distant_member"
    )
    assert "No change of the timers is advised" in advice and "move-leader" not in advice


@pytest.mark.parametrize("store", ["etcd", pytest.param("etcd-3.4", marks=pytest.mark.extended)])
@pytest.mark.usefixtures("undisturbed")
def test_stalls_of_etcd_are_found_in_running_members_and_in_saved_pages(
    lab: Lab, store: Store
) -> None:
    members = [Member(lab, store) for _ in range(3)]
    below = {member: mount_disk_on_disk(member) for member in members}
    leader, *_ = found(members)
    with steady_load(members, puts=20), frozen_at(below[leader]):
        time.sleep(2.5)

    live = timers(leader)
    assert (live["verdict"], live["measured"]["timers_origin"]) == (
        "lengthen",
        "not_on_command_line",
    )
    assert live["measured"]["has_pre_vote"] == (store == "etcd")
    assert live["advised"]["election_timeout_us"] >= 2_000_000
    assert live["advised"]["elections_per_day"] < live["present"]["elections_per_day"] / 10

    pages = [lab.directory / f"{member.name}.txt" for member in members]
    for member, file in zip(members, pages, strict=True):
        file.write_text(page(member.address, "/metrics")[1])
    saved = budget(*pages)["timers"]
    assert (saved["verdict"], saved["measured"]["voters"]) == ("lengthen", 3)
    assert "cannot be read, so 1 s is assumed" in text("budget", *pages)
    # With that timeout, the stall cannot explain the election.
    stated = budget(*pages, "--election-timeout=20000")["timers"]
    assert (stated["verdict"], stated["present"]["election_timeout_us"]) == ("unknown", 20_000_000)
    assert "recommended: " in text("budget", *pages, "--format=svg", "--chart=timers")
    assert "need Laconic's counters" in text("budget", *pages, "--set=members=5", status=2)


def test_the_advice_on_timers_says_which_metrics_it_lacks(lab: Lab) -> None:
    pages = sorted((ROOT / "tests/etcd/stalls").glob("*.txt"))
    assert "They lack 2 of the 3 members" in text("budget", pages[0])
    assert "They lack" not in text("budget", *pages)

    alone = lab.directory / "alone.txt"
    alone.write_text(page(lab.single(store="etcd").address, "/metrics")[1])
    assert "A single member needs none" in text("budget", alone)
