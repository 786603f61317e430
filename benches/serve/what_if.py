"""Predicts changes to a real cluster with `laconic budget --set`, and then builds each of them.

docs/internals/tuning-served.md describes the method. The status is 1 if a change misses a bound.
"""

import json
import multiprocessing
import sys
import tempfile
import time
from pathlib import Path
from typing import Any

from disks import lab_in_memory
from members import LACONIC, Member, found, isolate, leader_first, move_leader, run
from network import Network
from rpc import Watch
from steady import steady_load

SECONDS = 30
WARM_UP_SECONDS = 22
"""A new leader that meets a slow follower asks a spare one for up to this long (rule R90)."""
BASE = {"members": "3", "load": "1", "round-trip": "20ms", "sync": "5ms", "leader": "m1"}
"""At 10 ms, announcements (rule R93) would only just pay. The real leader would then turn them on
and off at random, and two real runs would have different medians."""
FLAGS = "batch-wait", "failover-goal", "election-timeout", "heartbeat-interval"
CHANGES = [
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
]


def milliseconds(setting: str) -> int:
    return int(setting.removesuffix("ms"))


def budget(*words: object) -> Any:
    output = run(LACONIC, "budget", *words, "--format=json")
    return json.loads(output.splitlines()[0])[0]["replays"]


def spare_messages(members: list[Member]) -> float:
    """A leader asks spare followers after late answers, such as when this machine stalls."""
    return sum(member.metric("laconic_spare_messages_total") for member in members)


def observe(change: str, *flags: object) -> Any:
    """Builds the cluster with this change, and returns what its members count."""
    isolate()
    # The router is a thread, and must not wait long for the load's.
    sys.setswitchinterval(0.000_2)
    settings = BASE | dict(word.split("=") for word in change.split())

    with lab_in_memory() as lab:
        network = Network(lab, size=int(settings["members"]))
        members, usual = network.members, milliseconds(settings["round-trip"]) / 1_000
        network.spread(usual)
        for member in members:
            if own := settings.get(f"{member.name}.round-trip"):
                network.distances[member] = milliseconds(own) / 2_000 - usual / 4
            sync_us = 1_000 * milliseconds(settings.get(f"{member.name}.sync", settings["sync"]))
            calls = "fsync,fdatasync"
            strace = ["strace", "-Df", "--seccomp-bpf", "-o", "/dev/null", f"--trace={calls}"]
            member.command = [*strace, f"--inject={calls}:delay_enter={sync_us}", *member.command]

        given = {name: settings[name] for name in FLAGS if name in settings}
        plain = {name: milliseconds(given[name]) for name in FLAGS[2:] if name in given}
        found(members, *(f"--{name}={value}" for name, value in (given | plain).items()))
        if leader_first(members)[0] is not members[0]:
            move_leader(members, members[0])

        with_clients, load = members[:3], float(settings["load"])
        watches = [Watch(it.client, key=b"/nodes/", range_end=b"/nodes0") for it in with_clients]
        # If half of the requests were puts at followers, which take a round trip more than the
        # others, even two real runs would have different medians.
        with steady_load(with_clients, puts=30 * load, reads=3 * load, renewals=load):
            time.sleep(WARM_UP_SECONDS)
            before = spare_messages(members)
            replays = budget(f"--endpoints={members[0].url}", f"--for={SECONDS}s", *flags)
            spare_rate = (spare_messages(members) - before) / SECONDS
        del watches
    return replays["observed"] | {"spare_messages_per_second": spare_rate}


def compared(predicted: Any, real: Any) -> tuple[list[str], bool]:
    """The cells of a row, and whether they are within the bounds."""
    cells, is_right = [], True
    for key in "messages_per_second", "syncs_per_second":
        cells.append(f"{predicted[key]:.0f} / {real[key]:.0f}")
        is_right &= abs(predicted[key] / real[key] - 1) <= 0.1
    if predicted["p50_us"] is None:
        return [*cells, "not promised", "not promised"], False

    cells += [f"{predicted[key] / 1e3:.1f} / {real[key] / 1e3:.1f}" for key in ("p50_us", "p99_us")]
    is_right &= abs(predicted["p50_us"] - real["p50_us"]) <= max(1_000, real["p50_us"] / 5)
    is_right &= 1 / 1.5 <= predicted["p99_us"] / real["p99_us"] <= 1.5
    return cells, is_right


def main(at_once: str = "1") -> int:
    print("| change | messages/s | log syncs/s | median, ms | p99, ms | spare messages/s |")
    print("| --- " * 6 + "|")

    are_right = True
    pool = multiprocessing.get_context("spawn").Pool(int(at_once), maxtasksperchild=1)
    with tempfile.TemporaryDirectory() as directory, pool:
        saved = Path(directory) / "saved"
        pool.apply(observe, ("", f"--out={saved}"))
        sets = [[f"--set={word}" for word in change.split()] for change in CHANGES]
        predictions = [budget(saved, *words)["what_if"]["figures"] for words in sets]

        reals = pool.imap(observe, CHANGES)
        for change, predicted, real in zip(CHANGES, predictions, reals, strict=True):
            cells, is_right = compared(predicted, real)
            cells.append(f"{real['spare_messages_per_second']:.0f}")
            row = f"| `{change}` | {' | '.join(cells)} |"
            print(row + ("" if is_right else " misses a bound"), flush=True)
            are_right &= is_right
    return 0 if are_right else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
