"""Under one cluster ID, the term never goes back. Patroni rejects a member that breaks this."""

import shutil

import pytest

from guides import NAMES, Machines, blocks
from members import COMMANDS, ROOT, Lab, Store, found, move_leader, run, stop, until
from snapshots import save


def test_r57_each_restore_has_another_cluster_id(lab: Lab, store: Store) -> None:
    members = lab.cluster(store=store)
    seen = {members[0].client.call("Put", key=b"a").header.cluster_id}
    flags = {it: [word for word in it.command if word.startswith("--")] for it in members}
    for _ in range(2):
        file = save(members[0])
        stop(*members)
        for member in members:
            shutil.rmtree(member.directory)
            member.command = COMMANDS["laconic"] + flags[member]
        found(members, f"--restore={file}")
        (new,) = {it.client.call("Put", key=b"a").header.cluster_id for it in members}
        assert new not in seen
        seen.add(new)

    # A founder that has lost its directory must still recognise its cluster.
    stop(lost := members[0])
    shutil.rmtree(lost.directory)
    assert "already been bootstrapped" in run(*COMMANDS["laconic"], *flags[lost], status=4)


@pytest.mark.extended
def test_r57_each_move_has_another_cluster_id(lab: Lab) -> None:
    machines = Machines(lab)
    machines.start_etcd()
    machines.shell(blocks("move", "Install Laconic beside etcd"))

    def cluster_id() -> int:
        return int(until(lambda: machines.client("m1").call("Put", key=b"a")).header.cluster_id)

    seen = {cluster_id()}
    for direction in "to-laconic", "to-etcd":
        run(ROOT / "deploy/laconic-move", direction, *NAMES, env=machines.variables)
        seen.add(cluster_id())
    assert len(seen) == 3


def test_r57_forced_cluster_skips_the_terms_that_its_member_has_missed(lab: Lab) -> None:
    *others, survivor = lab.cluster()
    stop(survivor)
    for member in others * 3:
        move_leader(others, member)
    term = others[0].client.call("Put", key=b"a").header.raft_term
    stop(*others)
    survivor.start("--force-new-cluster")
    survivor.wait_until_ready()
    assert survivor.client.call("Put", key=b"a").header.raft_term > term
