"""A thin client for etcd's API. It never retries, so tests see every answer."""

import contextlib
import copy
import functools
import queue
from collections.abc import Iterator
from typing import Any

import grpc
import pytest
from aetcd.rpc import rpc_pb2

Message = Any
Fields = dict[str, Any]

PATIENCE = 90
"""Seconds to wait for something that must happen. Only a failing test waits that long."""

ALL: Fields = {"key": b"\0", "range_end": b"\0"}
METHODS = {
    method.name: method
    for service in rpc_pb2.DESCRIPTOR.services_by_name.values()
    for method in service.methods
}


def put(key: bytes, value: bytes = b"") -> Fields:
    """A put inside a transaction."""
    return {"request_put": {"key": key, "value": value}}


@contextlib.contextmanager
def fails(code: str, text: str) -> Iterator[None]:
    with pytest.raises(grpc.RpcError) as caught:
        yield
    assert caught.value.code().name == code, caught.value
    assert text in str(caught.value.details()), caught.value


class Client:
    """One connection to one member. `options` are those of a gRPC channel."""

    token: str | None = None

    def __init__(
        self,
        address: str,
        tls: grpc.ChannelCredentials | None = None,
        options: Fields | None = None,
    ) -> None:
        defaults = {
            "max_receive_message_length": -1,
            "initial_reconnect_backoff_ms": 100,
            "max_reconnect_backoff_ms": 200,
            "use_local_subchannel_pool": 1,
            "enable_http_proxy": 0,
            "enable_retries": 0,
        }
        pairs = [(f"grpc.{name}", value) for name, value in (defaults | (options or {})).items()]
        if tls:
            self.channel = grpc.secure_channel(address, tls, pairs)
        else:
            self.channel = grpc.insecure_channel(address, pairs)

    def using(self, token: str | None) -> Client:
        """A client on the same connection that sends this token."""
        client = copy.copy(self)
        client.token = token
        return client

    def method(self, name: str) -> Any:
        """A callable that takes requests as dictionaries."""
        method = METHODS[name]
        request = getattr(rpc_pb2, method.input_type.name)
        kind = self.channel.stream_stream if method.server_streaming else self.channel.unary_unary
        call: Any = kind(
            f"/{method.containing_service.full_name}/{name}",
            lambda fields: request(**fields).SerializeToString(),
            getattr(rpc_pb2, method.output_type.name).FromString,
        )
        if self.token is None:
            return call
        metadata = [("token", self.token)]
        with_token: Any = functools.partial(call, metadata=metadata)
        with_token.future = functools.partial(getattr(call, "future", call), metadata=metadata)
        return with_token

    def call(self, name: str, /, timeout: float = PATIENCE, **fields: Any) -> Message:
        return self.method(name)(fields, timeout=timeout)

    def put(self, key: bytes, value: bytes = b"", **fields: Any) -> int:
        """Returns the new revision."""
        return int(self.call("Put", key=key, value=value, **fields).header.revision)

    def get(self, key: bytes, **fields: Any) -> bytes | None:
        return next((kv.value for kv in self.call("Range", key=key, **fields).kvs), None)

    def put_leased(self, key: bytes, ttl: int) -> int:
        """Returns the ID of the key's new lease."""
        lease = int(self.call("LeaseGrant", TTL=ttl).ID)
        self.put(key, lease=lease)
        return lease

    def renew(self, lease: int, timeout: float = PATIENCE) -> int:
        return int(next(self.method("LeaseKeepAlive")(iter([{"ID": lease}]), timeout)).TTL)


class Watch:
    """A watch stream with a first watcher."""

    def __init__(self, client: Client, metadata: Any = None, **fields: Any) -> None:
        self.requests: queue.Queue[Fields | None] = queue.Queue()
        options = {"metadata": metadata} if metadata else {}
        self.responses = client.method("Watch")(iter(self.requests.get, None), **options)
        self.responses.add_done_callback(lambda _: self.requests.put(None))
        self.send(create_request=fields)
        self.created = self.next()

    def send(self, **request: Fields) -> None:
        self.requests.put(request)

    def next(self) -> Message:
        return next(self.responses)

    def through(self, revision: int) -> list[Message]:
        """The next events, until one has at least this revision."""
        events: list[Message] = []
        while not events or events[-1].kv.mod_revision < revision:
            response = self.next()
            assert not response.canceled, response
            events += response.events
        return events


def content(client: Client, oldest: int, revision: int = 0) -> list[Any]:
    """All that clients can see: the keys at several revisions, the events, and the leases."""
    revision = revision or client.call("Range", key=b"a").header.revision
    at = oldest, (oldest + revision) // 2, revision
    keys = [list(client.call("Range", revision=it, **ALL).kvs) for it in at]
    watch = Watch(client, start_revision=oldest + 1, prev_kv=True, **ALL)
    events = watch.through(revision) if revision > oldest else []
    events = [event for event in events if event.kv.mod_revision <= revision]
    leases = [it.ID for it in client.call("LeaseLeases").leases]
    held = [client.call("LeaseTimeToLive", ID=it, keys=True) for it in leases]
    return [revision, keys, events, {it.ID: (it.grantedTTL, sorted(it.keys)) for it in held}]
