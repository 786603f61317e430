"""Clients that read, write, watch and hold leases at every member, and record a history."""

import contextlib
import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import grpc

from history import Event, History, Operation
from members import Lab, Member, until
from rpc import ALL, Client, Fields, Message, Watch, put

TIMEOUT = 2
TTL = 3


def event_of(event: Message) -> Event:
    return Event(event.kv.mod_revision, event.kv.key, event.kv.value)


class Workload:
    def __init__(self, lab: Lab, members: list[Member], serializable: bool = False) -> None:
        self.history, self.serializable = History(), serializable
        self.numbers = itertools.count()
        self.stopped, self.closed = threading.Event(), threading.Event()
        pool = lab.cleanup.enter_context(ThreadPoolExecutor(20))
        self.clients = [lab.connect(member.address) for member in members]
        lab.cleanup.callback(self.stopped.set)
        lab.cleanup.callback(self.closed.set)
        jobs = itertools.product([self.read, self.write, self.hold_leases], self.clients)
        self.jobs = [pool.submit(job, client) for job, client in jobs]
        for client in self.clients:
            pool.submit(self.watch, client)

    def perform(self, client: Client, operation: Operation) -> None:
        self.history.operations.append(operation)
        key = operation.key
        read = {"request_range": {"key": key, "serializable": self.serializable}}
        txn: Fields = {"success": [read], "failure": [read]}
        if operation.value:
            txn["success"].append(put(key, operation.value))
        if operation.expected:
            txn["compare"] = [{"key": key, "target": "VALUE", "value": operation.expected}]
        with contextlib.suppress(grpc.RpcError):
            response = client.call("Txn", TIMEOUT, **txn)
            operation.ended, operation.revision = time.monotonic(), response.header.revision
            operation.read = b"".join(kv.value for kv in response.responses[0].response_range.kvs)

    def read(self, client: Client) -> None:
        while not self.stopped.wait(0.04):
            self.perform(client, Operation(random.choice([b"a", b"b"]), time.monotonic()))

    def write(self, client: Client) -> None:
        last: dict[bytes, bytes] = {}
        while not self.stopped.wait(0.04):
            key, value = random.choice([b"a", b"b"]), b"%d" % next(self.numbers)
            expected, last[key] = random.choice([None, last.get(key)]), value
            self.perform(client, Operation(key, time.monotonic(), value, expected))

    def hold_leases(self, client: Client) -> None:
        """Renews each lease for a while, and then lets it expire."""
        while not self.stopped.wait(0.1):
            key = b"lease %d" % next(self.numbers)
            self.history.promised[key] = time.monotonic() + TTL
            with contextlib.suppress(grpc.RpcError):
                lease = client.call("LeaseGrant", TIMEOUT, TTL=TTL).ID
                client.put(key, b"held", lease=lease, timeout=TIMEOUT)
                while random.random() < 0.9 and not self.stopped.wait(0.3):
                    sent = time.monotonic()
                    if client.renew(lease, TIMEOUT):
                        self.history.promised[key] = sent + TTL

    def watch(self, client: Client) -> None:
        events: list[Event] = []
        self.history.watches.append(events)
        while not self.closed.wait(0.1):
            with contextlib.suppress(grpc.RpcError):
                start = events[-1].revision + 1 if events else 1
                for response in Watch(client, start_revision=start, **ALL).responses:
                    for event in map(event_of, response.events):
                        if not event.value:
                            self.history.deleted.setdefault(event.key, time.monotonic())
                        events.append(event)

    def progress(self) -> None:
        """Waits until 40 more writes have been answered."""
        operations, first = self.history.operations, len(self.history.operations)
        until(lambda: sum(bool(one.value and one.revision) for one in operations[first:]) >= 40)

    def finish(self) -> History:
        self.stopped.set()
        for job in self.jobs:
            job.result()
        client, history = self.clients[0], self.history
        until(lambda: not client.call("LeaseLeases").leases)
        last = client.call("Range", **ALL).header.revision
        until(lambda: all(watch[-1].revision >= last for watch in history.watches))
        history.log = list(map(event_of, Watch(client, start_revision=1, **ALL).through(last)))
        return history
