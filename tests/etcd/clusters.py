"""Real clusters of etcd, captured, imported, and held against a second decoder.

    python3 tests/etcd/clusters.py target/release/laconic

Needs etcd and tcpdump (Debian: etcd-server tcpdump), and the right to capture from the loopback
interface. Ports are free ones, directories temporary; every process that is started here is ended.
"""

import base64
import collections
import contextlib
import http.client
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
import totals

LACONIC = pathlib.Path(sys.argv[1]).resolve()
# etcd sends another append if a follower answers a heartbeat while a put is under way. With
# frequent heartbeats, the counts would therefore rise on a busy machine.
RARE_HEARTBEATS = ["--heartbeat-interval=1000", "--election-timeout=5000"]


def free_ports(count):
    with contextlib.ExitStack() as stack:
        sockets = [stack.enter_context(socket.socket()) for _ in range(count)]
        for one in sockets:
            one.bind(("127.0.0.1", 0))
        return [one.getsockname()[1] for one in sockets]


def ask(port, path, **body):
    """A request to a member, and its answer."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    return ask_again(connection, path, **body)


def ask_again(connection, path, **body):
    connection.request("POST", path, json.dumps(body))
    answer = connection.getresponse().read()
    return json.loads(answer)


def encode(text):
    return base64.b64encode(text.encode()).decode()


class Capture:
    """tcpdump on the members' ports, for as long as the block lasts."""

    def __init__(self, path, ports):
        self.path, self.ports = path, ports

    def __enter__(self):
        ports = " or ".join(f"tcp port {port}" for port in self.ports)
        # The buffer holds a whole capture, so a busy machine loses no packet. In immediate mode
        # each packet would take 64 KiB of it.
        command = ["tcpdump", "-i", "lo", "-U", "-B", "131072"]
        command += ["-w", str(self.path), ports]
        self.process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True)
        while "listening on" not in self.process.stderr.readline():
            assert self.process.poll() is None, "tcpdump cannot capture here"
        return self

    def __exit__(self, *_):
        # The kernel hands packets over once a second.
        time.sleep(2.5)
        self.process.send_signal(signal.SIGINT)
        _, report = self.process.communicate()
        assert "\n0 packets dropped by kernel" in report, report


class Cluster:
    """A cluster of its own, for as long as the block lasts. `peers` says how members speak."""

    def __init__(self, directory, size, *flags, peers="http"):
        self.directory, self.flags, self.scheme = directory, flags, peers
        ports = free_ports(size * 2)
        self.peers, self.clients = ports[:size], ports[size:]

    def __enter__(self):
        self.processes = []
        self.directory.mkdir(exist_ok=True)
        members = {f"m{rank}": port for rank, port in enumerate(self.peers)}
        for name, client in zip(members, self.clients):
            self.start(name, client, members, "new")
        return self

    def start(self, name, client, members, state):
        """Starts a member of a cluster of `members`, with their peer ports."""
        peers = {name: f"{self.scheme}://127.0.0.1:{port}" for name, port in members.items()}
        client = f"http://127.0.0.1:{client}"
        command = ["etcd", "--name", name, "--data-dir", str(self.directory / name),
                   "--listen-peer-urls", peers[name], "--initial-advertise-peer-urls", peers[name],
                   "--listen-client-urls", client, "--advertise-client-urls", client,
                   "--initial-cluster", ",".join("=".join(pair) for pair in peers.items()),
                   "--initial-cluster-state", state, *self.flags]
        log = open(self.directory / f"{name}.log", "w")
        self.processes.append(subprocess.Popen(command, stdout=log, stderr=log))

    def __exit__(self, *_):
        for process in self.processes:
            process.kill()
        for process in self.processes:
            process.wait()

    def leader(self):
        """The client port of the member that leads, once all have heard of it."""
        for _ in range(200):
            with contextlib.suppress(OSError, KeyError, http.client.HTTPException):
                answers = [ask(port, "/v3/maintenance/status") for port in self.clients]
                ids = [answer["header"]["member_id"] for answer in answers]
                leaders = {answer["leader"] for answer in answers}
                if len(leaders) == 1:
                    return self.clients[ids.index(leaders.pop())]
            time.sleep(0.1)
        raise SystemExit("the cluster has no leader")


def put(port, count, size=100):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    for number in range(count):
        ask_again(connection, "/v3/kv/put", key=encode(f"k{number}"), value=encode("v" * size))


def get(port, count):
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
    for number in range(count):
        ask_again(connection, "/v3/kv/range", key=encode(f"k{number}"))


def imported(capture, run):
    """What an import counts, in the words of the second decoder."""
    command = [LACONIC, "import", "etcd", capture, "-o", run, "--force"]
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)
    log = subprocess.run([LACONIC, "records", run, "--as", "message-log"], check=True,
                         stdout=subprocess.PIPE).stdout
    counts = collections.Counter()
    ended_at = 0
    for line in map(json.loads, log.splitlines()):
        if "kind" in line:
            counts[line["kind"]] += 1
            counts["entries"] += line.get("entries", 0)
            counts["with entries"] += line.get("entries", 0) > 0
            counts["replicate"] += (line["kind"], line.get("cause")) == ("append", "replicate")
            counts["for reads"] += line.get("cause") == "confirm"
            counts["heartbeats"] += line.get("cause") == "heartbeat"
            ended_at = line["at_us"]
    program = json.loads((run / "run.json").read_text())["program"]
    counts.update(program["others"])
    counts["messages"] = sum(counts[kind] for kind in KINDS) + sum(program["others"].values())
    return counts, ended_at / 1e6


KINDS = {
    "append": ["MsgApp", "MsgHeartbeat", "MsgSnap"],
    "append_reply": ["MsgAppResp", "MsgHeartbeatResp"],
    "vote": ["MsgVote"],
    "vote_reply": ["MsgVoteResp"],
    "pre_vote": ["MsgPreVote"],
    "pre_vote_reply": ["MsgPreVoteResp"],
}


def compare(capture, run):
    """Both decoders count the same."""
    counts, _ = imported(capture, run)
    second = totals.totals_of(capture.read_bytes())
    for kind, names in KINDS.items():
        there = sum(second.get(name, 0) for name in names)
        assert counts[kind] == there, f"{kind}: {counts[kind]}, and {there} by the second decoder"
    for name in ["entries", "for reads", "MsgProp", "MsgReadIndex", "MsgReadIndexResp"]:
        assert counts[name] == second.get(name, 0), f"{name}: {counts[name]}, {second.get(name)}"
    assert counts["with entries"] == second["MsgApp with entries"]
    print(f"  {counts['messages']} messages, {counts['entries']} entries: both decoders agree")


def tell(what, seen, expected):
    """Times are the machine's, so they are told and fail nothing."""
    print(f"  {what}: {seen:.2f} (expected {expected})")


def near(what, seen, expected, within):
    tell(what, seen, expected)
    assert abs(seen - expected) <= within, what


def measure(size, directory):
    print(f"{size} members")
    cluster = Cluster(directory, size)
    with Capture(directory / "all.pcap", cluster.peers), cluster:
        leader = cluster.leader()
        time.sleep(1)
        with Capture(directory / "idle.pcap", cluster.peers):
            time.sleep(5)
        put(leader, 300)
        get(leader, 300)
        put(cluster.clients[0], 50)
        put(cluster.clients[1], 50)

    compare(directory / "all.pcap", directory / "run")
    counts, seconds = imported(directory / "idle.pcap", directory / "idle")
    tell("messages a second, idle", counts["messages"] / seconds, 20 * (size - 1))


def measure_requests(size, directory):
    """The messages for each request, from captures that begin in the middle of every stream."""
    cluster = Cluster(directory, size, *RARE_HEARTBEATS)
    with cluster:
        leader = cluster.leader()
        time.sleep(1)
        for name, act in [("puts", put), ("gets", get)]:
            with Capture(directory / f"{name}.pcap", cluster.peers):
                act(leader, 300)

    for name, expected in [("puts", {3: 7.7, 5: 15.3}), ("gets", {3: 4.1, 5: 8.1})]:
        counts, _ = imported(directory / f"{name}.pcap", directory / name)
        each = (counts["messages"] - counts["heartbeats"]) / 300
        near(f"messages for each of 300 {name}", each, expected[size], expected[size] * 0.1)


def told(run):
    """What a report says of a run, and its findings."""
    command = [LACONIC, "budget", run, "--format", "json"]
    report = json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)[0]
    found = {one["name"] for one in report["findings"] if one["verdict"] == "found"}
    assert "frequent_heartbeats" not in found, "the defaults are made for a local network"
    return report, found


def replace(directory):
    """A learner comes, and a member takes the place of another: three vote all the time."""
    print("members that come and go")
    cluster = Cluster(directory / "changed", 3, "--snapshot-count=20")
    peer, client, later, last = free_ports(4)
    with Capture(directory / "changed.pcap", [*cluster.peers, peer, later]), cluster:
        leader = cluster.leader()
        # etcd takes nobody in before all members were heard for five seconds.
        time.sleep(6)
        put(leader, 60)
        url = "http://127.0.0.1:{}".format
        learner = ask(leader, "/v3/cluster/member/add", peerURLs=[url(peer)], isLearner=True)
        members = {f"m{rank}": port for rank, port in enumerate(cluster.peers)}
        cluster.start("learner", client, members | {"learner": peer}, "existing")
        time.sleep(2)
        put(leader, 30)
        ask(leader, "/v3/cluster/member/remove", ID=learner["member"]["ID"])
        gone = next(rank for rank, port in enumerate(cluster.clients) if port != leader)
        ids = {one["name"]: one["ID"] for one in learner["members"] if "name" in one}
        cluster.processes[gone].kill()
        ask(leader, "/v3/cluster/member/remove", ID=ids[f"m{gone}"])
        ask(leader, "/v3/cluster/member/add", peerURLs=[url(later)])
        del members[f"m{gone}"]
        cluster.start("next", last, members | {"next": later}, "existing")
        time.sleep(3)
        put(leader, 60)
    counts, _ = imported(directory / "changed.pcap", directory / "changed-run")
    report, _ = told(directory / "changed-run")
    assert report["run"]["replicas"] == 3, report["run"]
    assert counts["MsgApp without a vote"] > 0, counts
    print(f"  three votes, {counts['MsgApp without a vote']} appends to who had none")


def encrypted(directory):
    """What lengths tell of members that speak TLS is what they say without it."""
    print("members that speak TLS")
    shares = {}
    for scheme, flags in [("http", []), ("https", ["--peer-auto-tls"])]:
        cluster = Cluster(directory / scheme, 3, *RARE_HEARTBEATS, *flags, peers=scheme)
        with cluster:
            leader = cluster.leader()
            time.sleep(1)
            with Capture(directory / f"{scheme}.pcap", cluster.peers):
                # These heartbeats break the bounds if they are taken for entries or for reads.
                time.sleep(25)
                put(leader, 200)
                get(leader, 100)
        counts, _ = imported(directory / f"{scheme}.pcap", directory / f"{scheme}-run")
        shares[scheme] = counts
    for kind in ["append", "append_reply", "replicate", "for reads"]:
        near(f"{kind} over TLS", shares["https"][kind], shares["http"][kind],
             shares["http"][kind] * 0.1)


def large_values(directory):
    """A write that spans several records of TLS is one append."""
    print("large values over TLS")
    cluster = Cluster(directory / "large", 3, "--peer-auto-tls", peers="https")
    with cluster:
        leader = cluster.leader()
        time.sleep(1)
        with Capture(directory / "large.pcap", cluster.peers):
            for size in (5_000, 10_000, 100_000):
                put(leader, 20, size)
    counts, _ = imported(directory / "large.pcap", directory / "large-run")
    near("appends of 60 puts, to two followers", counts["replicate"], 120, 12)
    assert counts["entries"] == 0, "TLS does not show the entries"


def processor(directory):
    """What a heartbeat or its answer costs: the advice on timers names that."""
    spent = {}
    for interval in (100, 10):
        cluster = Cluster(directory / f"every{interval}", 3, f"--heartbeat-interval={interval}")
        with cluster:
            cluster.leader()
            time.sleep(2)
            before = sum(map(seconds, cluster.processes))
            time.sleep(10)
            spent[interval] = sum(map(seconds, cluster.processes)) - before
    # Two go out each time, and two come back.
    messages = 10 * 4 * (100 - 10)
    tell("microseconds of processor time for a message", (spent[10] - spent[100]) / messages * 1e6,
         "200 to 330")


def seconds(process):
    """The processor time that a process has taken."""
    fields = pathlib.Path(f"/proc/{process.pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


if __name__ == "__main__":
    for size in (3, 5):
        with tempfile.TemporaryDirectory() as directory:
            measure(size, pathlib.Path(directory))
            told(pathlib.Path(directory) / "idle")
            measure_requests(size, pathlib.Path(directory) / "requests")
    with tempfile.TemporaryDirectory() as directory:
        replace(pathlib.Path(directory))
        encrypted(pathlib.Path(directory))
        large_values(pathlib.Path(directory))
        processor(pathlib.Path(directory))
