"""Sends the same random requests to etcd and Laconic, and compares all answers and events."""

import os
import random
from typing import Any

import grpc
import pytest
from google.protobuf.json_format import MessageToDict

from members import Lab
from rpc import ALL, Client, Fields, Watch

KEYS = [b"\0", b"a", b"a\0", b"ab", b"b", b"\xff"]


class Requests(random.Random):
    revision = 1

    def some(self, **choices: list[Any]) -> Fields:
        """Sets about a quarter of the fields."""
        return {name: self.choice(one) for name, one in choices.items() if self.random() < 0.25}

    def key(self) -> bytes:
        return self.choice(KEYS * 20 + [b""])

    def span(self) -> Fields:
        return {"key": self.key(), "range_end": self.choice([b"", b"\0"] * 3 + KEYS)}

    def revisions(self) -> list[int]:
        return [-1, 0, 1, *range(self.revision - 9, self.revision + 2)]

    def range(self) -> Fields:
        fields = self.span() | self.some(
            limit=[-1, 1, 2, 3],
            revision=self.revisions(),
            keys_only=[True],
            count_only=[True, False],
            serializable=[True],
        )
        if self.random() < 0.5:
            fields |= {"sort_order": self.randrange(3), "sort_target": self.randrange(5)}
        if self.random() < 0.4:
            bounds = "min_mod", "max_mod", "min_create", "max_create"
            fields |= self.some(**{f"{bound}_revision": self.revisions() for bound in bounds})
        return fields

    def put(self) -> Fields:
        rarely = [True, False, False]
        fields = self.some(lease=[1, 2], prev_kv=[True], ignore_value=rarely, ignore_lease=rarely)
        return fields | {"key": self.key(), "value": self.choice([b"", b"1", b"2"])}

    def delete_range(self) -> Fields:
        return {"key": self.key()} | self.some(range_end=KEYS, prev_kv=[True])

    def compare(self) -> Fields:
        operands: list[Fields] = [
            {"version": self.randrange(3)},
            {"create_revision": self.choice(self.revisions())},
            {"mod_revision": self.choice(self.revisions())},
            {"value": self.choice([b"", b"1"])},
            {"lease": self.randrange(3)},
        ]
        target = self.randrange(5)
        operand = self.choice([operands[target]] * 20 + operands)
        return self.span() | operand | {"target": target, "result": self.randrange(4)}

    def operation(self) -> Fields:
        kind = self.choice(["range", "put"] * 3 + ["delete_range", "txn"])
        fields = getattr(self, kind)()
        if fields.get("revision", 0) < 0:
            # In a transaction, etcd calls this compacted, against its documentation.
            del fields["revision"]
        return {f"request_{kind}": fields}

    def txn(self) -> Fields:
        parts = {"compare": self.compare, "success": self.operation, "failure": self.operation}
        return {name: [make() for _ in range(self.randrange(4))] for name, make in parts.items()}

    def next(self) -> tuple[str, Fields]:
        lease = {"ID": self.choice([1, 2, -3])}
        weighted: list[tuple[int, str, Fields]] = [
            (10, "Range", self.range()),
            (10, "Put", self.put()),
            (12, "Txn", self.txn()),
            (2, "DeleteRange", self.delete_range()),
            (1, "Compact", {"revision": self.choice(self.revisions()), "physical": True}),
            (3, "LeaseGrant", lease | {"TTL": self.choice([900, 900, 10**10])}),
            (1, "LeaseRevoke", lease),
            (1, "LeaseTimeToLive", lease | {"keys": True}),
            (1, "LeaseLeases", {}),
        ]
        return self.choices(weighted, [weight for weight, _, _ in weighted])[0][1:]


def answer(client: Client, method: str, fields: Fields) -> Fields:
    """The response, without what depends on the member, the time or the order of a hash table."""
    try:
        response = client.call(method, **fields)
    except grpc.RpcError as error:
        return {"code": error.code(), "text": error.details()}
    for name in "cluster_id", "member_id", "raft_term":
        assert getattr(response.header, name)
        response.header.ClearField(name)
    if method == "LeaseTimeToLive":
        response.TTL = min(response.TTL, 1)
        response.keys.sort()
    if method == "LeaseLeases":
        response.leases.sort(key=lambda lease: lease.ID)
    return MessageToDict(response)


def events(client: Client, fields: Fields, last: int) -> list[Fields]:
    watch = Watch(client, **fields)
    found = [MessageToDict(event) for event in watch.through(last)]
    watch.responses.cancel()
    return found


@pytest.mark.parametrize("seed", range(int(os.environ.get("SEEDS", 2))))
def test_random_requests_get_the_answers_of_etcd(lab: Lab, seed: int) -> None:
    etcd = lab.single(store="etcd").client
    ours = lab.cluster("--snapshot-count=100", size=3 if seed % 2 else 1)[-1]
    requests, compacted = Requests(seed), 0

    def both(method: str, fields: Fields) -> bool:
        expected = answer(etcd, method, fields)
        assert answer(ours.client, method, fields) == expected, f"{method} {fields}"
        requests.revision = int(expected.get("header", {}).get("revision", requests.revision))
        return "header" in expected

    for batch in range(15):
        for _ in range(100):
            method, fields = requests.next()
            if both(method, fields) and method == "Compact":
                compacted = fields["revision"]
        if batch == 7:
            ours.restart()
        # These two writes mark the end for every watcher.
        both("Put", {"key": b"ab"})
        both("DeleteRange", {"key": b"ab"})
        fields = requests.choice([ALL, {"key": b"ab"}, {"key": b"a", "range_end": b"b"}])
        fields = fields | {"start_revision": compacted + 1, "prev_kv": batch % 3 > 0}
        fields |= requests.some(filters=[["NOPUT"], ["NODELETE"]])
        last = requests.revision - (fields.get("filters") == ["NODELETE"])
        assert events(ours.client, fields, last) == events(etcd, fields, last), fields


def test_watchers_are_created_and_cancelled_as_in_etcd(client: Client) -> None:
    watch = Watch(client, key=b"a", watch_id=1)
    steps: list[tuple[Fields, int, str]] = [
        ({"key": b"a"}, 0, ""),
        ({}, 2, ""),
        ({"watch_id": 1}, -1, "mvcc: duplicate watch ID provided on the WatchStream"),
        ({"key": b"b", "range_end": b"a"}, -1, "mvcc: watcher range is empty"),
    ]
    for fields, watch_id, reason in steps:
        watch.send(create_request=fields)
        response = watch.next()
        assert (response.watch_id, response.cancel_reason) == (watch_id, reason)
        assert (response.created, response.canceled) == (True, bool(reason))
    for watch_id in 7, 0:
        watch.send(cancel_request={"watch_id": watch_id})
    response = watch.next()
    assert (response.watch_id, response.canceled) == (0, True)
    client.put(b"a")
    assert watch.next().watch_id == 1
