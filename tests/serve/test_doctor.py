"""`laconic doctor` on real members: what they remember, and whom they name."""

import contextlib
import gzip
import json
import os
import re
import resource
import shutil
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from typing import Any

import grpc
import pytest

from advice import Operator
from api_server import MAPS, Api, start_api_server, start_controllers
from budget import Report, names
from members import (
    LACONIC,
    PORTS,
    Lab,
    Member,
    found,
    initial_cluster,
    move_leader,
    page,
    run,
    stop,
    until,
)
from network import Network
from rpc import PATIENCE, Watch, fails, put
from snapshots import restored, save
from users import CHEAP, add_user, enable, log_in, prefix

pytestmark = pytest.mark.usefixtures("undisturbed")
QUIET_SECONDS = int(os.environ.get("QUIET_SECONDS", 20))
EXIT_STATUSES = {"healthy": 0, "hurt": 1, "unknown": 2, "warning": 3}


def doctor(*words: object) -> Report:
    """The doctor's answer. Its exit status must agree with its verdict."""
    command = [LACONIC, "doctor", "--json", *map(str, words)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)
    assert done.stdout, done.stderr
    answer = dict(json.loads(done.stdout))
    assert done.returncode == EXIT_STATUSES[answer["verdict"]["status"]], answer["verdict"]
    return answer


def trouble(member: Member, name: str, *words: object) -> Report:
    """Waits until the running cluster has this trouble."""

    def find() -> Report | None:
        troubles = doctor(f"--endpoints={member.url}", *words)["troubles"]
        return next((one for one in troubles if one["name"] == name), None)

    return until(find)


@contextlib.contextmanager
def repeated(work: Callable[[int], Any], pause: float = 0.05) -> Iterator[None]:
    """Runs `work` again and again during the block. It may fail."""
    done = threading.Event()

    def repeat() -> None:
        for turn in range(1_000_000):
            with contextlib.suppress(grpc.RpcError):
                work(turn)
            if done.wait(pause):
                return

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def writes(member: Member) -> contextlib.AbstractContextManager[None]:
    return repeated(lambda turn: member.client.put(b"/work/%d" % turn, b"%d" % turn, timeout=5))


def test_a_past_incident_survives_a_crash_and_a_bug_report_hides_its_names(lab: Lab) -> None:
    leader, *followers = members = lab.cluster()
    with writes(leader):
        time.sleep(1)
        assert "is healthy" in run(LACONIC, "doctor", f"--endpoints={leader.url}")
        for number in signal.SIGSTOP, signal.SIGCONT:
            for follower in followers:
                follower.process.signal(number)
            time.sleep(1.1)
        until(lambda: not trouble(leader, "paused_process")["is_ongoing"])
    paused = trouble(leader, "paused_process")
    assert sorted(paused["members"]) == sorted(follower.name for follower in followers)
    assert paused["severity"] == "hurt" and paused["slow"] > 0
    run(LACONIC, "doctor", f"--endpoints={leader.url}", "--since=1s")
    assert "did not run" in run(LACONIC, "postmortem", f"--endpoints={leader.url}")
    past = f"--endpoints={leader.url}", "--since=1h", "--full"
    assert "did not run" in run(LACONIC, "budget", *past)

    file = lab.directory / "bug.gz"
    run(LACONIC, "doctor", f"--endpoints={leader.url}", "--out", file, "--hide-names", status=1)
    text = gzip.decompress(file.read_bytes()).decode()
    assert not any(name in text for name in ["/work", "127.0.0.1", f'"{leader.name}"'])
    assert names(doctor(file)["troubles"]) == ["paused_process"]

    stop(*members)
    stored = doctor(*(member.directory for member in members))["troubles"]
    assert [(one["name"], one["members"]) for one in stored] == [
        (paused["name"], paused["members"])
    ]
    assert "/work/" in run(LACONIC, "budget", leader.directory, "--full")


def test_r73_a_reader_gets_the_history_up_to_its_request(lab: Lab) -> None:
    member = lab.single()
    for puts in range(1, 21):
        member.client.put(b"a")
        history = run("curl", "-s", "--http2-prior-knowledge", f"{member.url}/laconic/history")
        totals = [one.get("total", {}) for one in json.loads(history)["slices"]]
        assert sum(total.get("commits", 0) for total in totals) == puts


def test_a_crash_is_remembered_with_its_change_of_leader(lab: Lab) -> None:
    leader, follower, _ = lab.cluster()
    with writes(follower):
        time.sleep(1.5)
        leader.process.kill()
        assert "frozen" not in trouble(follower, "missing_member")["words"]
        until(lambda: "no process listened" in trouble(follower, "missing_member")["words"])
        follower.client.put(b"elected")
        leader.restart()
    answer = doctor(f"--endpoints={follower.url}")
    assert [(one["name"], one["culprit"]) for one in answer["troubles"]] == [("crash", leader.name)]
    assert f"The leader changed from {leader.name}" in answer["troubles"][0]["words"]


def test_the_others_know_why_a_member_with_a_full_disk_has_ended(lab: Lab) -> None:
    leader, _, full = members = [Member(lab) for _ in range(3)]
    full.directory.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=64m", "disk", full.directory)
    found(members)
    move_leader(members, leader)
    with repeated(lambda turn: leader.client.put(b"/big/%d" % turn, bytes(100_000))):
        while full.process.child.poll() is None:
            run(
                "dd",
                "if=/dev/zero",
                f"of={full.directory}/logs",
                "oflag=append",
                "conv=notrunc",
                status=1,
            )
    assert "No space left" in trouble(leader, "missing_member")["words"]
    (full.directory / "logs").unlink()
    full.restart()
    assert "No space left" in trouble(leader, "crash")["words"]


def test_a_wrong_peer_url_is_no_cut_network(lab: Lab) -> None:
    leader, _, moved = lab.cluster()
    leader.client.call("MemberUpdate", ID=moved.id(), peerURLs=[moved.url])
    stop(moved, how=signal.SIGTERM)
    moved.start()
    assert moved.url in trouble(leader, "peer_unreachable")["words"]
    assert "partition" not in names(doctor(f"--endpoints={leader.url}")["troubles"])


def test_the_others_know_why_a_member_cannot_start(lab: Lab) -> None:
    leader, _, wiped = lab.cluster()
    stop(wiped, how=signal.SIGTERM)
    shutil.rmtree(wiped.directory)
    wiped.start()
    assert wiped.process.wait() != 0
    words = trouble(leader, "missing_member")["words"]
    assert "cannot start" in words and "its directory is empty" in words


def test_a_member_that_has_founded_a_cluster_of_its_own_is_named_from_both_sides(lab: Lab) -> None:
    leader, _, stray = lab.cluster()
    stop(stray, how=signal.SIGTERM)
    shutil.rmtree(stray.directory)
    found([stray])
    for witness in leader, stray:
        assert trouble(witness, "split_cluster")["culprit"] == stray.name
    answer = doctor(f"--endpoints={leader.url},{stray.url}")
    assert names(answer["troubles"]) == ["split_cluster"]
    assert stray.url in answer["troubles"][0]["words"]
    assert trouble(leader, "split_cluster", "--hide-names")
    assert doctor(f"--endpoints={stray.url}")["verdict"]["failed"] == 0


def test_a_majority_that_was_lost_is_remembered(lab: Lab) -> None:
    leader, *followers = lab.cluster()
    stop(*followers, how=signal.SIGTERM)
    time.sleep(2)
    for follower in followers:
        follower.start()
    until(lambda: not trouble(leader, "lost_majority")["is_ongoing"])
    lost = trouble(leader, "lost_majority")
    assert sorted(lost["members"]) == sorted(follower.name for follower in followers)


def test_a_watcher_in_the_future_is_named(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"/next/a")
    Watch(member.client, key=b"/next/a", start_revision=3)
    ahead = Watch(member.client, key=b"/pods/a", start_revision=1_003)
    words = trouble(member, "future_revision")["words"]
    assert "/pods/ at m1 waits for a revision that is 1,000 ahead" in words
    assert "/next/" not in words
    ahead.responses.cancel()
    until(lambda: not trouble(member, "future_revision")["is_ongoing"])


def test_who_has_set_a_trouble_off_is_named(lab: Lab) -> None:
    member = lab.single()
    for number in range(300):
        member.client.put(b"/jobs/%d" % number)
    member.client.call("Compact", revision=100)
    for _ in range(3):
        with fails("OUT_OF_RANGE", "compacted"):
            member.client.call("Range", key=b"/jobs/1", revision=50)
    assert "127.0.0.1 compacted the history" in trouble(member, "compacted_revision")["words"]
    member.client.call("DeleteRange", key=b"/jobs/", range_end=b"/jobs0")
    gone = trouble(member, "mass_deletion")
    assert "deleted 300 keys under /jobs/" in gone["words"] and "--rev=301" in gone["advice"]
    assert (
        member.client.call("Range", key=b"/jobs/", range_end=b"/jobs0", revision=301).count == 300
    )


def test_a_removed_member_is_named_and_blames_nobody(lab: Lab) -> None:
    leader, _, removed = lab.cluster()
    time.sleep(2)
    until(lambda: leader.client.call("MemberRemove", ID=removed.id()))
    removed.process.wait()
    gone = trouble(leader, "member_removed")
    assert gone["culprit"] == removed.name and "survives no failure" in gone["words"]
    answer = doctor(f"--endpoints={leader.url},{removed.url}")
    assert sorted(names(answer["troubles"])) == ["dead_endpoint", "member_removed"]
    own = doctor(removed.directory)["troubles"]
    assert [(one["name"], one["culprit"]) for one in own] == [("member_removed", removed.name)]


def test_a_connection_without_a_free_stream_is_named(lab: Lab) -> None:
    member = lab.single("--max-concurrent-streams=20")
    client = lab.connect(member.address)
    watches = [Watch(client, key=b"/a") for _ in range(20)]
    assert "all 20 streams" in trouble(member, "streams_used_up")["words"]
    watches[0].responses.cancel()
    until(lambda: not trouble(member, "streams_used_up")["is_ongoing"])


def test_a_proxy_that_closes_idle_watches_is_named(lab: Lab) -> None:
    member = lab.single()
    request = b'{"create_request": {"key": "YQ=="}}'
    head = b"POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: %d\r\n\r\n"

    def watch_for_two_seconds(_: int) -> None:
        with socket.create_connection(("127.0.0.1", member.port)) as proxy:
            proxy.sendall(head % len(request) + request)
            proxy.recv(1_000)
            time.sleep(2)

    with repeated(watch_for_two_seconds):
        assert trouble(member, "idle_timeout")["culprit"] == "127.0.0.1"


def test_a_member_without_a_free_connection_says_who_holds_them(lab: Lab) -> None:
    member = lab.single("--max-connections=20")
    for _ in range(30):
        leak = lab.cleanup.enter_context(socket.socket())
        leak.bind(("127.0.0.66", 0))
        leak.connect(("127.0.0.1", member.port))
        leak.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
    assert trouble(member, "connection_leak")["culprit"] == "127.0.0.66"


def test_too_many_open_logins_are_not_blamed_on_the_limit_of_connections(lab: Lab) -> None:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    member = lab.single(CHEAP)
    enable(member.client)
    files = member.process.open_files()
    with contextlib.ExitStack() as logins:
        for _ in range(1_200):
            login = logins.enter_context(socket.create_connection(("127.0.0.1", member.port)))
            login.sendall(b"POST /v3/auth/authenticate HTTP/1.1\r\nContent-Length: 50\r\n\r\n{")
        member.process.wait_for("requests without a user take too much memory")
    # Until the member has closed these connections, it would refuse the doctor's login too.
    until(lambda: member.process.open_files() < files + 10)
    closed = trouble(member, "many_without_user", "--user=root:ROOT")
    assert closed["culprit"] == "127.0.0.1" and "--max-connections" not in closed["advice"]


def test_a_slow_login_names_the_hashing_of_passwords(lab: Lab) -> None:
    member = lab.single("--bcrypt-cost=12", "--warning-unary-request-duration=20ms")
    enable(member.client)

    def is_logged() -> bool:
        # The log has at most one such line a second.
        log_in(member.client, "root")
        return bool(re.search("a login from .*; hashing passwords took", member.process.log()))

    until(is_logged)


def test_a_full_quota_names_its_writer_and_then_the_alarm(lab: Lab) -> None:
    member = lab.single("--quota-backend-bytes=4000000")
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        for number in range(100):
            member.client.put(b"/events/%d" % number, bytes(90_000))
    full = trouble(member, "quota_full")
    assert "/events/ holds 100 %" in full["words"] and full["failed"] == 1
    gone = member.client.call("DeleteRange", key=b"/", range_end=b"0").header.revision
    member.client.call("Compact", revision=gone)
    assert "etcdctl alarm disarm" in trouble(member, "alarm_not_disarmed")["advice"]


def test_a_cut_link_is_named_with_both_ends(lab: Lab) -> None:
    network = Network(lab)
    leader, _, cut = found(network.members)
    with writes(leader), writes(cut):
        time.sleep(1.5)
        network.cut = {(leader, cut), (cut, leader)}
        until(lambda: trouble(leader, "partition")["failed"])
    troubles = doctor(f"--endpoints={leader.url}")["troubles"]
    assert [sorted(one["members"]) for one in troubles] == [sorted([leader.name, cut.name])]


def test_what_piles_up_is_named_with_its_holder(lab: Lab) -> None:
    member = lab.single("--max-watchers=30")
    leases = [member.client.call("LeaseGrant", TTL=600).ID for _ in range(12)]
    for lease in leases:
        member.client.put(b"/locks/db/%x" % lease, b"candidate", lease=lease)
    waiters = [Watch(member.client, key=b"/locks/db/%x" % lease) for lease in leases[:-1]]
    assert (
        "11 of them are from 127.0.0.1 under /locks/db/" in trouble(member, "lock_queue")["words"]
    )
    for waiter in waiters:
        waiter.responses.cancel()

    leak = Watch(member.client, key=b"/config/a")
    until(lambda: member.metric("etcd_debugging_mvcc_watcher_total") == 1)
    for _ in range(30):
        leak.send(create_request={"key": b"/config/a"})
    assert [leak.next().canceled for _ in range(30)].count(True) == 1
    piled = trouble(member, "watcher_leak")
    assert "under /config/" in piled["words"] and piled["failed"] == 1


def test_the_holder_of_a_lock_that_others_wait_for_is_named(lab: Lab) -> None:
    holder, other, _ = lab.cluster()
    leases = [holder.client.call("LeaseGrant", TTL=600).ID for _ in range(4)]
    for lease, member in zip(leases, [holder, other, other, other], strict=True):
        member.client.put(b"/locks/db/%x" % lease, b"", lease=lease)
        member.client.put(b"/elections/db/%x" % lease, b"me", lease=lease)
    stuck = trouble(other, "stuck_lock")
    assert "holds the lock /locks/db and" in stuck["words"] and "3 other" in stuck["words"]
    assert f"lease revoke {leases[0]:x}" in stuck["advice"]
    assert "/elections" not in stuck["words"]


@pytest.mark.extended
def test_a_stray_key_that_holds_a_lock_is_named(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"/locks/db/read me")
    waiter = lab.spawn(
        "waiter", "etcdctl", f"--endpoints={member.url}", "lock", "/locks/db", "true"
    )
    stuck = trouble(member, "stuck_lock")
    assert (stuck["culprit"], stuck["severity"]) == ("/locks/db/read me", "hurt")
    Operator(member).follow(stuck["advice"])
    assert waiter.wait() == 0


@pytest.mark.extended
def test_leases_that_each_new_leader_prolongs_are_found(lab: Lab) -> None:
    members = lab.cluster()
    with repeated(lambda turn: members[0].client.put_leased(b"/events/%d" % turn, 5), 0.3):
        time.sleep(12)
        assert doctor(f"--endpoints={members[0].url}")["verdict"]["status"] == "healthy"
        with repeated(lambda turn: move_leader(members, members[turn % 3]), 2):
            assert "new leader" in trouble(members[0], "overdue_leases")["words"]


@pytest.mark.extended
def test_leases_that_are_younger_than_their_time_are_no_leak(lab: Lab) -> None:
    member = lab.single()
    with repeated(lambda turn: member.client.put_leased(b"/sessions/%d" % turn, 600), 0.02):
        pile = trouble(member, "lease_leak")
    assert pile["severity"] == "note" and "lives for 10 minutes" in pile["words"]


@pytest.mark.extended
def test_the_advised_limit_covers_no_other_key(lab: Lab) -> None:
    member = lab.single()
    with repeated(lambda _: member.client.put(b"job 1", bytes(30_000)), 0.1):
        assert "laconic limit 'job 1' " in trouble(member, "hot_key")["advice"]
        member.client.put(b"job 10")
        until(lambda: trouble(member, "hot_key")["containment"] is None)


def test_a_restart_does_not_hide_a_stuck_lock(lab: Lab) -> None:
    member = lab.single()
    leases = [member.client.call("LeaseGrant", TTL=600).ID for _ in range(4)]
    for lease in leases:
        member.client.put(b"/locks/db/%x" % lease, b"", lease=lease)
        member.client.put(b"/elections/db/%x" % lease, b"me", lease=lease)
    member.restart()
    stuck = trouble(member, "stuck_lock")
    assert "An unknown client holds the lock /locks/db and" in stuck["words"]
    assert f"lease revoke {leases[0]:x}" in stuck["advice"]


@pytest.mark.parametrize("has_keys", [False, True])
def test_r74_silent_clients_are_hurt_only_if_their_leases_had_keys(
    lab: Lab, has_keys: bool
) -> None:
    member = lab.single()
    leases = [member.client.call("LeaseGrant", TTL=4).ID for _ in range(3)]
    for lease in 30 * leases:
        member.client.put(b"%x" % lease, lease=lease if has_keys else 0)
        next(member.client.method("LeaseKeepAlive")(iter([{"ID": lease}]), PATIENCE))
    found = trouble(member, "silent_clients" if has_keys else "lease_expired")
    assert found["severity"] == ("hurt" if has_keys else "note")


def test_a_crowd_of_clients_is_no_leak(lab: Lab) -> None:
    member = lab.single("--max-connections=20")
    for host in range(2, 32):
        agent = lab.cleanup.enter_context(socket.socket())
        agent.bind((f"127.0.0.{host}", 0))
        agent.connect(("127.0.0.1", member.port))
        agent.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
    crowd = trouble(member, "many_connections")
    assert crowd["culprit"] == member.name and "connections failed" in crowd["effect"]


def test_a_watcher_that_does_not_read_is_named_and_counted(lab: Lab) -> None:
    member = lab.single()
    stuck = Watch(lab.connect(member.address), key=b"/big/", range_end=b"/big0")
    for number in range(200):
        member.client.put(b"/big/%d" % number, bytes(200_000))
    assert "under /big/" in trouble(member, "slow_watcher")["words"]
    assert member.metric("etcd_debugging_mvcc_slow_watcher_total") == 1
    stuck.responses.cancel()
    until(lambda: member.metric("etcd_debugging_mvcc_slow_watcher_total") == 0)


def test_errors_and_costs_have_the_names_of_users(lab: Lab) -> None:
    member = lab.single("--bcrypt-cost=4")
    add_user(member.client, "billing", prefix(b"/billing/"))
    enable(member.client)
    billing = log_in(member.client, "billing")
    billing.put(b"/billing/a")
    with fails("PERMISSION_DENIED", "permission denied"):
        billing.put(b"/search/a")
    denied = trouble(member, "permission_denied", "--user=root:ROOT")
    assert denied["culprit"] == "billing" and "the key /search/a" in denied["words"]


def test_a_client_of_the_v2_api_is_named(lab: Lab) -> None:
    member = lab.single()
    assert [page(member.address, "/v2/keys/service")[0] for _ in range(5)] == [404] * 5
    assert "/v2 is not served" in trouble(member, "unserved_api")["words"]


def test_writers_that_contend_for_a_key_are_named(lab: Lab) -> None:
    member = lab.single()
    stale = [{"key": b"/counters/orders", "target": "MOD", "mod_revision": 77}]
    update = [put(b"/counters/orders")]
    with repeated(lambda _: member.client.call("Txn", compare=stale, success=update)):
        assert "for the key /counters/orders" in trouble(member, "write_conflicts")["words"]


def test_bytes_written_are_the_kernels_and_the_history_adds_a_hundredth_at_most(
    lab: Lab, tmp_path_factory: pytest.TempPathFactory
) -> None:
    # A disk in memory counts no writes.
    member = Member(lab)
    directory = tmp_path_factory.mktemp("disk")
    found([member], f"--data-dir={directory}", "--latency-goal=60s")
    before = member.process.figure("io", "write_bytes")
    for number in range(1_000):
        member.client.put(b"/k/%d" % number, bytes(400))
    until(lambda: (directory / "laconic" / "history").exists())
    report = run(LACONIC, "budget", f"--endpoints={member.url}", "--since=1h", "--format=json")
    counted = member.process.figure("io", "write_bytes") - before
    (written,) = (it for it in json.loads(report)[0]["costs"] if it["name"] == "bytes written")
    assert written["spent"] >= 0.9 * counted > 1_000 * 4_096 * 0.9
    assert (directory / "laconic" / "history").stat().st_size < counted / 100


@pytest.mark.parametrize(
    ("words", "message"),
    [
        (["nothing"], "nothing: No such file"),
        (["empty"], "has no history"),
        (["m1.log"], "not a file of `laconic doctor --out`"),
        (["m1", "--since=1m", "--until=2m"], "--since must be earlier"),
        (["m1", "--since=noon"], "must be a time ago"),
    ],
)
def test_bad_input_gets_one_line(lab: Lab, words: list[str], message: str) -> None:
    member = lab.single()
    stop(member, how=signal.SIGTERM)
    (lab.directory / "empty").mkdir()
    output = run(LACONIC, "doctor", *words, status=2, cwd=lab.directory)
    assert message in output and output.count("\n") == 1


@pytest.mark.extended
@pytest.mark.timeout(QUIET_SECONDS + 600)
def test_kubernetes_gets_no_complaint_until_two_controllers_misbehave(lab: Lab) -> None:
    members, port = lab.cluster(), next(PORTS)
    endpoints = f"--endpoints={members[0].url}"
    start_api_server(lab, [member.url for member in members], port)
    until(lambda: Api(port).call("GET", "/readyz"))
    start_controllers(lab, port)
    until(lambda: Api(port).call("GET", "/api/v1/namespaces/default/serviceaccounts/default"))
    probe = Api(port)
    with repeated(lambda _: probe.call("GET", "/readyz"), 1):
        time.sleep(QUIET_SECONDS)
    # The three programs take all CPUs while they start.
    since = [f"--since={QUIET_SECONDS}s"]
    print(run(LACONIC, "doctor", endpoints, status=None))
    answer = doctor(endpoints, *since)
    assert (answer["troubles"], answer["findings"]) == ([], [])

    shop, spammer = Api(port), Api(port)
    # Created without this name, the object would have a second writer, called "unknown".
    maps = f"{MAPS}?fieldManager=shop-operator"
    assert shop.call("POST", maps, metadata={"name": "state"}, data={"pad": "x" * 20_000})
    state, events = f"{MAPS}/state?fieldManager=shop-operator", "/api/v1/namespaces/default/events"

    def spam(turn: int) -> None:
        about = {"kind": "Pod", "name": "web", "namespace": "default"}
        path = f"{events}?fieldManager=noisy-controller"
        assert spammer.call("POST", path, metadata={"name": f"e{turn}"}, involvedObject=about)

    with repeated(lambda turn: shop.call("PATCH", state, data={"n": str(turn)})), repeated(spam):
        hot, noisy = trouble(members[0], "hot_key"), trouble(members[0], "heavy_writer")
    print(run(LACONIC, "doctor", endpoints, status=None))
    assert "shop-operator rewrites /registry/configmaps/default/state" in hot["words"]
    assert noisy["culprit"] == "noisy-controller" and "/registry/events/" in noisy["words"]
    report = json.loads(run(LACONIC, "budget", endpoints, "--since=1m", "--format=json"))[0]
    assert {"shop-operator", "noisy-controller"} <= set(names(report["controllers"]))


def test_a_member_whose_directory_is_deleted_says_so_and_still_gives_a_backup(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"a", b"kept")
    shutil.rmtree(member.directory)
    assert "laconic backup backups --allow-stale" in trouble(member, "lost_folder")["advice"]
    assert any("deleted or moved" in line for line in member.client.call("Status").errors)
    assert restored(lab, "laconic", save(member)).client.get(b"a") == b"kept"


@pytest.mark.extended
@pytest.mark.parametrize("survivors", [3, 1])
@pytest.mark.parametrize("has_users", [False, True])
def test_lost_directories_are_the_first_trouble(lab: Lab, has_users: bool, survivors: int) -> None:
    members = lab.cluster(CHEAP)
    words = [f"--endpoints={members[0].url}"]
    if has_users:
        enable(members[0].client)
        words.append("--user=root:ROOT")
    for member in members[survivors:]:
        member.process.kill()
    for member in members:
        shutil.rmtree(member.directory)
    for member in members[:survivors]:
        member.process.wait_for("deleted or moved")

    def first_trouble() -> list[tuple[str, str]]:
        return [(it["name"], it["severity"]) for it in doctor(*words)["troubles"][:1]]

    until(lambda: first_trouble() == [("lost_folder", "hurt")])


@pytest.mark.parametrize("was_stopped_before", [False, True])
def test_a_crash_just_after_a_start_is_no_restart(lab: Lab, was_stopped_before: bool) -> None:
    member = lab.single()
    if was_stopped_before:
        stop(member, how=signal.SIGTERM)
        member.start()
        member.wait_until_ready()
    member.restart()
    member.restart()
    assert "crashed or was killed 2 times" in trouble(member, "crash")["words"]


def test_a_move_is_no_corruption(lab: Lab) -> None:
    member = lab.single()
    run(LACONIC, "move", "close", f"--endpoints={member.url}")
    assert "run it again" in trouble(member, "closed_for_move")["advice"]
    run(LACONIC, "move", "open", f"--endpoints={member.url}")
    until(lambda: trouble(member, "closed_for_move")["severity"] == "note")
    member.client.call("Alarm", action="ACTIVATE", alarm="CORRUPT", memberID=member.id())
    assert "hashkv" in trouble(member, "corrupt_cluster")["advice"]


def test_a_restart_of_all_members_hurts_nobody_if_nobody_asks(lab: Lab) -> None:
    members = [Member(lab) for _ in range(3)]

    def start(pause: float) -> None:
        for member in members:
            member.start(initial_cluster(members), "--latency-goal=300ms")
            time.sleep(pause)
        # A read would be a client that waits.
        until(lambda: all(page(member.metrics, "/readyz")[0] == 200 for member in members))

    start(pause=0)
    stop(*members, how=signal.SIGTERM)
    # The first member's own announcement waits this long for a quorum.
    start(pause=3)
    assert trouble(members[0], "lost_majority")["severity"] == "warning"
