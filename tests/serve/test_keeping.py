"""A cluster under a budget. The simulator judges the controller, and these tests its wiring."""

import json
import signal
import time

import pytest

from budget import independent_writes, observed
from members import LACONIC, Lab, run, stop, until
from prometheus import Prometheus


@pytest.mark.long
@pytest.mark.usefixtures("undisturbed")
def test_a_budget_is_kept_and_each_view_shows_it(lab: Lab) -> None:
    (lab.directory / "card.toml").write_text(
        '[budget]\nsyncs_per_second = 9\nbytes_per_day = "1 TB"'
    )
    leader, *_ = members = lab.cluster("--profile=card.toml", "--budget-syncs-per-second=60")
    prometheus = Prometheus(lab, members)
    independent_writes(leader, 2_400, 150)
    with observed(lab, leader) as report:
        independent_writes(leader, 1_200, 150)
        at = time.time()
    syncs, written = report["limits"]
    assert (syncs["name"], syncs["allowed"], written["allowed"]) == ("syncs_per_second", 60, 1e12)
    assert 45 < syncs["spent"] <= 66 and report["status"] == 0

    past = LACONIC, "budget", f"--endpoints={leader.url}", "--since=5m"
    first = json.loads(run(*past, "--format=json", status=None))[0]["budget"]["news"][0]["decision"]
    assert first["reason"]["spent"] > 60 and first["predicted_saving"] > 0
    assert first["measured_saving"] is not None
    assert "writes wait up to" in leader.process.log()
    assert "Sync budget" in run(*past, "--format=html", status=None)

    def shown(title: str, seconds: int = 7) -> dict[str, float]:
        return prometheus.panel("store", title, ".*", at, seconds)

    assert shown("Syncs and their budget")["allowed"] == 60
    assert shown("Syncs and their budget")["spent"] == pytest.approx(syncs["spent"], rel=0.15)
    assert shown("Bytes a day and their budget")["spent"] == pytest.approx(
        written["spent"], rel=0.2
    )
    assert set(shown("Messages and their budget")) == {"spent", "spare, after late answers"}
    assert 0.02 < shown("Batch wait")["longest wait"] <= 0.05
    assert shown("Decisions for the budget", 60)["syncs_per_second"] >= 1


def test_a_budget_that_cannot_be_met_names_who_spends_it_and_delays_no_lone_client(
    lab: Lab,
) -> None:
    leader = lab.cluster("--budget-messages-per-second=5")[0]
    with observed(lab, leader) as report:
        until(lambda: leader.client.put(b"/jobs/a") and "cannot share" in leader.process.log())
    (finding,) = (it for it in report["findings"] if it["name"] == "budget_not_met")
    assert "The prefix /jobs/ spends" in finding["words"] and "The client " in finding["words"]
    assert report["budget"]["limits"][0]["shortfall"]["smallest"] > 5
    assert {step["batch_wait_us"] for step in report["budget"]["steps"]} == {0}
    assert report["status"] == 3


def test_the_past_is_judged_by_the_budget_that_it_had(lab: Lab) -> None:
    profile = lab.directory / "goals.toml"
    profile.write_text("[budget]\nbytes_per_day = 1000000\np50_latency_us = 1")
    member = lab.single("--profile=goals.toml")
    member.client.put(b"a", bytes(100_000))
    stop(member, how=signal.SIGTERM)
    profile.write_text("[budget]\nsyncs_per_second = 100000")
    member.start()
    member.wait_until_ready()
    past = LACONIC, "budget", f"--endpoints={member.url}", "--since=5m"

    def exceeded() -> dict[str, bool]:
        (report,) = json.loads(run(*past, "--format=json", status=3))
        return {limit["name"]: limit["exceeded"] for limit in report["limits"]}

    expected = {"bytes_per_day": True, "p50_latency_us": True, "syncs_per_second": False}
    until(lambda: exceeded() == expected)
    assert "The budget last changed at" in run(*past, "--full", status=3)


def test_members_with_different_budgets_are_named(lab: Lab) -> None:
    leader, odd, _ = lab.cluster()
    odd.command.append("--budget-syncs-per-second=50")
    odd.restart()
    report = run(LACONIC, "budget", f"--endpoints={leader.url}", "--since=1m")
    assert f"{odd.name} and {leader.name} have different budgets" in report


@pytest.mark.parametrize("line", ["syncs_per_second = 0", 'bytes_per_day = "a lot"', "syncs = 1"])
def test_a_bad_limit_is_refused_with_its_line(lab: Lab, line: str) -> None:
    (lab.directory / "bad.toml").write_text(f"[budget]\n{line}")
    output = run(LACONIC, "serve", "--check", "--profile=bad.toml", status=2, cwd=lab.directory)
    assert "line 2" in output and len(output.splitlines()) == 1
