"""Predicts changes to a real cluster with `laconic budget`, and then builds each of them.

    what_if [LOAD[@ROUND_TRIP]...]

docs/internals/tuning-served.md describes the method. The status is 1 if more than one prediction in
ten misses a bound, or if the advice does not hold. With SAVED=DIRECTORY the observations are kept
there, and are used again, so that a change of the replay needs no new clusters.
"""

import json
import multiprocessing
import os
import re
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from driving import print_head, print_row
from real_loads import LOADS

from disks import lab_in_memory
from members import LACONIC, found, isolate, leader_first, move_leader, run
from network import Network

FLAGS = "batch-wait", "failover-goal", "budget-syncs-per-second"
TIMERS = "election-timeout", "heartbeat-interval"
BUDGET_SECONDS = 95
"""A leader keeps its first, cautious gap between batches for 75 s, and then settles (rule R85)."""
COUNTS = "messages_per_second", "syncs_per_second", "answers_per_second"


@dataclass(frozen=True)
class Case:
    load: str
    base: str
    changes: tuple[str, ...]
    warm_up_seconds: int = 8
    seconds: int = 15


SLOW_DISKS = Case(
    "watched",
    # At 10 ms, announcements (rule R93) would only just pay. The real leader would then turn them
    # on and off at random, and two real runs would have different medians.
    "round-trip=20ms sync=5ms",
    (
        "load=1",
        "members=5",
        "load=2",
        "load=4",
        "round-trip=40ms",
        "round-trip=100ms",
        "m3.round-trip=80ms",
        "m1.round-trip=60ms",
        "sync=20ms",
        "m1.sync=25ms",
        "m2.sync=25ms",
        "batch-wait=30ms",
        "failover-goal=600ms",
        "election-timeout=1000ms heartbeat-interval=50ms",
        "members=5 round-trip=40ms load=2",
    ),
    # A new leader that meets a slow follower asks a spare one for up to this long (rule R90).
    warm_up_seconds=22,
    seconds=30,
)
CHANGES = "load=2", "members=5", "round-trip=40ms", "batch-wait=20ms"
BUDGET = "budget-syncs-per-second=60"


def cases_of(load: str, base: str) -> list[Case]:
    if load != "kubernetes":
        return [Case(load, base, (*CHANGES, BUDGET) + ("bandwidth=40Mbit",) * (load == "large"))]

    # The controllers write more after their start, so both clusters must have the same age.
    return [Case(load, base, CHANGES), Case(load, f"{base} age=old", (BUDGET,), BUDGET_SECONDS)]


CASES = [SLOW_DISKS] + [
    case
    for load in LOADS
    if load != SLOW_DISKS.load
    for trip in ("2ms", "20ms")
    for case in cases_of(load, f"round-trip={trip}")
]


def milliseconds(setting: str) -> int:
    return int(setting.removesuffix("ms"))


def settings_of(words: str) -> dict[str, str]:
    return dict(word.split("=") for word in words.split())


def budget(*words: object) -> Any:
    # A cluster that exceeds its budget has a report too, but another status.
    output = run(LACONIC, "budget", *words, "--format=json", status=None)
    assert output.startswith("["), output
    return json.loads(output.splitlines()[0])[0]


def shape(network: Network, settings: dict[str, str]) -> None:
    """Gives the links and the disks these settings."""
    usual = milliseconds(settings["round-trip"]) / 1_000
    network.spread(usual)
    if bandwidth := settings.get("bandwidth"):
        network.rate = int(bandwidth.removesuffix("Mbit")) * 125_000

    for member in network.members:
        if own := settings.get(f"{member.name}.round-trip"):
            network.distances[member] = milliseconds(own) / 2_000 - usual / 4
        if sync := settings.get(f"{member.name}.sync", settings.get("sync")):
            calls = "fsync,fdatasync"
            strace = ["strace", "-Df", "--seccomp-bpf", "-o", "/dev/null", f"--trace={calls}"]
            delay = f"--inject={calls}:delay_enter={1_000 * milliseconds(sync)}"
            member.command = [*strace, delay, *member.command]


def observe(case: Case, change: str, saved: Path) -> None:
    """Builds the cluster with this change, and saves what its members count."""
    isolate()
    settings = settings_of(f"members=3 load=1 leader=m1 {case.base} {change}")

    with lab_in_memory() as lab:
        network = Network(lab, size=int(settings["members"]))
        members = network.members
        shape(network, settings)
        network.route_apart(lab)

        flags = [f"--{name}={settings[name]}" for name in FLAGS if name in settings]
        flags += [f"--{name}={milliseconds(settings[name])}" for name in TIMERS if name in settings]
        found(members, *flags)
        (leader,) = (member for member in members if member.name == settings["leader"])
        if leader_first(members)[0] is not leader:
            move_leader(members, leader)

        with LOADS[case.load](members[:3], float(settings["load"])):
            time.sleep(BUDGET_SECONDS if "budget" in change else case.warm_up_seconds)
            words = f"--endpoints={leader.url}", f"--for={case.seconds}s", f"--out={saved}"
            budget(*words, "--seeds=0")


def observed(case: Case, change: str, directory: Path) -> Path:
    saved = directory / f"{case.load} {case.base} {change}".strip().replace(" ", ",")
    if not saved.exists():
        with multiprocessing.get_context("spawn").Pool(1) as pool:
            pool.apply(observe, (case, change, saved))
    return saved


def really(saved: Path) -> Any:
    return budget(saved)["replays"]["observed"]


def has_right_latency(predicted: Any, real: Any) -> bool:
    median, tail = ((predicted[key], real[key]) for key in ("p50_us", "p99_us"))
    has_median = abs(median[0] - median[1]) <= max(1_000, median[1] / 5)
    has_tail = 1 / 1.5 <= tail[0] / tail[1] <= 1.5 or abs(tail[0] - tail[1]) <= 3_000
    return bool(has_median and has_tail)


def has_right_count(key: str, predicted: Any, real: Any) -> bool:
    return bool(abs(predicted[key] / real[key] - 1) <= 0.1)


def agree(predicted: Any, real: Any) -> bool:
    has_counts = all(has_right_count(key, predicted, real) for key in COUNTS)
    return has_counts and has_right_latency(predicted, real)


def report(case: Case, change: str, predicted: Any, real: Any, verdict: str) -> bool:
    counts = [f"{predicted[key]:.0f} / {real[key]:.0f}" for key in COUNTS]
    times = [f"{predicted[key] / 1e3:.1f} / {real[key] / 1e3:.1f}" for key in ("p50_us", "p99_us")]
    print_row(case.load, case.base, f"`{change}`", *counts, *times, verdict)
    return verdict == "yes"


def prediction_holds(case: Case, change: str, directory: Path) -> bool:
    sets = [f"--set={word}" for word in change.split()]
    predicted = budget(observed(case, "", directory), *sets)["replays"]["what_if"]["figures"]
    real = really(observed(case, change, directory))
    if agree(predicted, real):
        return report(case, change, predicted, real, "yes")

    # A miss still counts if two real clusters differ as much, but no replay could have avoided it.
    again = really(observed(case, change, directory / "again"))
    verdict = "no" if agree(again, real) else "no, nor does a second cluster agree"
    return report(case, change, predicted, real, verdict)


def advice_holds(case: Case, directory: Path) -> bool:
    """Whether the advice, if there is any, saves within 10 points of its promise, at its price."""
    advice = budget(observed(case, "", directory))
    replays, words = advice["replays"], " ".join(it["words"] for it in advice["findings"])
    if not (promised := replays["advised"]):
        return True
    changes = re.findall(r"With --(batch-wait=\w+)", words)
    changes += [f"leader={name}" for name in re.findall(r"With (\w+) as the leader", words)]
    real = really(observed(case, " ".join(changes), directory))

    before, replayed = replays["observed"], replays["unchanged"]
    errors = (promised[key] / replayed[key] - real[key] / before[key] for key in COUNTS)
    is_right = all(abs(error) <= 0.1 for error in errors) and has_right_latency(promised, real)
    change = " ".join(["advice:", *changes])
    return report(case, change, promised, real, "yes" if is_right else "no")


def is_named(case: Case, names: tuple[str, ...]) -> bool:
    trip = settings_of(case.base)["round-trip"]
    return not names or case.load in names or f"{case.load}@{trip}" in names


def main(*names: str) -> int:
    if not (cases := [case for case in CASES if is_named(case, names)]):
        sys.exit(f"the loads are {', '.join(LOADS)}")
    figures = "messages/s", "log syncs/s", "answers/s", "median, ms", "p99, ms"
    print_head("load", "cluster", "change", *figures, "right")

    predictions, advice = [], []
    with tempfile.TemporaryDirectory() as scratch:
        directory = Path(os.environ.get("SAVED", scratch)).resolve()
        for case in cases:
            predictions += [prediction_holds(case, change, directory) for change in case.changes]
            advice.append(advice_holds(case, directory))

    print(f"{sum(predictions)} of {len(predictions)} predictions are right.")
    return 0 if 10 * sum(predictions) >= 9 * len(predictions) and all(advice) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
