"""What real clients suffer from faults, maintenance and moves, on Laconic and on etcd 3.7.

This needs `tests/tools go-client java-client`. applications.py explains the counters.
"""

import re
import signal
import time
from collections import Counter

import pytest

from applications import GO, JAVA, TROUBLES, Application, Kubernetes, Patroni, Service
from guides import ETCD_3_7, NAMES, Machines, blocks
from members import Lab, run, until

Counts = Counter[tuple[str, str]]
"""By client and counter."""


class Cluster:
    """The operator's side. It begins as etcd."""

    def __init__(self, lab: Lab) -> None:
        self.machines, self.unit = Machines(lab), "etcd"
        self.machines.start_etcd(*ETCD_3_7)
        self.machines.shell(blocks("move", "Install Laconic beside etcd"))
        self.members = {name: self.machines.client(name) for name in NAMES}
        self.restarted_last = NAMES[-1]

    def leader(self, *names: str) -> str:
        """Waits until one of these members leads."""

        def leads(name: str) -> bool:
            status = self.members[name].call("Status", 5)
            return bool(status.leader == status.header.member_id)

        return until(lambda: next(filter(leads, names), None))

    def crash(self, name: str) -> None:
        self.machines.crash(name)
        ended = f"systemctl is-active {self.unit} || echo ended"
        until(lambda: "ended" in self.machines.ssh(name, ended))

    def start(self, *names: str) -> None:
        for name in names:
            self.machines.ssh(name, f"systemctl start --no-block {self.unit}")
        until(lambda: all(self.members[name].call("Range", 5, key=b"a") for name in names))

    def renew_certificates(self) -> None:
        for name in NAMES:
            served = self.machines.shell(f"""
                openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \\
                    -subj /CN={name} -keyout pki/{name}.key |
                    openssl x509 -req -days 825 -CA pki/ca.crt -CAkey pki/ca.key \\
                        -extfile pki/{name}.ext -out pki/{name}.crt
                ssh {name} cp $PWD/pki/{name}.key $PWD/pki/{name}.crt /etc/laconic
                openssl s_client -connect {name}:2379 -cert pki/root.crt -key pki/root.key \\
                    </dev/null""")
            assert (self.machines.lab.directory / f"pki/{name}.crt").read_text() in served

    def kill_leader(self) -> None:
        leader = self.leader(*NAMES)
        self.crash(leader)
        self.leader(*(name for name in NAMES if name != leader))
        self.start(leader)

    def restart_each(self) -> None:
        for name in sorted(NAMES, key=lambda name: name == self.restarted_last):
            self.machines.ssh(name, f"systemctl restart {self.unit}")

    def replace_follower(self) -> None:
        leader = self.leader(*NAMES)
        name = next(it for it in NAMES if it != leader)
        old = self.members[name].call("Status").header.member_id
        # etcd refuses a change until its members have been connected for five seconds.
        until(lambda: self.members[leader].call("MemberRemove", ID=old))
        self.crash(name)
        until(lambda: self.members[leader].call("MemberAdd", peerURLs=[f"https://{name}:2380"]))
        joins = f"echo ETCD_INITIAL_CLUSTER_STATE=existing >>/etc/default/{self.unit}"
        directory = "/var/lib/laconic" if self.unit == "laconic" else "/var/lib/etcd/default"
        self.machines.ssh(name, f"rm -r {directory}/* && {joins}")
        self.start(name)
        assert self.members[name].call("Status").header.member_id != old

    def move_to(self, unit: str) -> None:
        self.machines.shell(f"deploy/laconic-move to-{unit} {' '.join(NAMES)}")
        self.unit = unit
        for name in NAMES:
            metrics = self.machines.ssh(name, "curl -sf 127.0.0.1:2381/metrics")
            assert ("laconic_term" in metrics) == (unit == "laconic")


STEPS = [
    # This comes first, so that the later steps make the clients meet the new certificates.
    ("renewed certificates", Cluster.renew_certificates, 0),
    ("killed leader", Cluster.kill_leader, 1),
    ("rolling restart", Cluster.restart_each, 3),
    ("replaced member", Cluster.replace_follower, 1),
]
"""The steps that both stores can take, and how many members each one stops."""


class Clients:
    """All clients. Each is started only once."""

    def __init__(self, machines: Machines) -> None:
        self.patroni = Patroni(machines)
        self.all: dict[str, Application] = {
            "Kubernetes": Kubernetes(machines),
            "Patroni": self.patroni,
            "jetcd": Service(machines, "jetcd", *JAVA, "Service"),
            "Go": Service(machines, "go", *GO),
        }
        self.troubles = {(name, it) for name, one in self.all.items() for it in one.troubles}
        self.successes = {(name, it) for name, one in self.all.items() for it in one.successes}
        self.reported = self.recover()

    def counts(self) -> Counts:
        counts: Counts = Counter()
        for name, client in self.all.items():
            assert client.process.child.poll() is None, f"{name} has ended"
            counts.update({(name, it): count for it, count in client.counts().items()})
        return counts

    def wait_for_rise(self, counters: set[tuple[str, str]], before: Counts) -> None:
        def unchanged() -> set[tuple[str, str]]:
            # Reading all logs more often would slow the clients down.
            time.sleep(0.5)
            return counters - set(self.counts() - before)

        try:
            until(lambda: not unchanged())
        except AssertionError:
            pytest.fail(f"these counters do not rise: {unchanged()}")

    def recover(self) -> Counts:
        """Waits until all parts of all clients work."""
        # The first success may be the late answer to an earlier call.
        for _ in range(2):
            self.wait_for_rise(self.successes, self.counts())
        for client in self.all.values():
            client.inspect()
        return self.counts()

    def report(self, step: str, store: str) -> Counts:
        """Lets the clients recover. Prints and returns what has happened since the last row."""
        before, self.reported = self.reported, self.recover()
        counts = self.reported - before
        cells = [
            " / ".join(str(counts[name, it]) for it in client.troubles)
            for name, client in self.all.items()
        ]
        print_row(step, store, *cells)
        return counts


def print_row(*cells: str) -> None:
    print("|", " | ".join(cells), "|", flush=True)


def take_steps(cluster: Cluster, clients: Clients) -> dict[str, Counts]:
    suffered = {}
    for step, take, _ in STEPS:
        # Patroni picks its next member at random, so any other order would hit it up to 3 times.
        cluster.restarted_last = clients.patroni.watched_member()
        take(cluster)
        suffered[step] = clients.report(step, cluster.unit)
    return suffered


def by_chance(stops: int, client: str, trouble: str) -> int:
    """What stops cost a client on either store, but only if it is using those members.

    That is the call in flight. Patroni also loses its watch, which it never resumes.
    """
    is_patronis_watch = client == "Patroni" and trouble in ("closed watches", "fresh lists")
    if is_patronis_watch:
        return min(stops, 1)
    return stops if trouble == "errors" else 0


def cause_every_trouble(cluster: Cluster, clients: Clients) -> None:
    """Takes the quorum away. Then drops history and leases while the clients are paused."""
    for name in NAMES[1:]:
        cluster.crash(name)
    expected = {(name, "errors") for name in clients.all} | {("Patroni", "demotions")}
    clients.wait_for_rise(expected, clients.reported)

    for client in clients.all.values():
        client.process.signal(signal.SIGSTOP)
    cluster.crash(NAMES[0])
    cluster.start(*NAMES)
    member = cluster.members[NAMES[0]]
    for lease in member.call("LeaseLeases").leases:
        member.call("LeaseRevoke", ID=lease.ID)
    member.call("Compact", revision=member.put(b"last"), physical=True)
    for client in clients.all.values():
        client.process.signal(signal.SIGCONT)


@pytest.mark.timeout(900)
def test_clients_suffer_no_more_than_on_etcd(undisturbed: None, lab: Lab) -> None:
    cluster = Cluster(lab)
    clients = Clients(cluster.machines)
    print(f"\nEach cell has: {' / '.join(TROUBLES)}.\n")
    columns = "step", "store", *clients.all
    print_row(*columns)
    print_row(*("---" for _ in columns))

    on_etcd = take_steps(cluster, clients)
    cluster.move_to("laconic")
    moves = {"move in": clients.report("move in", "both")}
    on_laconic = take_steps(cluster, clients)
    cluster.move_to("etcd")
    moves["move back"] = clients.report("move back", "both")

    cause_every_trouble(cluster, clients)
    control = clients.report("control: every trouble on purpose", cluster.unit)
    assert not clients.troubles - set(control), "these counters cannot rise"

    worse = [
        (step, *it)
        for step, _, stops in STEPS
        for it in sorted(clients.troubles)
        if on_laconic[step][it] > max(on_etcd[step][it], by_chance(stops, *it))
    ]
    harmed = [
        (step, client, trouble)
        for step, counts in (on_laconic | moves).items()
        for client, trouble in counts
        if trouble in ("lost leases", "demotions")
    ]
    assert not worse + harmed, f"worse than on etcd: {worse}; never acceptable: {harmed}"


def test_jetcd_cannot_watch_what_it_has_just_compacted(lab: Lab) -> None:
    output = run(*JAVA, "WatchCompacted", 40, *(member.url for member in lab.cluster()))
    assert Counter(re.findall(r"^got (\w+)", output, re.M)) == {"CompactedException": 40}
