"""Sends the same random requests to etcd 3.7 and Laconic, and compares all answers and events."""

import os
import random
from typing import Any

import grpc
import pytest
from google.protobuf.json_format import MessageToDict

from gateway import post, text
from members import Lab
from rpc import ALL, METHODS, Client, Fields, Message, Watch, fails
from users import CHEAP, enable, log_in

KEYS = [b"\0", b"a", b"a\0", b"ab", b"b", b"\xff"]
SEEDS = range(int(os.environ.get("SEEDS", 2)))
USERS, ROLES = ["ann", "bob", "eve"], ["one", "two", "three"]
PATHS = {
    "Range": "kv/range",
    "Put": "kv/put",
    "Txn": "kv/txn",
    "DeleteRange": "kv/deleterange",
    "Compact": "kv/compaction",
    "LeaseGrant": "lease/grant",
    "LeaseRevoke": "kv/lease/revoke",
    "LeaseTimeToLive": "lease/timetolive",
    "LeaseLeases": "lease/leases",
    "UserAdd": "auth/user/add",
    "UserGet": "auth/user/get",
    "UserList": "auth/user/list",
    "UserDelete": "auth/user/delete",
    "UserChangePassword": "auth/user/changepw",
    "UserGrantRole": "auth/user/grant",
    "UserRevokeRole": "auth/user/revoke",
    "RoleAdd": "auth/role/add",
    "RoleGet": "auth/role/get",
    "RoleList": "auth/role/list",
    "RoleDelete": "auth/role/delete",
    "RoleGrantPermission": "auth/role/grant",
    "RoleRevokePermission": "auth/role/revoke",
}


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

    def administration(self) -> tuple[str, Fields]:
        """No two ranges share their first key: etcd would then keep an outdated permission."""
        user, role = self.choice(USERS * 9 + [""]), self.choice(ROLES * 9 + [""])
        ends = b"", b"a\0", b"b", b"", b"\0", b""
        span = self.choice(
            [{"key": k, "range_end": end} for k, end in zip(KEYS, ends, strict=True)]
        )
        login = {"name": user, "password": user.upper() or "x"}
        permission = span | {"permType": self.choice([0, 1, 2, 2, 2])}
        weighted: list[tuple[int, str, Fields]] = [
            (6, "UserAdd", login),
            (2, "UserGet", {"name": user}),
            (1, "UserList", {}),
            (1, "UserDelete", {"name": user}),
            (1, "UserChangePassword", login),
            (12, "UserGrantRole", {"user": user, "role": role}),
            (2, "UserRevokeRole", {"name": user, "role": role}),
            (6, "RoleAdd", {"name": role}),
            (2, "RoleGet", {"role": role}),
            (1, "RoleList", {}),
            (1, "RoleDelete", {"role": role}),
            (25, "RoleGrantPermission", {"name": role, "perm": permission}),
            (3, "RoleRevokePermission", span | {"role": role}),
        ]
        return self.choices(weighted, [weight for weight, _, _ in weighted])[0][1:]

    def as_json(self, message: Message, fields: Fields) -> Fields:
        """Chooses among the spellings of protobuf's JSON mapping."""

        def spelt(field: Message, value: Any) -> Any:
            if isinstance(value, list):
                return [spelt(field, item) for item in value]
            if field.message_type:
                return self.as_json(field.message_type, value)
            if field.enum_type:
                return self.choice([value, field.enum_type.values_by_number[value].name])
            if type(value) is int:
                return self.choice([value, str(value)])
            return text(value) if isinstance(value, bytes) else value

        known = [(message.fields_by_name[name], value) for name, value in fields.items()]
        json = {self.choice([it.name, it.json_name]): spelt(it, value) for it, value in known}
        return json | self.some(unknown=[1, {"key": []}, None])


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


@pytest.mark.parametrize("seed", SEEDS)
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


def json_answer(address: str, method: str, fields: Fields) -> tuple[int, Fields]:
    status, body = post(address, PATHS[method], fields)
    for name in "cluster_id", "member_id", "raft_term":
        assert status != 200 or body["header"].pop(name).isdigit()
    if method == "LeaseTimeToLive":
        body["TTL"] = min(int(body["TTL"]), 1)
        body.get("keys", []).sort()
    body.get("leases", []).sort(key=str)
    # Laconic repeats the message under this key, for clients of etcd 3.5.
    assert body.pop("error", body.get("message")) == body.get("message")
    return status, body


@pytest.mark.parametrize("seed", SEEDS)
def test_random_json_requests_get_the_answers_of_etcd(lab: Lab, seed: int) -> None:
    etcd, ours, requests = lab.single(CHEAP, store="etcd"), lab.single(CHEAP), Requests(seed)
    for _ in range(600):
        method, fields = requests.administration() if requests.random() < 0.2 else requests.next()
        json = requests.as_json(METHODS[method].input_type, fields)
        expected = json_answer(etcd.address, method, json)
        assert json_answer(ours.address, method, json) == expected, f"{method} {json}"
        requests.revision = int(expected[1].get("header", {}).get("revision", requests.revision))


def has_empty_range(fields: Any) -> bool:
    """Whether etcd allows such a range depends on the shape of its tree of permissions."""
    if isinstance(fields, dict):
        end = fields.get("range_end", b"")
        is_empty = end not in (b"", b"\0") and end <= fields["key"]
        return is_empty or has_empty_range(list(fields.values()))
    return isinstance(fields, list) and any(map(has_empty_range, fields))


@pytest.mark.parametrize("seed", SEEDS)
def test_users_with_random_permissions_get_the_answers_of_etcd(lab: Lab, seed: int) -> None:
    members = lab.single(CHEAP, store="etcd"), lab.cluster(CHEAP, size=3 if seed % 2 else 1)[-1]
    clients = {"root": [enable(member.client) for member in members]}
    requests, outcomes = Requests(seed), []
    for _ in range(1_200):
        method, fields = requests.administration() if requests.random() < 0.2 else requests.next()
        name = requests.choice(list(clients))
        if has_empty_range(fields):
            name = "root"
        if method.startswith(("User", "Role")) and requests.random() < 0.8:
            name = "root"
        expected, ours = (answer(client, method, fields) for client in clients[name])
        assert ours == expected, f"{name}: {method} {fields}"
        requests.revision = int(expected.get("header", {}).get("revision", requests.revision))
        if "header" in expected and method in ("UserAdd", "UserChangePassword"):
            clients[fields["name"]] = [log_in(one.client, fields["name"]) for one in members]
        if "header" in expected and method == "UserDelete":
            del clients[fields["name"]]
        if name != "root":
            outcomes.append(expected.get("code"))
    assert min(outcomes.count(None), outcomes.count(grpc.StatusCode.PERMISSION_DENIED)) > 50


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


@pytest.mark.parametrize("target", ["KEY", "MOD", "VALUE"])
def test_keys_only_has_the_lease_only_if_sorted_by_value(client: Client, target: str) -> None:
    lease = client.put_leased(b"a", 600)
    (kv,) = client.call("Range", key=b"a", keys_only=True, sort_target=target).kvs
    assert kv.lease == (lease if target == "VALUE" else 0)


def test_transaction_reports_the_error_of_its_first_bad_operation(client: Client) -> None:
    future = {"request_range": {"key": b"a", "revision": 9}}
    keeps_value: Fields = {"request_put": {"key": b"a", "ignore_value": True}}
    with fails("OUT_OF_RANGE", "future revision"):
        client.call("Txn", success=[future, keeps_value])
    with fails("INVALID_ARGUMENT", "key not found"):
        client.call("Txn", success=[keeps_value, future])
    with fails("NOT_FOUND", "lease not found"):
        client.call("Txn", success=[{"request_put": keeps_value["request_put"] | {"lease": 9}}])
