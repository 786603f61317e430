"""The manual's procedures leave the doctor without a complaint about the present."""

import shutil
import signal
from collections.abc import Callable

import pytest

from advice import Operator, restart, running, writer
from members import Lab, Member, assert_same_keys, found, leader_first, stop, until
from snapshots import save

pytestmark = pytest.mark.usefixtures("undisturbed")
Procedure = Callable[[Operator, list[Member]], None]
"""It updates the list of members, which starts with the leader. The operator uses the second."""


def replace_a_dead_member(operator: Operator, members: list[Member]) -> None:
    dead, dead_id = members[0], members[0].id()
    stop(dead)
    shutil.rmtree(dead.directory)
    operator.trouble("missing_member")
    leader_first(members[1:])
    operator.shell(f"etcdctl member remove {dead_id:x}")
    operator.join(dead)


def add_and_promote(operator: Operator, members: list[Member]) -> None:
    new = Member(members[0].lab)
    new.start(env=operator.add(new, "--learner"))
    promote = f"etcdctl member promote {until(new.id):x}"
    until(lambda: "promoted in cluster" in operator.shell(promote, status=None))
    members.append(new)


def remove_one(operator: Operator, members: list[Member]) -> None:
    removed = members.pop()
    operator.shell(f"etcdctl member remove {removed.id():x}")
    removed.process.wait()


def restart_each(_: Operator, members: list[Member]) -> None:
    restart(members)


def back_up(operator: Operator, _: list[Member]) -> None:
    operator.shell("etcdctl snapshot save backup.db; mkdir backups; laconic backup backups")


def restore(_: Operator, members: list[Member]) -> None:
    file = save(members[0])
    stop(*members, how=signal.SIGTERM)
    for member in members:
        shutil.rmtree(member.directory)
    found(members, f"--restore={file}", "--bump-revision=1000000000", "--mark-compacted")


@pytest.mark.parametrize(
    ("procedure", "size"),
    [
        (replace_a_dead_member, 3),
        (restart_each, 3),
        pytest.param(add_and_promote, 3, marks=pytest.mark.extended),
        pytest.param(remove_one, 5, marks=pytest.mark.extended),
        pytest.param(back_up, 3, marks=pytest.mark.extended),
        pytest.param(restore, 3, marks=pytest.mark.extended),
    ],
)
def test_a_procedure_leaves_no_complaint(lab: Lab, procedure: Procedure, size: int) -> None:
    members = lab.cluster(size=size)
    operator, write = Operator(members[1]), writer(members[1])
    with running(write):
        operator.sees_it_end(write, rounds=3)
        procedure(operator, members)
        operator.sees_it_end(write)
    assert_same_keys(members)
