"""A client of several endpoints that keeps writing, and remembers every failure."""

import itertools
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import grpc

from members import Lab, Member, until
from rpc import ALL, Client


def balanced(lab: Lab, members: Sequence[Member], **options: object) -> Client:
    """Uses all members in turn. It repeats only calls that HTTP/2 marks as not started."""
    target = "ipv4:" + ",".join(member.address for member in members)
    options |= {"lb_policy_name": "round_robin", "enable_retries": 1}
    return lab.connect(target, options=options)


class Load:
    def __init__(self, lab: Lab, members: Sequence[Member], **options: object) -> None:
        self.client, self.numbers = balanced(lab, members, **options), itertools.count()
        self.written: list[bytes] = []
        self.failures: list[str] = []
        self.stopped = threading.Event()
        self.lease = self.client.call("LeaseGrant", TTL=600).ID
        pool = lab.cleanup.enter_context(ThreadPoolExecutor(16))
        lab.cleanup.callback(self.stopped.set)
        self.jobs = [pool.submit(self.work) for _ in range(16)]

    def work(self) -> None:
        while not self.stopped.is_set():
            key = b"load %d" % next(self.numbers)
            try:
                self.client.put(key, key)
                self.written.append(key)
                assert self.client.get(key) == key
                assert self.client.renew(self.lease) == 600
            except grpc.RpcError as error:
                self.failures.append(f"{error.code().name}: {error.details()}")

    def progress(self) -> None:
        """Waits until 100 more writes have been acknowledged."""
        goal = len(self.written) + 100
        until(lambda: len(self.written) >= goal)

    def finish(self, members: Sequence[Member]) -> None:
        """Checks that each member has every acknowledged write, and none of them twice."""
        self.stopped.set()
        for job in self.jobs:
            job.result()
        for member in members:
            versions = {kv.key: kv.version for kv in member.client.call("Range", **ALL).kvs}
            assert [key for key in self.written if versions.get(key) != 1] == []
