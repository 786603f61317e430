"""The race's rows for long and imperfect links: `distance [ROUNDS [CONDITION...]]`.

docs/internals/store-speed.md describes the method.
"""

import itertools
import random
import signal
import statistics
import sys
import threading
import time
from collections.abc import Callable
from functools import partial
from typing import Any

from driving import Figures, new_lab, print_head, print_row, rounded

from members import Member, Store, found, isolate, until
from network import Network

NEAR = 0.002
FAR = 0.08
RATE = 100
TIMEOUT = 5

Call = tuple[float, float]
"""When a request was sent, and when it succeeded or would have timed out."""


def send(member: Member, method: str, seconds: float) -> list[Call]:
    """Sends requests at random times, without waiting for their answers."""
    calls: list[Call] = []

    def note(sent: float, call: Any) -> None:
        calls.append((sent, sent + TIMEOUT if call.exception() else time.monotonic()))

    chance = random.Random(1)
    started = []
    for _ in range(int(seconds * RATE)):
        time.sleep(chance.expovariate(RATE))
        sent = time.monotonic()
        started.append(member.client.method(method).future({"key": b"k"}, TIMEOUT))
        started[-1].add_done_callback(partial(note, sent))
    until(lambda: len(calls) == len(started))
    return calls


def percentile(calls: list[Call], percent: int) -> float:
    times = sorted(ended - sent for sent, ended in calls)
    return times[len(times) * percent // 100] * 1e3


def tails(leader: Member) -> Figures:
    send(leader, "Put", 3)
    return {
        "p99 of a put": percentile(send(leader, "Put", 5), 99),
        "p99 of a read": percentile(send(leader, "Range", 5), 99),
    }


def medians(members: list[Member]) -> Figures:
    send(members[0], "Put", 3)
    return {
        f"{name} at {place}": percentile(send(member, method, 1), 50)
        for name, method in [("a put", "Put"), ("a read", "Range")]
        for place, member in [("the leader", members[0]), ("a follower", members[1])]
    }


def apart(round_trip: float, network: Network, members: list[Member]) -> Figures:
    network.spread(round_trip)
    return medians(members)


def far_follower(network: Network, members: list[Member]) -> Figures:
    network.distances[members[2]] = FAR / 2
    return tails(members[0])


def far_leader(network: Network, members: list[Member]) -> Figures:
    network.distances[members[0]] = FAR / 2
    send(members[1], "Put", 40)
    calls = send(members[1], "Put", 1) + send(members[2], "Put", 1)
    return {"a put at the near members": percentile(calls, 50)}


def lossy(network: Network, members: list[Member]) -> Figures:
    network.spread(0.02)
    network.loss = 0.01
    return tails(members[0])


def pauses(_: Network, members: list[Member]) -> Figures:
    ended = threading.Event()

    def pause_in_turn() -> None:
        followers = itertools.cycle(members[1:])
        while not ended.wait(0.35):
            process = next(followers).process
            process.signal(signal.SIGSTOP)
            time.sleep(0.15)
            process.signal(signal.SIGCONT)

    threading.Thread(target=pause_in_turn, daemon=True).start()
    try:
        return tails(members[0])
    finally:
        ended.set()


def outage(place: int, how: int | None, network: Network, members: list[Member]) -> Figures:
    """The member at `place` gets the signal `how`, or else loses all its links."""
    victim = members[place]

    def strike() -> None:
        if how:
            victim.process.signal(how)
        else:
            network.cut = {link for link in itertools.product(members, members) if victim in link}

    threading.Timer(1 + random.random(), strike).start()
    calls = send(members[1], "Put", 5)
    answers = sorted(ended for sent, ended in calls if ended < sent + TIMEOUT)
    gaps = itertools.pairwise([*answers, max(sent for sent, _ in calls)])
    return {"time without service": max(later - earlier for earlier, later in gaps) * 1e3}


CONDITIONS: dict[str, Callable[[Network, list[Member]], Figures]] = {
    "zones": partial(apart, NEAR),
    "regions": partial(apart, 0.06),
    "lossy": lossy,
    "pauses": pauses,
    "far-follower": far_follower,
    "far-leader": far_leader,
    "leader-killed": partial(outage, 0, signal.SIGKILL),
    "leader-stopped": partial(outage, 0, signal.SIGTERM),
    "leader-vanishes": partial(outage, 0, None),
    "follower-killed": partial(outage, 2, signal.SIGKILL),
    "follower-vanishes": partial(outage, 2, None),
}


def one_round(store: Store, condition: str) -> Figures:
    with new_lab() as lab:
        network = Network(lab, store)
        network.spread(NEAR)
        places_leader = store == "laconic" and condition == "far-leader"
        flags = ["--leader-placement=true"] if places_leader else []
        return CONDITIONS[condition](network, found(network.members, *flags))


def print_distances(rounds: int, conditions: list[str]) -> None:
    print_head("condition", "figure", "etcd, ms", "Laconic, ms", "ratio")
    for name in conditions:
        pairs = [(one_round("etcd", name), one_round("laconic", name)) for _ in range(rounds)]
        for figure in pairs[0][0]:
            times = [statistics.median(pair[side][figure] for pair in pairs) for side in (0, 1)]
            ratio = statistics.median(ours[figure] / etcd[figure] for etcd, ours in pairs)
            print_row(f"`{name}`", figure, *map(rounded, times), f"{ratio:.2f}")


def main() -> None:
    if unknown := [name for name in sys.argv[2:] if name not in CONDITIONS]:
        sys.exit(f"there is no condition {unknown[0]}; there are {', '.join(CONDITIONS)}")
    isolate()
    print_distances(int(sys.argv[1]) if sys.argv[1:] else 3, sys.argv[2:] or list(CONDITIONS))


if __name__ == "__main__":
    main()
