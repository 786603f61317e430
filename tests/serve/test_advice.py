"""Each test causes a trouble, follows the doctor's advice, and sees the trouble end and stay away.

These are about data, limits and credentials. `test_advice_on_members` has the others.
"""

import re
import shlex
import shutil
import signal
import socket
import time
from collections.abc import Callable
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from advice import Operator, flags, quoted, restart, running, setting, writer
from certificates import Authority
from members import Lab, Member, found, run, stop, until
from rpc import Client, Watch, fails, put
from snapshots import restored, save
from users import CHEAP, add_user, enable, log_in, prefix

pytestmark = pytest.mark.usefixtures("undisturbed")
extended = pytest.mark.extended
QUOTA = 2_000_000
SMALL_QUOTA = f"--quota-backend-bytes={QUOTA}"


def fill(member: Member, keys: int) -> None:
    """Writes to this many keys in turn, until the quota is full."""
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        for number in range(100):
            member.client.put(b"/events/%d" % (number % keys), bytes(QUOTA // 40))


@extended
@pytest.mark.parametrize("name", ["quota_filling", "quota_full"])
def test_a_retention_holds_the_history_of_a_steady_writer(lab: Lab, name: str) -> None:
    member = lab.single(SMALL_QUOTA)
    operator, size = Operator(member), QUOTA // 500
    with running(lambda: member.client.put(b"/state/a", bytes(size))):
        advice = operator.advice(name, "retention")
        operator.follow(advice)
        # The writer fills the quota in 50 s, so twice this time fits well.
        (flag,) = [flag for flag in flags(advice) if "retention" in flag]
        restart([member], f"{flag}=10s")
        # Without the retention, these writes would fill the quota again.
        end = member.client.put(b"a") + 1.2 * QUOTA / size
        operator.sees_it_end(writer(member))
        while member.client.call("Range", key=b"a").header.revision < end:
            assert operator.complaints() == []
            time.sleep(1)
        member.client.put(b"a")


def test_a_history_is_compacted_after_its_writer_stops(lab: Lab) -> None:
    members = lab.cluster(SMALL_QUOTA)
    operator = Operator(*members)
    fill(members[0], keys=1)
    advice = operator.advice("quota_full", "stop 127.0.0.1")
    assert "which frees " in advice
    operator.follow(advice)
    operator.sees_it_end(writer(members[0]))
    assert members[0].client.get(b"/events/0")


@extended
def test_live_keys_that_fill_the_quota_are_deleted(lab: Lab) -> None:
    member = lab.single(SMALL_QUOTA)
    operator = Operator(member)
    member.client.put(b"/config/a", b"kept")
    fill(member, keys=100)
    advice = operator.advice("quota_full", "stop 127.0.0.1")
    (named,) = re.findall(r"not needed under (\S+),", advice)
    operator.shell(f"etcdctl del --prefix {named}")
    operator.follow(advice)
    operator.sees_it_end(writer(member))
    assert member.client.get(b"/config/a") == b"kept"


@extended
def test_live_keys_that_are_all_needed_get_a_larger_quota(lab: Lab) -> None:
    members = lab.cluster(SMALL_QUOTA)
    operator = Operator(*members)
    fill(members[0], keys=100)
    advice = operator.advice("quota_full", "If all data are needed").partition("Otherwise")[0]
    restart(members, *flags(advice))
    # The alarm outlasts a restart.
    operator.follow(advice)
    operator.sees_it_end(writer(members[0]))


@extended
def test_one_member_with_a_small_quota_gets_that_of_the_others(lab: Lab) -> None:
    *_, odd = members = lab.cluster(f"--quota-backend-bytes={10 * QUOTA}")
    operator = Operator(*members)
    restart([odd], SMALL_QUOTA)
    fill(odd, keys=100)
    trouble = operator.trouble("quota_full")
    assert (trouble["culprit"], trouble["containment"]) == (odd.name, None)
    restart([odd], *flags(trouble["advice"]))
    operator.follow(trouble["advice"])
    operator.sees_it_end(writer(odd))


@extended
def test_one_member_with_a_low_limit_gets_that_of_the_others(lab: Lab) -> None:
    *_, odd = members = lab.cluster()
    operator = Operator(*members)
    restart([odd], "--max-request-bytes=1000")
    with fails("INVALID_ARGUMENT", "too large"):
        odd.client.put(b"a", bytes(2_000))
    restart([odd], *flags(operator.advice("request_too_large", f"Restart {odd.name}")))
    operator.sees_it_end(lambda: odd.client.put(b"a", bytes(2_000)))


@extended
def test_a_long_batch_wait_is_lowered(lab: Lab) -> None:
    leader, *_ = members = lab.cluster("--batch-wait=1s")
    operator = Operator(*members)

    def put_twice() -> None:
        """A lone client never waits for a batch."""
        start = leader.client.method("Put").future
        calls = []
        for key in b"a", b"b":
            calls.append(start({"key": key}, 0.5))
            time.sleep(0.1)
        for call in calls:
            call.result()

    with running(put_twice, 0), running(put_twice, 0.03):
        advice = operator.advice("long_batch_wait")
    restart(members, setting(advice, "10ms"))
    operator.sees_it_end(put_twice)


@extended
def test_an_old_alarm_is_disarmed(lab: Lab) -> None:
    member = lab.single(SMALL_QUOTA)
    operator = Operator(member)
    fill(member, keys=1)
    member.client.call("Compact", revision=member.client.call("Range", key=b"a").header.revision)
    with running(writer(member)):
        operator.follow(operator.advice("alarm_not_disarmed"))
        operator.sees_it_end(writer(member))


@extended
def test_a_full_disk_is_freed(lab: Lab) -> None:
    run("mount", "-o", "remount,size=128m", lab.directory)
    member = lab.single()
    operator, other = Operator(member), lab.directory / "other"
    # The member checks the free space only after some bytes.
    with running(lambda: member.client.put(b"/work/a", bytes(4_000))):
        run("fallocate", f"--length={shutil.disk_usage(lab.directory).free - (8 << 20)}", other)
        advice = operator.advice("disk_full", "outside the data directory")
        other.unlink()
        operator.follow(advice)
        operator.sees_it_end(writer(member), rounds=30)


@extended
def test_a_stuck_lock_goes_to_those_that_wait(lab: Lab) -> None:
    member = lab.single()
    operator = Operator(member)
    lease = member.client.call("LeaseGrant", TTL=600).ID
    member.client.put(b"/locks/db/%x" % lease, lease=lease)
    lock = "etcdctl", "lock", "/locks/db", "true"
    waiters = [lab.spawn("waiter", *lock, env=operator.variables) for _ in range(3)]
    operator.follow(operator.advice("stuck_lock"))
    assert [waiter.wait() for waiter in waiters] == [0, 0, 0]
    operator.sees_it_end(lambda: operator.shell(shlex.join(lock)))


@extended
def test_deleted_keys_are_read_at_their_last_revision(lab: Lab) -> None:
    member = lab.single()
    operator = Operator(member)
    for number in range(300):
        member.client.put(b"/jobs/%d" % number, b"precious")
    member.client.call("DeleteRange", key=b"/jobs/", range_end=b"/jobs0")
    (command,) = quoted(operator.advice("mass_deletion"), "etcdctl get")
    assert operator.shell(command).count("precious") == 300
    operator.sees_it_end(writer(member))


@extended
def test_a_deleted_directory_is_saved_and_restored(lab: Lab) -> None:
    member = lab.single()
    operator = Operator(member)
    member.client.put(b"a", b"kept")
    shutil.rmtree(member.directory)
    (command,) = quoted(operator.advice("lost_folder"), "laconic backup")
    operator.shell(command)
    stop(member)
    new = restored(lab, "laconic", *lab.directory.glob("backups/*.db"))
    Operator(new).sees_it_end(writer(new))
    assert new.client.get(b"a") == b"kept"


@extended
def test_a_bumped_revision_makes_a_client_drop_its_cache(lab: Lab) -> None:
    old = lab.single()
    for number in range(20):
        old.client.put(b"/pods/%d" % number)
    file = save(old)
    known = max(old.client.put(b"/pods/0") for _ in range(300))
    stop(old)
    behind = restored(lab, "laconic", file)
    with running(lambda: behind.client.get(b"/pods/0", revision=known)):
        advice = Operator(behind).advice("future_revision", "--bump-revision")
    stop(behind)
    bumped = lab.single(f"--restore={file}", *flags(advice))
    assert Watch(bumped.client, key=b"/pods/0", start_revision=known).next().compact_revision
    Operator(bumped).sees_it_end(writer(bumped))


LARGE_REQUESTS: dict[str, Callable[[Client], object]] = {
    "--max-txn-ops=10": lambda it: it.call("Txn", success=[put(b"%d" % n) for n in range(11)]),
    "--max-request-bytes=1000": lambda it: it.put(b"a", bytes(1_100)),
}


@extended
@pytest.mark.parametrize("limit", LARGE_REQUESTS)
def test_a_limit_on_requests_is_raised(lab: Lab, limit: str) -> None:
    member = lab.single(limit)
    operator = Operator(member)

    def request() -> None:
        LARGE_REQUESTS[limit](member.client)

    with running(request):
        restart([member], setting(operator.advice("request_too_large"), 2_000))
        operator.sees_it_end(request)


def hold_watches(member: Member, count: int) -> None:
    client = member.lab.connect(member.address)
    for _ in range(count):
        member.lab.cleanup.callback(Watch(client, key=b"/config/a").responses.cancel)


def hold_connections(member: Member, count: int, clients: int = 1) -> None:
    for number in range(count):
        connection = member.lab.cleanup.enter_context(socket.socket())
        connection.bind((f"127.0.0.{2 + number % clients}", 0))
        connection.connect(("127.0.0.1", member.port))
        # The preface and empty settings.
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0")


PILES: dict[str, tuple[str, Callable[[Member], None]]] = {
    "watcher_leak": ("--max-watchers=20", lambda it: hold_watches(it, 25)),
    "streams_used_up": ("--max-concurrent-streams=20", lambda it: hold_watches(it, 20)),
    "connection_leak": ("--max-connections=20", lambda it: hold_connections(it, 25)),
    "many_connections": ("--max-connections=20", lambda it: hold_connections(it, 25, clients=25)),
}


@extended
@pytest.mark.parametrize("name", PILES)
def test_a_doubled_limit_has_room_for_the_same_clients(lab: Lab, name: str) -> None:
    limit, hold = PILES[name]
    member = lab.single(limit)
    operator = Operator(member)
    hold(member)
    restart([member], *flags(operator.advice(name)))
    hold(member)
    operator.sees_it_end(writer(member))


@extended
def test_more_open_files_make_room_for_connections(lab: Lab) -> None:
    member = Member(lab)
    member.command[:0] = "sh", "-c", 'ulimit -n 512; exec "$@"', "sh"
    operator = Operator(*found([member]))
    hold_connections(member, 400)
    advice = operator.advice("connection_leak")
    assert "--max-connections" not in advice
    member.command[2] = f'{quoted(advice, "ulimit")[0]}; exec "$@"'
    restart([member])
    hold_connections(member, 400)
    operator.sees_it_end(writer(member))


@extended
def test_a_longer_life_of_tokens_outlasts_the_pause_of_a_client(lab: Lab) -> None:
    member = lab.single(CHEAP, "--auth-token-ttl=2")
    client, operator = enable(member.client), Operator(member, user="root:ROOT")
    time.sleep(4)
    with running(lambda: client.put(b"a")):
        advice = operator.advice("invalid_token")
    stop(member, how=signal.SIGTERM)
    for_simple_tokens, _ = advice.split("For JWT")
    member.start(setting(for_simple_tokens, 300))
    client = until(lambda: log_in(member.client, "root"))
    time.sleep(4)
    operator.sees_it_end(lambda: client.put(b"a"))


@extended
def test_a_missing_permission_is_granted(lab: Lab) -> None:
    member = lab.single(CHEAP)
    add_user(member.client, "billing", prefix(b"/billing/"))
    enable(member.client)
    client, operator = log_in(member.client, "billing"), Operator(member, user="root:ROOT")
    with running(lambda: client.put(b"/search/a")):
        denied = operator.trouble("permission_denied", "role grant-permission")
        (look,) = quoted(denied["advice"], "etcdctl user get")
        (role,) = re.findall(r"Role (\w+)", operator.shell(look))
        (key,) = re.findall(r"the key ([\w/]+)", denied["words"])
        operator.shell(f"etcdctl role grant-permission {role} write {key}")
        operator.sees_it_end(lambda: client.put(b"/search/a"))


@extended
@pytest.mark.parametrize("wrong", ["authority", "certificate"])
def test_a_client_gets_the_files_that_fit_the_member(lab: Lab, wrong: str) -> None:
    ours, other = Authority(lab, "ours"), Authority(lab, "other")
    (member,) = found([ours.member()], "--client-cert-auth")
    operator = Operator(member, cacert=ours.ca, cert=ours.cert, key=ours.key)
    files, named = {
        "authority": ({"cacert": other.ca, "cert": ours.cert, "key": ours.key}, "--cert-file"),
        "certificate": ({"cacert": ours.ca, "cert": other.cert, "key": other.key}, "--trusted-ca"),
    }[wrong]
    client, command = Operator(member, **files), "etcdctl put a b"
    with running(lambda: client.shell(command, status=None)):
        operator.advice("tls_rejected", named)
    for old, new in (other.ca, ours.ca), (other.cert, ours.cert), (other.key, ours.key):
        shutil.copy(new, old)
    operator.sees_it_end(lambda: client.shell(command))


def age(authority: Authority, cert: Path, key: Path, left: timedelta) -> None:
    """Replaces `cert` by one that is a year old, and has this time `left`."""
    directory, now = authority.lab.directory, datetime.now(UTC)
    (directory / "index").touch()
    (directory / "ca.cnf").write_text(
        "[ca]\ndefault_ca=ca\ndatabase=index\nserial=serial\nnew_certs_dir=.\npolicy=policy\n"
        "default_md=sha256\nx509_extensions=leaf\n[policy]\nCN=supplied\n"
        "[leaf]\nbasicConstraints=CA:FALSE\nsubjectAltName=IP:127.0.0.1\n"
    )
    run(*shlex.split("openssl req -new -subj /CN=member -out csr -key"), key, cwd=directory)
    sign = shlex.split("openssl ca -batch -notext -config ca.cnf -rand_serial -in csr")
    sign += "-startdate", f"{now - timedelta(days=365):%y%m%d%H%M%S}Z"
    sign += "-enddate", f"{now + left:%y%m%d%H%M%S}Z"
    run(*sign, "-cert", authority.ca, "-keyfile", authority.ca_key, "-out", cert, cwd=directory)


def with_old_certificate(ours: Authority, size: int, left: timedelta) -> Operator:
    """Starts a cluster. Its last member has the certificate `old` for its clients."""
    members = [ours.member() for _ in range(size)]
    cert, key = ours.issue("old", "127.0.0.1")
    members[-1].command += f"--cert-file={cert}", f"--key-file={key}"
    found(members)
    age(ours, cert, key, left)
    return Operator(*members, cacert=ours.ca, cert=ours.cert, key=ours.key)


@extended
@pytest.mark.parametrize(
    ("name", "seconds"), [("certificate_expiring", 3_600), ("certificate_expired", 5)]
)
def test_the_certificate_of_one_member_is_renewed(lab: Lab, name: str, seconds: int) -> None:
    ours = Authority(lab, "ours")
    operator = with_old_certificate(ours, 3, timedelta(seconds=seconds))
    assert operator.trouble(name, "new")["culprit"] == "m3"
    ours.issue("old", "127.0.0.1")
    operator.sees_it_end(lambda: operator.shell("etcdctl endpoint health"))


@extended
def test_a_certificate_that_shuts_the_doctor_out_is_explained_and_renewed(lab: Lab) -> None:
    ours = Authority(lab, "ours")
    operator = with_old_certificate(ours, 1, timedelta(seconds=5))
    until(lambda: "certificate expired at" in operator.shell("laconic doctor", status=None))
    advice = operator.shell("laconic doctor", status=4)
    assert flags(advice)[-2:] == ["--cert-file", "--key-file"] and "needs no restart" in advice
    ours.issue("old", "127.0.0.1")
    operator.sees_it_end(lambda: operator.shell("etcdctl endpoint health"))
