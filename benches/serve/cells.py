"""Runs three cells of the controller's table on real processes, beside etcd.

docs/internals/store-design.md describes the method.
"""

import tempfile
import time
from pathlib import Path

from budget import independent_writes, trace_syncs
from members import Lab, Member, Store, found, isolate, until
from network import Network

SECONDS = 10
CELLS = (0.2, 0.1, "idle"), (20, 5, "steady"), (150, 40, "bursty")
"""The round trip and the sync in milliseconds, and the load."""


def work(leader: Member, load: str, seconds: int) -> None:
    end = time.monotonic() + seconds
    if load == "steady":
        independent_writes(leader, 50 * seconds, 50)
    for left in reversed(range(seconds if load == "bursty" else 0)):
        independent_writes(leader, 20, 500)
        time.sleep(max(0, end - left - time.monotonic()))
    time.sleep(max(0, end - time.monotonic()))


def measure(lab: Lab, store: Store, trip: float, sync: float, load: str) -> str:
    network = Network(lab, store)
    leader, *others = members = found(network.members, *["--batch-wait=50ms"] * (store != "etcd"))
    network.delay = trip / 2_000
    slow = "-e", f"inject=fsync,fdatasync:delay_enter={int(sync * 1_000)}"
    files = [trace_syncs(lab, member, *slow)[1] for member in members]

    def counts() -> tuple[int, int]:
        return network.data_packets, sum(file.read_text().count("sync(") for file in files)

    work(leader, load, SECONDS)
    before = counts()
    work(leader, load, SECONDS)
    packets, syncs = ((new - old) / SECONDS for old, new in zip(before, counts(), strict=True))

    # Clients that wait would hasten Laconic's election, so only the status is read.
    old, cut_at = leader.id(), time.monotonic()
    network.cut = {pair for other in others for pair in ((leader, other), (other, leader))}
    until(lambda: others[0].client.call("Status").leader not in (0, old))
    return f"{packets:.1f} | {syncs:.1f} | {time.monotonic() - cut_at:.1f}"


def main() -> None:
    isolate()
    print("| round trip, ms | sync, ms | load | store | packets/s | syncs/s | failover, s |")
    print("| --- " * 7 + "|")
    stores: list[Store] = ["etcd", "laconic"]
    for trip, sync, load in CELLS:
        for store in stores:
            with tempfile.TemporaryDirectory() as directory, (lab := Lab(Path(directory))).cleanup:
                figures = measure(lab, store, trip, sync, load)
            print(f"| {trip} | {sync} | {load} | {store} | {figures} |", flush=True)


if __name__ == "__main__":
    main()
