"""Runs several clients against etcd and Laconic, and prints a table of the differences."""

import os
import re
import signal
import sys

import pytest

from members import HERE, TOOLS, Lab, Member, Store, etcdctl, run, until
from rpc import ALL

PROGRAMS: dict[str, list[object]] = {
    "Rust": [TOOLS / "rust-client/bin/rust-client"],
    "Python": [sys.executable, HERE / "clients/python_client.py"],
    "Node": ["node", HERE / "clients/node_client.js"],
}
ETCDCTL_VERSIONS = {"etcdctl 3.4": "etcdctl", "etcdctl 3.7": TOOLS / "etcd-3.7/etcdctl"}
ETCDCTL = [
    "put a 1",
    "put ab 2",
    "put a 3 --prev-kv",
    "put a --ignore-value",
    "put a 1 --lease=9",
    "get a --prefix --limit=1 -w json",
    "get a --from-key --keys-only --order=DESCEND",
    "get a --rev=2 --consistency=s",
    "get a --rev=99",
    "txn",
    "compaction 4",
    "get a --rev=2",
    "watch a --rev=2",
    "del a --prefix --prev-kv",
    "lease list",
    "lease timetolive 9",
    "lease keep-alive --once 9",
    "lease revoke 9",
    "lock name echo locked",
    "member remove 9",
    "member promote 9",
    "member update 9 --peer-urls=http://127.0.0.1:9",
    "move-leader 9",
    "alarm list",
    "alarm disarm",
    "defrag",
    "endpoint health",
    "endpoint hashkv",
    "user list",
    "role list",
]
TXN = 'value("a") = "3"\n\nput b 1\nget a\n\ndel a\n\n'
DOCUMENTED = {name: {"endpoint hashkv"} for name in ETCDCTL_VERSIONS} | {
    "Rust": {"revision of that lock"}
}
"""The differences that docs/reference/etcd-differences.md lists."""

VARYING = r'(cluster_id|member_id|raft_term)\W+\d+|127.0.0.1:\d+|took[ =]+\S+|\{"level".*'


def results(client: str, member: Member) -> list[tuple[str, str]]:
    if client in ETCDCTL_VERSIONS:
        command = ETCDCTL_VERSIONS[client], *etcdctl(member.url)[1:]
        rows = [[step, run(*command, *step.split(), status=None, input=TXN)] for step in ETCDCTL]
    else:
        modules = {"NODE_PATH": str(TOOLS / "node-client/node_modules"), "NODE_NO_WARNINGS": "1"}
        output = run(*PROGRAMS[client], member.address, env=os.environ | modules)
        rows = [line.split("\t") for line in output.splitlines()]
    return [(step, " ".join(re.sub(VARYING, "", result).split())) for step, result in rows]


@pytest.mark.parametrize(
    "name", [*ETCDCTL_VERSIONS, "Python", "Node", pytest.param("Rust", marks=pytest.mark.extended)]
)
def test_clients_see_only_the_documented_differences(lab: Lab, name: str) -> None:
    theirs, ours = results(name, lab.single(store="etcd")), results(name, lab.single())
    pairs = [pair for pair in zip(theirs, ours, strict=True) if pair[0] != pair[1]]
    print("| client | step | etcd | Laconic |\n| --- | --- | --- | --- |")
    print(f"| {name} | {len(ours) - len(pairs)} of {len(ours)} | same | same |")
    for (step, expected), (_, found) in pairs:
        print(f"| {name} | {step} | {expected} | {found} |")
    different = {step for (step, _), _ in pairs}
    assert different == DOCUMENTED.get(name, set())


def test_etcdctl_elects_one_candidate_at_a_time(lab: Lab, store: Store) -> None:
    _, one, other = lab.cluster(store=store)
    first = lab.spawn("first", *etcdctl(one.url), "elect", "vote", "first")
    first.wait_for("first")
    second = lab.spawn("second", *etcdctl(other.url), "elect", "vote", "second")
    until(lambda: other.client.call("Range", **ALL).count == 2)
    assert "second" not in second.log()
    first.signal(signal.SIGINT)
    second.wait_for("second")


def test_etcdctl_sends_a_url_as_the_authority_of_maintenance_calls(lab: Lab) -> None:
    assert len(lab.cluster()[0].etcdctl("endpoint", "status", "--cluster").splitlines()) == 3
