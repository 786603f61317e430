"""Follows the advice on timers with real members of etcd 3.7, in drawn conditions.

docs/internals/tuning-served.md describes the method. The status is 1 if a condition misses a bound.
"""

import contextlib
import json
import multiprocessing
import random
import signal
import statistics
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from disks import frozen_at, lab_in_memory, mount_disk_on_disk
from members import LACONIC, Lab, Member, found, isolate, leader_first, run, stop, until
from network import Network, links
from steady import steady_load

STALLS = 10
"""How often the leader's disk stalls with each pair of timers."""
CALM_SECONDS = 3
DEATHS = 10
AT_ONCE = 7
"""More clusters than this overload two cores."""
DEFAULT_TIMEOUT_MS = 1_000
STALL_RANGES = (
    (0, 0),
    (0, 0),
    (0.3, 0.7),
    (1.4, 2),
    (1.4, 2),
    (2, 3),
    (2, 3),
    (3, 5),
    (3, 5),
    (12, 14),
)
"""Each condition draws the seconds of its stalls from one of these."""
OTHER_STALLS = (("pause", 1.4, 2), ("pause", 2, 3), ("pause", 3, 5), ("shared", 2, 3))
"""The kinds and the seconds of the stalls in further conditions."""


@dataclass
class Condition:
    round_trip_ms: int
    jitter_share: float
    """That share of each delay varies by half in both directions."""
    stall_seconds: float
    stalled_call: str
    """`sync` or `write` for the leader's disk, `shared` for all disks, or `pause` for the leader's
    process. A write does not show in etcd's histogram of syncs, and a pause only in its logs."""


def conditions(seed: int) -> list[Condition]:
    draw = random.Random(seed)
    of_disks = [("write" if at % 3 == 1 else "sync", *it) for at, it in enumerate(STALL_RANGES)]
    return [
        Condition(
            round_trip_ms=draw.choice([2, 10, 40, 80, 150, 300]),
            jitter_share=draw.choice([0, 0.5, 1]),
            stall_seconds=round(draw.uniform(shortest, longest), 1),
            stalled_call=kind,
        )
        for kind, shortest, longest in (*of_disks, *OTHER_STALLS)
    ]


class Trial:
    """A cluster in one condition."""

    def __init__(self, lab: Lab, condition: Condition) -> None:
        self.condition, self.network = condition, Network(lab, "etcd")
        self.members = self.network.members
        self.below = {member: mount_disk_on_disk(member) for member in self.members}

        round_trip = condition.round_trip_ms / 1_000
        self.network.delay = round_trip / 2 * condition.jitter_share
        self.network.spread(round_trip * (1 - condition.jitter_share))
        found(self.members)

    def restart(self, timeout_ms: int) -> None:
        stop(*self.members)
        for member in self.members:
            member.start(
                f"--heartbeat-interval={timeout_ms // 10}", f"--election-timeout={timeout_ms}"
            )
        for member in self.members:
            member.wait_until_ready()

    def leader_and_term(self) -> tuple[Member, int]:
        leader = leader_first(self.members)[0]
        return leader, leader.client.call("Status").raftTerm

    def move_leader(self) -> bool:
        """Raises an error if etcd gives the transfer up, as it does after one election timeout."""
        leader, *others = leader_first(self.members)
        leader.client.call("MoveLeader", 5, targetID=random.choice(others).id())
        return True

    @contextlib.contextmanager
    def stalled(self, leader: Member) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            match self.condition.stalled_call:
                case "pause":
                    leader.process.signal(signal.SIGSTOP)
                    stack.callback(leader.process.signal, signal.SIGCONT)
                case "write":
                    stack.enter_context(frozen_at(leader.directory))
                case kind:
                    for member in self.members if kind == "shared" else [leader]:
                        stack.enter_context(frozen_at(self.below[member]))
            yield

    def needless_elections(self) -> int:
        """How many of the leader's stalls, and of the calm times between them, end its term."""
        elections = 0
        with steady_load(self.members, puts=5):
            for _ in range(STALLS):
                # Followers draw their timeouts once in a term. Without new terms, one lucky draw
                # would hide all further stalls.
                until(self.move_leader)
                time.sleep(1)

                leader, term = self.leader_and_term()
                if self.condition.stall_seconds:
                    with self.stalled(leader):
                        time.sleep(self.condition.stall_seconds)
                time.sleep(CALM_SECONDS)
                elections += self.leader_and_term()[1] > term
        return elections

    def mean_elections(self) -> float:
        """The same in two rounds, for a timeout with which chance decides each election."""
        return statistics.mean(self.needless_elections() for _ in range(2))

    def advice(self) -> Any:
        """From the metrics, and also from the logs if those leave a forecast unknown."""

        def timers(*sources: object) -> Any:
            words = f"--endpoints={self.members[0].url}", "--for=4s", "--format=json"
            output = run(LACONIC, "budget", *words, *sources, status=None)
            return json.loads(output.splitlines()[0])[0]["timers"]

        advice = timers()
        if all(point["elections"] is not None for point in advice["curve"]):
            return advice
        return timers(*(member.process.path for member in self.members))

    def failover_seconds(self) -> float:
        """Cuts the idle leader off, until another one has committed its first entry."""
        time.sleep(random.uniform(1, 2))
        leader, *others = leader_first(self.members)
        committed = leader.client.call("Status").raftIndex

        self.network.cut, cut_at = links(leader, *others), time.monotonic()
        while all(other.client.call("Status").raftIndex <= committed for other in others):
            assert time.monotonic() < cut_at + 120, "no leader is elected"
            time.sleep(0.03)
        took = time.monotonic() - cut_at

        self.network.cut = set()
        # TCP has backed off for about as long as the cut has lasted.
        time.sleep(took + 1)
        leader.wait_until_ready()
        return took


def is_close(forecast: float | None, count: float) -> bool:
    """Whether there is a `forecast`, and it is right within a factor of two or two elections."""
    if forecast is None:
        return False
    return abs(forecast - count) <= 2 or count / 2 <= forecast <= 2 * count


def uncertain_point(advice: Any, condition: Condition) -> Any:
    """The point of the curve whose timeout outlasts only some of the stalls, if there is one."""
    target_us = 0.75e6 * condition.stall_seconds
    point = min(advice["curve"], key=lambda it: abs(it["election_timeout_us"] - target_us))
    return point if point["election_timeout_us"] > DEFAULT_TIMEOUT_MS * 1_000 else None


def forecast_words(point: Any, count: float) -> str:
    forecast = "unknown" if point["elections"] is None else f"{point['elections']:.1f}"
    return f"{point['election_timeout_us'] / 1e6:g} s: {forecast}, {count:g}"


def measure(condition: Condition) -> tuple[str, bool]:
    """The row of the table, and whether it is within the bounds."""
    isolate()
    # A pool ends its workers with this signal, and they must thaw their disks first.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with lab_in_memory() as lab:
        trial = Trial(lab, condition)
        before = trial.needless_elections()
        advice = trial.advice()
        timeout_ms = advice["advised"]["election_timeout_us"] // 1_000

        # Each forecast, with the elections that its timers have then had.
        forecasts: list[tuple[Any, float]] = [(advice["present"], before)]
        if point := uncertain_point(advice, condition):
            trial.restart(point["election_timeout_us"] // 1_000)
            forecasts.append((point, trial.mean_elections()))

        after: int | None = None
        with_half: float | None = None
        if timeout_ms > DEFAULT_TIMEOUT_MS:
            # If half the timeout does not suffice, the advised one is less than twice too long.
            if timeout_ms // 2 > DEFAULT_TIMEOUT_MS:
                trial.restart(timeout_ms // 2)
                with_half = trial.mean_elections()
            trial.restart(timeout_ms)
            after = trial.needless_elections()
            forecasts.append((advice["advised"], after))
        elif point:
            trial.restart(timeout_ms)
        failover = statistics.mean(trial.failover_seconds() for _ in range(DEATHS))

    predicted = advice["advised"]["failover_us"] / 1e6
    helps = advice["verdict"] != "no_timeout_helps"
    ends_elections = not helps or 10 * (before if after is None else after) <= before
    is_short = after is None or 10 * (before if with_half is None else with_half) > before
    is_right = ends_elections and is_short and abs(predicted / failover - 1) <= 0.25
    is_right &= all(is_close(it["elections"], count) for it, count in forecasts)

    stall = (
        f"{condition.stall_seconds} s, {condition.stalled_call}"
        if condition.stall_seconds
        else "none"
    )
    counts = ["-" if count is None else f"{count:g}" for count in (before, after, with_half)]
    cells = [condition.round_trip_ms, f"{condition.jitter_share * 50:.0f} %", stall]
    cells += [timeout_ms if helps else "none helps", *counts, f"{predicted:.2f}", f"{failover:.2f}"]
    cells.append("; ".join(forecast_words(it, count) for it, count in forecasts))
    return "| " + " | ".join(map(str, cells)) + " |", is_right


def main(seed: str = "1") -> int:
    print(
        "| round trip, ms | jitter | stalls | advised timeout, ms | elections: default | advised "
        "| half of that | failover, s: predicted | real | timeout: forecast, real elections |"
    )
    print("| --- " * 10 + "|")

    # The members mostly sleep, so many conditions run at once, each in its own namespaces.
    drawn, are_right = conditions(int(seed)), True
    with multiprocessing.get_context("spawn").Pool(AT_ONCE, maxtasksperchild=1) as pool:
        for row, is_right in pool.imap(measure, drawn):
            print(row + ("" if is_right else " misses a bound"), flush=True)
            are_right &= is_right
    return 0 if are_right else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
