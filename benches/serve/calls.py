"""Times each call of etcd's API on etcd and on Laconic, worst first: `calls [ROUNDS [SETUP...]]`.

Unlike `race`, all calls of a round share one cluster, so that a large store is filled only once.
"""

import shutil
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from driving import QUOTA, Access, new_lab, print_head, print_row, result, rounded, start

from certificates import Authority
from members import TOOLS, Lab, Member, Store, found, initial_cluster, isolate, run, stop, until

SECONDS = 1
KEYS = 20_000
MISSED_KEYS = 50_000
"""What the cluster stores while a member is down."""


@dataclass(frozen=True)
class Setup:
    objects: int = 0
    """The values of 4 KiB that the store has before the first call."""
    is_secure: bool = False


SETUPS = {"small": Setup(), "tls-users": Setup(is_secure=True), "gigabyte": Setup(250_000)}


@dataclass(frozen=True)
class Call:
    operation: str
    in_flight: int
    size: int = KEYS


READS = {
    "a snapshot": Call("snapshot", 1, 0),
    "one get at a time": Call("read", 1),
    "64 gets": Call("read", 64),
    "16 serializable gets": Call("serializable", 16),
    "4 pages of 500": Call("page", 4),
    "a list of 20,000": Call("list", 1),
    "4 counts of 20,000": Call("count", 4),
    "the newest of 20,000": Call("newest", 2),
    "status": Call("status", 4),
    "member list": Call("members", 4, 1),
    "serializable member list": Call("members", 4, 0),
}
WRITES = {
    "one put at a time": Call("put", 1, 256),
    "16 puts": Call("put", 16, 256),
    "64 updates": Call("update", 64, 2_048),
    "100 puts and their delete": Call("put-and-delete", 4),
    "grant, put and revoke": Call("lease", 16),
    "16 renewals": Call("renew", 16),
    "a lock with 8 contenders": Call("lock", 8),
    "5,000 old events": Call("history", 2, 5_000),
    "an event for 1,000 watchers": Call("fan-out", 1, 1_000),
}
OVER_HTTP = {
    "16 JSON puts": Call("http-put", 16),
    "16 JSON gets": Call("http-get", 16),
    "4 JSON pages of 200": Call("http-page", 4),
    "the page of metrics": Call("http-metrics", 1),
}
WITH_USERS = {"2 logins": Call("login", 2)}


def per_second(work: Callable[[], object]) -> float:
    began = time.perf_counter()
    work()
    return 1 / (time.perf_counter() - began)


def secure_cluster(lab: Lab, store: Store) -> tuple[list[Member], Access]:
    authority = Authority(lab, "ours")
    members = found([authority.member(store=store) for _ in range(3)], QUOTA)
    call = members[0].client.call
    call("UserAdd", name="root", password="root")
    call("UserGrantRole", user="root", role="root")
    call("AuthEnable")
    return members, Access(authority, logs_in=True)


def rate(call: Call, members: list[Member], access: Access) -> float:
    row = result(start(call.operation, call.in_flight, SECONDS, call.size, members, access))
    assert row["errors"] == 0, f"{row['errors']} requests of {call.operation} failed"
    return row["rate"]


def restore(lab: Lab, store: Store, backup: str) -> None:
    """Starts a new member from the backup, and waits for its first answer."""
    member = Member(lab, store)
    flags = [initial_cluster([member]), QUOTA]
    if store == "laconic":
        flags.append(f"--restore={backup}")
    else:
        own = "--name", "--data-dir", "--initial-advertise-peer-urls"
        identity = [flag for flag in member.command if flag.startswith(own)]
        run(TOOLS / "etcd-3.7/etcdutl", "snapshot", "restore", backup, flags[0], *identity)
    member.start(*flags)
    member.wait_until_ready()
    stop(member)
    shutil.rmtree(member.directory)


def catch_up(member: Member, revision: int) -> None:
    member.start()
    until(lambda: member.lab.connect(member.address).call("Status", 1).header.revision >= revision)


def operations(lab: Lab, store: Store, members: list[Member]) -> Iterator[tuple[str, float]]:
    """What an operator does, with the tools of the store."""
    leader, follower, _ = members
    backup = str(lab.directory / "backup.db")
    save = TOOLS / "etcd-3.7/etcdctl", f"--endpoints={leader.url}", "snapshot", "save", backup
    yield "`etcdctl snapshot save`", per_second(lambda: run(*save))
    yield "a restore", per_second(lambda: restore(lab, store, backup))

    stop(follower)
    start("keys", 0, 0, MISSED_KEYS, [leader])
    revision = leader.client.put(b"last")
    yield "a restart and catch-up", per_second(lambda: catch_up(follower, revision))


def one_round(store: Store, setup: Setup) -> Iterator[tuple[str, float]]:
    with new_lab() as lab:
        if setup.is_secure:
            members, access = secure_cluster(lab, store)
        else:
            members, access = lab.cluster(QUOTA, store=store), Access()
        start("objects", 0, 0, setup.objects, members, access)
        start("keys", 0, 0, KEYS, members, access)

        # These and the reads come before the writes, because a faster store would then be larger.
        if not setup.is_secure:
            yield from operations(lab, store, members)
        calls = READS | (WITH_USERS if setup.is_secure else OVER_HTTP) | WRITES
        for name, call in calls.items():
            yield name, rate(call, members, access)


def print_calls(rounds: int, setups: list[str]) -> None:
    pairs = defaultdict(list)
    for setup in setups:
        for _ in range(rounds):
            etcd = dict(one_round("etcd", SETUPS[setup]))
            for name, ours in one_round("laconic", SETUPS[setup]):
                pairs[name, setup].append((etcd[name], ours, ours / etcd[name]))

    medians = {
        key: list(map(statistics.median, zip(*it, strict=True))) for key, it in pairs.items()
    }
    print_head("call", "setup", "etcd, per second", "Laconic", "ratio")
    for key, (theirs, ours, ratio) in sorted(medians.items(), key=lambda row: row[1][-1]):
        print_row(*key, rounded(theirs), rounded(ours), f"{ratio:.2f}")


def main() -> None:
    if unknown := [name for name in sys.argv[2:] if name not in SETUPS]:
        sys.exit(f"there is no setup {unknown[0]}; there are {', '.join(SETUPS)}")
    isolate()
    print_calls(int(sys.argv[1]) if sys.argv[1:] else 3, sys.argv[2:] or list(SETUPS))


if __name__ == "__main__":
    main()
