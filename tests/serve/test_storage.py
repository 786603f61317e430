"""Values on disk: full disks, damage, and the space that a clean-up frees."""

import os

import pytest

from members import Lab, Member, assert_same_keys, directory_bytes, found, run, until
from rpc import PATIENCE, fails

VALUE_BYTES = 100_000


def value_of(number: int) -> bytes:
    return number.to_bytes(4, "big") * (VALUE_BYTES // 4)


def assert_values(member: Member, numbers: range) -> None:
    for number in numbers:
        (kv,) = member.client.call("Range", key=b"%05d" % number).kvs
        assert kv.value == value_of(number)


@pytest.mark.parametrize("size", [1, 3])
def test_disks_that_the_store_fills_raise_the_alarm_and_can_be_freed(lab: Lab, size: int) -> None:
    members = [Member(lab) for _ in range(size)]
    for member in members:
        member.directory.mkdir()
        run("mount", "-t", "tmpfs", "-o", "size=128m", "disk", member.directory)
        lab.cleanup.callback(run, "umount", "--lazy", member.directory)
    client, stored = found(members)[0].client, 0
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        for stored in range(2_000):
            client.put(b"%05d" % stored, value_of(stored))
    assert stored > 800
    members[-1].restart()
    assert_values(members[-1], range(stored))
    # Each file keeps a third of its values, so the clean-up must copy them on a full disk.
    for number in range(stored):
        if number % 3:
            revision = client.call("DeleteRange", key=b"%05d" % number).header.revision
    client.call("Compact", revision=revision)
    for member in members:
        member.client.call("Range", key=b"a")
        member.client.call("Defragment")
    until(lambda: all(directory_bytes(member) < 64 << 20 for member in members))
    members[0].etcdctl("alarm", "disarm")
    client.put(b"again")
    assert_values(members[0], range(0, stored, 3))
    assert_same_keys(members)


def test_r61_a_damaged_value_fails_its_read_and_can_be_replaced(lab: Lab) -> None:
    member = lab.single()
    for number in range(1, 100):
        member.client.put(b"%05d" % number, value_of(number))
    member.client.call("Defragment")
    with (member.files / "log-00000001").open("r+b") as file:
        os.pwrite(file.fileno(), b"x", VALUE_BYTES // 2)
    member.restart()
    with fails("DATA_LOSS", "cannot read a value"):
        member.client.call("Range", key=b"00001")
    member.process.wait_for("log-00000001: cannot read the value at byte")
    with fails("DATA_LOSS", "cannot read a value"):
        list(member.client.method("Snapshot")(iter([{}]), PATIENCE))
    member.client.put(b"00001", value_of(1))
    assert_values(member, range(1, 100))
