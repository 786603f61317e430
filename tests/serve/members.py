"""Starts and stops members of Laconic and etcd."""

import contextlib
import ctypes
import http.client
import itertools
import os
import signal
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Literal

import grpc

from rpc import PATIENCE, Client

Store = Literal["laconic", "etcd", "etcd-3.6", "etcd-3.5", "etcd-3.4"]
"""`etcd` is 3.7, the version that Laconic reports."""

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
LACONIC = os.path.abspath(os.environ.get("LACONIC", ROOT / "laconic"))
TOOLS = ROOT / "target/tools"
"""What `tests/tools` has installed."""
COMMANDS: dict[Store, list[str]] = {
    "laconic": [LACONIC, "serve"],
    "etcd": [f"{TOOLS}/etcd-3.7/etcd"],
    "etcd-3.6": [f"{TOOLS}/etcd-3.6/etcd"],
    "etcd-3.5": [f"{TOOLS}/etcd-3.5/etcd"],
    "etcd-3.4": ["etcd"],
}
ETCD_VERSIONS: list[Store] = ["etcd-3.4", "etcd-3.6", "etcd"]
PORTS = itertools.count(10_000, 10)
"""Blocks of ports below the ephemeral ones. They are free after `isolate`."""


def isolate() -> None:
    """Gives this thread and its children their own network and mounts."""
    new_network, new_mounts = 0x4000_0000, 0x2_0000
    assert ctypes.CDLL(None).unshare(new_network | new_mounts) == 0, "namespaces need root"
    run("mount", "--make-rprivate", "/")
    run("ip", "link", "set", "lo", "up")
    for name in list(os.environ):
        if name.lower().endswith("_proxy") or name.startswith("ETCD"):
            del os.environ[name]


def run(*command: object, status: int | None = 0, **options: Any) -> str:
    """Runs a command, checks its exit status unless that is `None`, and returns all its output."""
    words = [str(word) for word in command]
    done = subprocess.run(words, capture_output=True, text=True, timeout=300, **options)
    output = str(done.stdout + done.stderr)
    assert status in (None, done.returncode), f"{words}: status {done.returncode}\n{output}"
    return output


class NoSeries(AssertionError):
    """A page of metrics lacks a series. Many series appear only with their first event."""


def until[T](condition: Callable[[], T | None]) -> T:
    """Polls until the result is true. A failed request or a missing series counts as false."""
    deadline, failure = time.monotonic() + PATIENCE, None
    while time.monotonic() < deadline:
        try:
            if result := condition():
                return result
        except (grpc.RpcError, OSError, NoSeries) as error:
            failure = error
        time.sleep(0.1)
    raise AssertionError(f"the condition stayed false; last error: {failure}")


def page(address: str, path: str) -> tuple[int, str]:
    with contextlib.closing(http.client.HTTPConnection(address, timeout=PATIENCE)) as connection:
        connection.request("GET", path)
        response = connection.getresponse()
        return response.status, response.read().decode()


def metric(address: str, name: str, *labels: str) -> float:
    """The sum of the series with this name that have all these label values."""
    rows = [line.rpartition(" ") for line in page(address, "/metrics")[1].splitlines()]
    values = [
        float(value)
        for series, _, value in rows
        if series.partition("{")[0] == name and all(f'"{label}"' in series for label in labels)
    ]
    if not values:
        raise NoSeries(f"there is no series {name} {labels}")
    return sum(values)


class Process:
    """A program that appends its output to a file."""

    def __init__(self, log: Path, *command: object, **options: Any) -> None:
        self.path = log
        with log.open("a") as output:
            words = [str(word) for word in command]
            self.child = subprocess.Popen(words, stdout=output, stderr=output, **options)

    def log(self) -> str:
        return self.path.read_text()

    def wait_for(self, text: str) -> None:
        until(lambda: text in self.log() or self.child.poll() is not None)
        assert text in self.log(), self.log()

    def wait(self) -> int:
        return self.child.wait(PATIENCE)

    def signal(self, number: int) -> None:
        self.child.send_signal(number)

    def kill(self) -> None:
        self.child.kill()
        self.wait()

    @contextlib.contextmanager
    def thread_stopped(self, name: str) -> Iterator[None]:
        """Stops one thread as a debugger does, because a signal would stop all."""
        threads = Path(f"/proc/{self.child.pid}/task").iterdir()
        (thread,) = (int(it.name) for it in threads if (it / "comm").read_text() == f"{name}\n")
        # A thread that still works could hold a lock, such as the allocator's.
        until(lambda: "(sleeping)" in Path(f"/proc/{thread}/status").read_text())
        ptrace = ctypes.CDLL(None).ptrace
        seize, interrupt, detach, any_kind_of_child = 0x4206, 0x4207, 17, 0x4000_0000
        assert ptrace(seize, thread, None, None) == 0
        try:
            assert ptrace(interrupt, thread, None, None) == 0
            os.waitpid(thread, any_kind_of_child)
            yield
        finally:
            ptrace(detach, thread, None, None)

    def figure(self, file: str, name: str) -> int:
        """A number from one of the process's files in /proc."""
        words = Path(f"/proc/{self.child.pid}/{file}").read_text().split()
        return int(words[words.index(f"{name}:") + 1])

    def memory(self, kind: str = "VmRSS") -> int:
        return self.figure("status", kind) << 10

    def open_files(self) -> int:
        return len(os.listdir(f"/proc/{self.child.pid}/fd"))


class Lab:
    """A directory, and everything that a test has started in it."""

    def __init__(self, directory: Path) -> None:
        self.directory = directory
        self.cleanup = contextlib.ExitStack()
        self.numbers = itertools.count(1)

    def spawn(self, name: str, *command: object, **options: Any) -> Process:
        process = Process(self.directory / f"{name}.log", *command, cwd=self.directory, **options)
        self.cleanup.callback(process.kill)
        return process

    def connect(self, address: str, **options: Any) -> Client:
        client = Client(address, **options)
        self.cleanup.callback(client.channel.close)
        return client

    def cluster(self, *flags: str, store: Store = "laconic", size: int = 3) -> list[Member]:
        return found([Member(self, store) for _ in range(size)], *flags)

    def single(self, *flags: str, store: Store = "laconic") -> Member:
        return self.cluster(*flags, store=store, size=1)[0]


class Member:
    process: Process

    def __init__(
        self, lab: Lab, store: Store = "laconic", host: str = "127.0.0.1", scheme: str = "http"
    ) -> None:
        self.lab, self.name, self.port = lab, f"m{next(lab.numbers)}", next(PORTS)
        self.directory = lab.directory / self.name
        self.files = self.directory / ("laconic" if store == "laconic" else "member")
        """The subdirectory that the member owns."""
        self.address, self.metrics = f"{host}:{self.port}", f"{host}:{self.port + 2}"
        self.url, self.peer_url = f"{scheme}://{self.address}", f"{scheme}://{host}:{self.port + 1}"
        self.client = lab.connect(self.address)
        self.command = COMMANDS[store] + [
            f"--name={self.name}",
            f"--data-dir={self.directory}",
            f"--listen-client-urls={self.url}",
            f"--advertise-client-urls={self.url}",
            f"--listen-peer-urls={self.peer_url}",
            f"--initial-advertise-peer-urls={self.peer_url}",
            f"--listen-metrics-urls=http://{self.metrics}",
        ]

    def start(self, *flags: str, **options: Any) -> None:
        """The flags also apply to later starts."""
        self.command += flags
        self.process = self.lab.spawn(self.name, *self.command, **options)

    def wait_until_ready(self) -> None:
        child = self.process.child
        until(lambda: child.poll() is not None or self.client.call("Range", 5, key=b"ready"))
        assert child.poll() is None, self.process.log()

    def restart(self) -> None:
        self.process.kill()
        self.start()
        self.wait_until_ready()

    def id(self) -> int:
        return int(self.client.call("Status").header.member_id)

    def metric(self, name: str, *labels: str) -> float:
        return metric(self.metrics, name, *labels)

    def etcdctl(self, *words: object, **options: Any) -> str:
        return run(*etcdctl(self.url), *words, **options)


def etcdctl(url: str) -> list[str]:
    timeouts = [f"--{kind}-timeout={PATIENCE}s" for kind in ("dial", "command", "keepalive")]
    return ["etcdctl", f"--endpoints={url}", *timeouts]


def initial_cluster(members: Sequence[Member]) -> str:
    return "--initial-cluster=" + ",".join(f"{one.name}={one.peer_url}" for one in members)


def found(members: Sequence[Member], *flags: str) -> list[Member]:
    """Starts a new cluster. Returns its members, the leader first."""
    for member in members:
        member.start(initial_cluster(members), *flags)
    for member in members:
        member.wait_until_ready()
    return leader_first(members)


def leader_first(members: Sequence[Member]) -> list[Member]:
    """Waits until these members agree that one of them leads."""

    def agreed() -> list[Member]:
        statuses = {member: member.client.call("Status", 5) for member in members}
        leaders = {status.leader for status in statuses.values()}
        return [member for member in members if {statuses[member].header.member_id} == leaders]

    leader = until(agreed)
    return leader + [member for member in members if member not in leader]


def stop(*members: Member, how: int = signal.SIGKILL) -> None:
    for member in members:
        member.process.signal(how)
    for member in members:
        member.process.wait()


def directory_bytes(member: Member) -> int:
    """Counts again if the member removes a file meanwhile."""
    while True:
        try:
            return sum(file.stat().st_size for file in member.files.iterdir())
        except FileNotFoundError:
            continue


def move_leader(members: list[Member], target: Member) -> None:
    leader_first(members)[0].client.call("MoveLeader", targetID=target.id())


def assert_same_keys(members: Sequence[Member]) -> None:
    revision = until(lambda: members[0].client.put(b"compared"))
    for member in members:
        member.wait_until_ready()
    assert len({member.client.call("HashKV", revision=revision).hash for member in members}) == 1
    assert not members[0].client.call("Alarm").alarms
