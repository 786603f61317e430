"""Real clients that keep working on the three machines, and count what happens to them.

| counter | meaning |
| --- | --- |
| errors | calls that failed or timed out, after the retries of the client's library |
| closed watches | watches that the library did not resume by itself |
| lost leases | leases that ended, or that the library gave up |
| fresh lists | times that the client read all its keys again |
| demotions | times that Patroni took the primary's role from PostgreSQL |
"""

import contextlib
import http.client
import re
import threading
from collections import Counter
from collections.abc import Callable, Iterator

from api_server import MAPS, Api, start_api_server
from databases import Database
from guides import NAMES, Machines
from members import PORTS, TOOLS, Lab, Process, until

TROUBLES = "errors", "closed watches", "lost leases", "fresh lists", "demotions"
URLS = [f"https://{name}:2379" for name in NAMES]
GO = [f"{TOOLS}/go-client/service"]
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-cp", f"{TOOLS}/java-client:{TOOLS}/java-client/*"]
EVENTS = "/api/v1/namespaces/default/events"


def repeat(lab: Lab, work: Callable[[], None]) -> None:
    """Does this work in a thread, five times a second, until the test ends."""
    stopped = threading.Event()
    lab.cleanup.callback(stopped.set)

    def loop() -> None:
        while not stopped.wait(0.2):
            work()

    threading.Thread(target=loop, daemon=True).start()


class Application:
    process: Process
    troubles: tuple[str, ...] = tuple(it for it in TROUBLES if it != "demotions")
    """The troubles that this client can have."""
    successes: tuple[str, ...] = "writes", "events", "renewals"
    """The counters that keep rising while this client works."""

    def counts(self) -> Counter[str]:
        """The counts so far. This needs no store."""
        raise NotImplementedError

    def inspect(self) -> None:
        """Counts the troubles that the client does not log. The store must be serving."""


class Service(Application):
    """A program of ours around a library. It logs the name of each counter that rises."""

    def __init__(self, machines: Machines, name: str, *command: str) -> None:
        self.process = machines.lab.spawn(name, *command, *machines.files(), *URLS)

    def counts(self) -> Counter[str]:
        return Counter(re.findall(r"^\S+ \[([a-z ]+)\]", self.process.log(), re.M))


class Patroni(Application):
    """A primary that takes inserts. A failed insert is an error too."""

    troubles = TROUBLES
    successes = "writes", "renewals", "rounds as leader", "published positions"
    LOGGED = {
        # After these three messages, Patroni tries another member.
        "errors": r" ERROR: (?!Request to server|Failed to get list of machines|watchprefix)",
        # Patroni does not log each end of its watch, but it always opens another.
        "closed watches": r'/v3/watch \S+" 200',
        "fresh lists": r'/v3/kv/range \S+" 200',
        "demotions": r"Demoting self \(",
        "renewals": r'/v3/lease/keepalive \S+" 200',
        "rounds as leader": r"the leader with the lock",
        "published positions": r'/v3/kv/put \S+" 200',
    }

    def __init__(self, machines: Machines) -> None:
        files = dict(zip(("cacert", "key", "cert"), map(str, machines.files()), strict=True))
        store = {"hosts": [f"{name}:2379" for name in NAMES], "protocol": "https", **files}
        # These are the defaults, except that no outage can hide in a `loop_wait` of 10 s.
        timers = {"ttl": 30, "retry_timeout": 10, "loop_wait": 1}
        self.database = Database(machines.lab, "patroni", store, timers)
        self.process, self.client = self.database.patroni, machines.client("m1")
        self.counted = Counter(writes=0, errors=0)
        self.leases: set[int] = set()
        until(lambda: self.database.run("create table t (n int)") == [])
        repeat(machines.lab, self.write)

    def write(self) -> None:
        inserted = self.database.run("insert into t values (1) returning n")
        self.counted["writes" if inserted else "errors"] += 1

    def counts(self) -> Counter[str]:
        log = self.process.log()
        logged = {name: len(re.findall(pattern, log)) for name, pattern in self.LOGGED.items()}
        return Counter(logged) + self.counted

    def watched_member(self) -> str:
        return str(re.findall(r'//(\w+):2379 "POST /v3/watch \S+" 200', self.process.log())[-1])

    def inspect(self) -> None:
        (lock,) = until(lambda: self.client.call("Range", key=b"/service/main/leader").kvs)
        self.leases.add(lock.lease)
        self.counted["lost leases"] = len(self.leases) - 1


class Kubernetes(Application):
    """An API server with a writer and a watcher. Its own watches of the store count too."""

    successes = "writes", "events"

    def __init__(self, machines: Machines) -> None:
        self.port = next(PORTS)
        kinds = zip(("cafile", "keyfile", "certfile"), machines.files(), strict=True)
        flags = [f"--etcd-{kind}={file}" for kind, file in kinds]
        # A compaction after five minutes would hit only one of the two stores.
        flags.append("--etcd-compaction-interval=0")
        self.process = start_api_server(machines.lab, URLS, self.port, *flags)
        self.counted = Counter(dict.fromkeys(self.troubles + self.successes, 0))
        until(lambda: Api(self.port).call("GET", "/readyz"))
        self.writer = Api(self.port)
        until(lambda: self.writer.call("POST", MAPS, metadata={"name": "busy"}))
        self.create_event()
        repeat(machines.lab, self.write)
        repeat(machines.lab, self.watch)

    def create_event(self) -> None:
        """The API server stores an event with a lease of an hour."""
        event = {"metadata": {"name": "leased"}, "involvedObject": {"namespace": "default"}}
        assert Api(self.port).call("POST", EVENTS, **event)

    @contextlib.contextmanager
    def get(self, path: str) -> Iterator[http.client.HTTPResponse]:
        with contextlib.closing(Api(self.port).connection) as connection:
            connection.request("GET", path, headers={"Authorization": "Bearer secret"})
            yield connection.getresponse()

    def write(self) -> None:
        change = {"turn": str(self.counted.total())}
        try:
            written = self.writer.call("PATCH", f"{MAPS}/busy?timeout=5s", data=change)
        except OSError, http.client.HTTPException:
            written = False
            self.writer.connection.close()
        self.counted["writes" if written else "errors"] += 1

    def watch(self) -> None:
        with (
            contextlib.suppress(OSError, http.client.HTTPException),
            self.get(f"{MAPS}?watch=1&resourceVersion=0") as lines,
        ):
            for line in lines:
                self.counted["events"] += b'"MODIFIED"' in line
            self.counted["closed watches" if lines.status == 200 else "errors"] += 1

    def counts(self) -> Counter[str]:
        logged = {"closed watches": self.process.log().count("watch chan error")}
        return Counter(logged) + self.counted

    def inspect(self) -> None:
        with self.get("/metrics") as page:
            series = rb"^apiserver_watch_cache_initializations_total\S* (\d+)"
            self.counted["fresh lists"] = sum(map(int, re.findall(series, page.read(), re.M)))
        with self.get(f"{EVENTS}/leased") as event:
            assert event.status in (200, 404), event.read()
        if event.status == 404:
            self.counted["lost leases"] += 1
            self.create_event()
