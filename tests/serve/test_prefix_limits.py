"""`laconic limit`, and fairness under overload."""

import contextlib
import json
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from api_server import LEASES, MAPS, Api, start_api_server
from members import LACONIC, PORTS, Lab, Member, assert_same_keys, run, until
from rpc import PATIENCE, fails, put
from snapshots import restored, save
from test_doctor import repeated, trouble
from users import CHEAP, add_user, enable, prefix


def limit(member: Member, *words: str, status: int = 0) -> str:
    return run(LACONIC, "limit", f"--endpoints={member.url}", *words, status=status)


def uses(member: Member) -> dict[str, tuple[int, int]]:
    rows = json.loads(limit(member, "--json"))["prefix_limits"]
    return {row["prefix"]: (row["bytes"], row["max_bytes"]) for row in rows}


def test_r86_only_the_puts_of_a_full_prefix_fail_until_it_has_room(lab: Lab) -> None:
    leader, follower, _ = members = lab.cluster()
    limit(follower, "/a/", "--bytes=1kB")
    calls = [
        it.client.method("Put").future({"key": b"/a/1", "value": bytes(60)}) for it in members * 10
    ]
    errors = [call.exception().details() for call in calls if call.exception()]
    # Ten puts fit, and the overdraft allows four more.
    assert len(errors) == 16 and all("/a/ may hold 1000 bytes" in error for error in errors)
    with fails("RESOURCE_EXHAUSTED", "/a/ may hold"):
        follower.client.call("Txn", success=[put(b"/b/1"), put(b"/a/2")])
    assert leader.client.get(b"/b/1") is None and not leader.client.call("Alarm").alarms
    assert follower.metric("laconic_limit_used_bytes") == 1_400
    leader.client.call("Compact", revision=leader.client.put(b"/b/1"))
    follower.client.put(b"/a/2", bytes(60))
    assert uses(leader) == {"/a/": (200, 1_000)}
    assert_same_keys(members)


def test_r86_a_lock_can_be_taken_under_a_full_prefix_while_a_member_is_down(lab: Lab) -> None:
    leader, follower, down = lab.cluster()
    leader.client.put(b"/service/config", bytes(5_000))
    limit(leader, "/service/", "--bytes=1kB")
    down.process.kill()
    follower.client.put_leased(b"/service/leader", 10)
    with fails("RESOURCE_EXHAUSTED", "/service/ may hold"):
        follower.client.put(b"/service/other")


def test_r86_the_used_overdraft_survives_a_snapshot(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"/a/1")
    limit(member, "/a/", "--bytes=1")
    for _ in range(3):
        member.client.put(b"/a/1")
    member.client.call("Defragment")
    member.restart()
    member.client.put(b"/a/1")
    with fails("RESOURCE_EXHAUSTED", "/a/ may hold"):
        member.client.put(b"/a/1")
    member.client.call("Compact", revision=member.client.put(b"/b/1"))
    assert uses(member) == {"/a/": (40, 1)}


@pytest.mark.extended
def test_r86_kubernetes_deletes_its_objects_under_a_full_prefix(lab: Lab) -> None:
    member, port = lab.single(), next(PORTS)
    start_api_server(lab, [member.url], port)
    guarded = {"name": "guarded", "finalizers": ["example.com/guard"]}
    until(lambda: Api(port).call("POST", MAPS, metadata=guarded, data=DATA))
    limit(member, "/registry/configmaps/default/", "--bytes=2kB")
    api = Api(port)
    assert not api.call("POST", MAPS, metadata={"name": "other"})
    assert api.call("DELETE", f"{MAPS}/guarded")
    assert api.call("PATCH", f"{MAPS}/guarded", metadata={"finalizers": None})
    assert member.client.get(b"/registry/configmaps/default/guarded") is None


def test_a_rate_refuses_puts_and_can_be_removed(lab: Lab) -> None:
    member = lab.single()
    limit(member, "/a/", "--writes=1")
    with fails("RESOURCE_EXHAUSTED", "/a/ may have 1 write a second"):
        for _ in range(100):
            member.client.put(b"/a/1")
    until(lambda: member.client.put(b"/a/1"))
    limit(member, "/a/", "--remove")
    for _ in range(20):
        member.client.put(b"/a/1")
    assert "has no limit" in limit(member, "/a/", "--remove", status=2)
    assert '"list" has no limit' in limit(member, "list")
    assert "1 to 1,024 bytes" in limit(member, "", "--writes=1", status=2)


def test_limits_survive_a_restart_and_a_backup_that_etcd_reads(lab: Lab) -> None:
    member = lab.single("--snapshot-count=5")
    limit(member, "/a/", "--bytes=1MB")
    for _ in range(20):
        member.client.put(b"/a/1", bytes(60))
    member.restart()
    backup = save(member)
    assert uses(member) == uses(restored(lab, "laconic", backup)) == {"/a/": (2_000, 1_000_000)}
    assert restored(lab, "etcd", backup).client.get(b"/a/1") == bytes(60)


def test_limits_need_root(lab: Lab) -> None:
    member = lab.single(CHEAP)
    add_user(enable(member.client), "app", prefix(b"/a/"))
    assert "needs root" in limit(member, "/a/", "--writes=1", "--user=app:APP", status=2)
    assert "/a/" in limit(member, "/a/", "--writes=1", "--user=root:ROOT")


def test_r87_a_full_queue_refuses_the_flood_and_lets_another_resource_pass(lab: Lab) -> None:
    leader, follower = lab.cluster("--election-timeout=20000", size=2)
    follower.process.signal(signal.SIGSTOP)
    start = leader.client.method("Put").future
    large = {"key": b"/registry/events/a", "value": bytes(1_000_000)}
    flood = [start(large, PATIENCE) for _ in range(80)]
    refused = until(lambda: [call for call in flood if call.done()])[0]
    assert refused.code() == grpc.StatusCode.RESOURCE_EXHAUSTED
    quiet = start({"key": b"/registry/leases/a"}, PATIENCE)
    until(lambda: leader.metric("grpc_server_started_total", "Put") == 81)
    follower.process.signal(signal.SIGCONT)
    assert quiet.result().header.revision < 30


@pytest.mark.parametrize("method", ["LeaseTimeToLive", "LeaseLeases", "Alarm"])
def test_r87_other_questions_to_the_leader_wait_like_reads(lab: Lab, method: str) -> None:
    leader, follower = lab.cluster("--election-timeout=20000", size=2)
    leader.process.signal(signal.SIGSTOP)
    start = follower.client.method(method).future
    flood = [start({}, PATIENCE) for _ in range(1_100)]
    until(lambda: follower.metric("laconic_admission_waiting_requests", "read") == 1_100 - 1_024)
    leader.process.signal(signal.SIGCONT)
    assert not any(call.exception() for call in flood)


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_r87_a_flood_expires_no_lease_that_is_renewed(lab: Lab) -> None:
    _, follower, _ = lab.cluster()
    start = follower.client.method("Put").future
    lease = follower.client.call("LeaseGrant", TTL=5).ID
    renew = follower.client.method("LeaseKeepAlive")

    def flood(_: int) -> None:
        calls = [start({"key": b"a", "value": bytes(10_000)}, PATIENCE) for _ in range(500)]
        for call in calls:
            call.exception()

    with repeated(flood):
        for _ in range(16):
            assert next(renew(iter([{"ID": lease}]), PATIENCE)).TTL == 5
            time.sleep(0.5)


@pytest.mark.extended
def test_the_doctor_prints_no_limit_that_would_hit_a_longer_key(lab: Lab) -> None:
    member = lab.single()

    def write(turn: int) -> None:
        member.client.put(b"/app/job1", b"%d" % turn + bytes(30_000))
        if turn % 10 == 0:
            member.client.put(b"/app/job10", b"%d" % turn)

    with repeated(write):
        assert not trouble(member, "hot_key").get("containment")


JOBS, DATA = MAPS.replace("default", "jobs"), {"pad": "x" * 30_000}
SMALL_QUOTA = "--quota-backend-bytes=40000000"


@contextlib.contextmanager
def two_controllers(lab: Lab, member: Member) -> Iterator[tuple[Api, list[bool]]]:
    """One rewrites a ConfigMap, and one creates them. Yields whether a node's renewals succeed."""
    port = next(PORTS)
    start_api_server(lab, [member.url], port)
    until(lambda: Api(port).call("POST", LEASES, metadata={"name": "node"}))
    admin, rewriter, creator, kubelet = (Api(port) for _ in range(4))
    assert admin.call("POST", "/api/v1/namespaces", metadata={"name": "jobs"})
    assert admin.call("POST", f"{MAPS}?fieldManager=shop", metadata={"name": "state"}, data=DATA)
    renewals = []

    def rewrite(turn: int) -> None:
        rewriter.call("PATCH", f"{MAPS}/state?fieldManager=shop", data={"n": str(turn)})

    def create(turn: int) -> None:
        creator.call("POST", f"{JOBS}?fieldManager=jobs", metadata={"name": f"j{turn}"}, data=DATA)

    def renew(turn: int) -> None:
        renewals.append(kubelet.call("PATCH", f"{LEASES}/node", spec={"leaseTransitions": turn}))
        time.sleep(1)

    with repeated(rewrite), repeated(create), repeated(renew):
        yield admin, renewals


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_the_doctors_commands_contain_two_controllers_of_kubernetes(lab: Lab) -> None:
    member = lab.single(SMALL_QUOTA)
    with two_controllers(lab, member) as (admin, renewals):
        for name in "hot_key", "heavy_writer":
            run(LACONIC, *trouble(member, name)["containment"][1:])
        # Without the limits, these attempts would fill the quota.
        until(lambda: member.metric("grpc_server_handled_total", "ResourceExhausted") > 600)
        until(lambda: member.metric("grpc_server_handled_total", "ResourceExhausted") > 1_200)
        assert admin.call("POST", MAPS, metadata={"name": "other"}, data=DATA)
        assert admin.call("DELETE", f"{JOBS}/j0") and admin.call("DELETE", f"{MAPS}/state")
    assert set(renewals) == {True}
    assert len(uses(member)) == 2 and not member.client.call("Alarm").alarms


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_the_same_controllers_stop_all_writes_of_etcd(lab: Lab) -> None:
    (member,) = lab.cluster(SMALL_QUOTA, size=1, store="etcd")
    with two_controllers(lab, member) as (admin, renewals):
        until(lambda: member.client.call("Status").dbSize > 20_000_000)
        until(lambda: False in renewals)
        assert not admin.call("POST", MAPS, metadata={"name": "other"})
    assert member.client.call("Alarm").alarms


@pytest.mark.extended
def test_r86_a_compaction_does_not_count_the_keys_under_a_limit_again(lab: Lab) -> None:
    member = lab.single("--max-txn-ops=5000")
    for part in range(50):
        member.client.call("Txn", success=[put(b"/a/b/c/%d.%d" % (part, n)) for n in range(4_000)])

    def ticks_for_compactions() -> int:
        stat = Path(f"/proc/{member.process.child.pid}/stat")
        before = int(stat.read_text().split()[13])
        for _ in range(50):
            member.client.call("Compact", revision=member.client.put(b"x"))
        return int(stat.read_text().split()[13]) - before

    without = ticks_for_compactions()
    for nested in "/a/", "/a/b/", "/a/b/c/":
        limit(member, nested, "--bytes=10GB")
    assert ticks_for_compactions() < 2 * without + 30
