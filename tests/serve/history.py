"""Checks what clients saw. Revisions claim an order, so linearizability needs no search."""

import math
from dataclasses import dataclass, field
from typing import NamedTuple


class Event(NamedTuple):
    revision: int
    key: bytes
    value: bytes
    """Empty for a deletion."""


@dataclass
class Operation:
    """Reads `key`. Also writes a unique `value`, unless the key differs from `expected`."""

    key: bytes
    began: float
    value: bytes | None = None
    expected: bytes | None = None
    ended: float = math.inf
    revision: int | None = None
    """`None` if the outcome is unknown."""
    read: bytes = b""


@dataclass
class History:
    log: list[Event] = field(default_factory=list)
    """All events, read after the faults."""
    operations: list[Operation] = field(default_factory=list)
    watches: list[list[Event]] = field(default_factory=list)
    promised: dict[bytes, float] = field(default_factory=dict)
    """For each leased key, the time until which it must exist."""
    deleted: dict[bytes, float] = field(default_factory=dict)
    """When a watcher first saw each deletion."""

    def check(self) -> None:
        revisions = [event.revision for event in self.log]
        assert revisions == list(range(2, len(revisions) + 2)), "the log has a gap"
        for watch in self.watches:
            assert watch == self.log, "a watch missed or repeated an event"
        for key, time in self.deleted.items():
            assert time >= self.promised[key], f"the lease of {key!r} expired early"
        latest_start = -math.inf
        for operation in self.replay():
            latest_start = max(latest_start, operation.began)
            assert operation.ended >= latest_start, f"a stale operation precedes {operation}"

    def replay(self) -> list[Operation]:
        """Checks each result against the log. Returns the operations in the claimed order."""
        unused = {one.value: one for one in self.operations if one.value}
        states: dict[int, dict[bytes, bytes]] = {1: {}}
        order = []
        for revision, key, value in self.log:
            states[revision] = states[revision - 1] | {key: value}
            if key in self.promised:
                continue
            write, before = unused.pop(value, None), states[revision - 1].get(key, b"")
            assert write and write.key == key, f"{value!r} was invented or written twice"
            assert write.expected in (None, before), f"wrong comparison: {write}"
            if write.revision:
                assert (write.revision, write.read) == (revision, before), f"wrong result: {write}"
            order.append((revision, -math.inf, write))
        for one in self.operations:
            if one.revision and (one.value is None or one.value in unused):
                assert not one.value or one.expected not in (None, one.read), f"lost write: {one}"
                assert one.read == states[one.revision].get(one.key, b""), f"wrong result: {one}"
                order.append((one.revision, one.began, one))
        return [place[2] for place in sorted(order, key=lambda place: place[:2])]
