"""Keeps the logs of healthy clusters of etcd in tests/incidents/etcd-logs.

The doctor's test `healthy` cuts these logs. It reads kept files, so that each run is the same.
"""

import re
import signal
import tarfile
import time

import pytest

from advice import Operator, restart, running, writer
from members import ROOT, Lab, Member, Store, initial_cluster, move_leader, stop, until

KEPT = ROOT / "tests/incidents/etcd-logs"
PAUSE_SECONDS = 8
"""Longer than etcd waits before it warns of a missing member, or of a missing leader."""


def change_members(at: Member, command: str) -> str:
    """etcd refuses a change until the members have been connected for five seconds."""

    def attempt() -> str | None:
        time.sleep(1)
        output = Operator(at).shell(f"etcdctl member {command}", status=None)
        return None if "Error" in output else output

    return until(attempt)


def join(new: Member, others: list[Member], *options: str) -> None:
    change_members(others[0], " ".join(["add", new.name, f"--peer-urls={new.peer_url}", *options]))
    time.sleep(PAUSE_SECONDS)
    new.start(initial_cluster([*others, new]), "--initial-cluster-state=existing")
    until(lambda: new.client.call("Range", key=b"a", serializable=True))


def keep(name: str, members: list[Member]) -> None:
    time.sleep(PAUSE_SECONDS)
    running_members = [member for member in members if member.process.child.poll() is None]
    for member in running_members:
        stop(member, how=signal.SIGTERM)

    KEPT.mkdir(exist_ok=True)
    with tarfile.open(KEPT / f"{name}.tar.gz", "w:gz") as archive:
        for member in members:
            log = member.process.log().replace(str(member.lab.directory), "/var/lib/etcd")
            assert not re.search("slow fdatasync|sync duration", log), "the machine is too busy"
            member.process.path.write_text(log)
            archive.add(member.process.path, member.process.path.name)


@pytest.mark.parametrize("version", ["etcd-3.4", "etcd-3.5", "etcd"])
def test_three_members_are_restarted_and_replaced(lab: Lab, version: Store) -> None:
    a, b, c, d, e = members = [Member(lab, version) for _ in range(5)]
    for founder in a, b, c:
        founder.start(initial_cluster([a, b, c]))
        time.sleep(PAUSE_SECONDS)

    with running(writer(c), 0.5):
        restart([a, b, c])
        for member in a, b, c:
            stop(member, how=signal.SIGTERM)
            time.sleep(PAUSE_SECONDS)
            member.start()
            member.wait_until_ready()

        # A learner takes the place of a member that is removed while it runs.
        join(d, [a, b, c], "--learner")
        change_members(c, f"promote {d.id():x}")
        # Writes would wait for an election if the leader were removed.
        move_leader([a, b, c, d], c)
        change_members(c, f"remove {a.id():x}")
        a.process.wait()

        # This member is stopped and removed before its successor is added.
        former = b.id()
        stop(b, how=signal.SIGTERM)
        time.sleep(PAUSE_SECONDS)
        change_members(c, f"remove {former:x}")
        join(e, [c, d])
    keep(f"{version}-replaced", members)


@pytest.mark.parametrize("version", ["etcd-3.4", "etcd-3.5", "etcd"])
def test_one_member_grows_to_three_and_all_are_restarted(lab: Lab, version: Store) -> None:
    a, b, c = members = [Member(lab, version) for _ in range(3)]
    a.start(initial_cluster([a]))
    a.wait_until_ready()
    join(b, [a])
    join(c, [a, b])

    time.sleep(PAUSE_SECONDS)
    for member in members:
        stop(member, how=signal.SIGTERM)
    for member in members:
        member.start()
        time.sleep(PAUSE_SECONDS)
    keep(f"{version}-grown", members)
