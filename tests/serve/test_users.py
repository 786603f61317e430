"""Users, roles, tokens and permissions."""

import base64
import hashlib
import hmac
import json
import re
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
import pytest

import peer
from certificates import Authority
from gateway import post, text
from members import LACONIC, ROOT, Lab, Member, found, initial_cluster, run, until
from rpc import ALL, METHODS, Client, Fields, Watch, fails, put
from snapshots import save_stale
from users import CHEAP, READ, WRITE, add_user, enable, log_in, prefix

DENIED = "PERMISSION_DENIED", "etcdserver: permission denied"
NAMELESS = "INVALID_ARGUMENT", "etcdserver: user name is empty"
BAD_TOKEN = "UNAUTHENTICATED", "etcdserver: invalid auth token"
WRONG = "INVALID_ARGUMENT", "invalid user ID or password"


@pytest.fixture
def root(lab: Lab) -> Client:
    """`app` may read and write `a*`, only read `r*`, and only write `w*`."""
    root = enable(lab.single(CHEAP).client)
    add_user(root, "app", prefix(b"a"), prefix(b"r", READ), prefix(b"w", WRITE))
    for key in b"a", b"r", b"w", b"secret":
        root.put(key, b"old")
    return root


def attempt(client: Client, name: str) -> None:
    fields: Fields = {"key": b"k"} if "key" in METHODS[name].input_type.fields_by_name else {}
    if name == "Txn":
        client.call(name, compare=[{"key": b"k"}])
    elif METHODS[name].server_streaming:
        next(client.method(name)(iter([fields])))
    else:
        client.call(name, **fields)


def test_commands_of_the_page_on_the_gateway(lab: Lab) -> None:
    member, page = lab.single(), (ROOT / "docs/reference/gateway.md").read_text()
    for line in re.findall(r"^    curl .*", page, re.MULTILINE):
        answer = run("sh", "-c", line.replace("localhost:2379", member.address))
    assert text(b"world") in answer


def test_password_while_authentication_is_off_is_ignored(lab: Lab) -> None:
    assert lab.single().etcdctl("--user=app:anything", "put", "a", "b").startswith("OK\n")


def test_every_method_is_denied_by_default(root: Client) -> None:
    for_users = {"MemberList", "Status", "Alarm"} | {name for name in METHODS if "Lease" in name}
    app = log_in(root, "app")
    for name in sorted(METHODS.keys() - {"Authenticate", "AuthStatus", "Watch", "Downgrade"}):
        with fails(*NAMELESS):
            attempt(root.using(None), name)
        with fails(*BAD_TOKEN):
            attempt(root.using("forged.token"), name)
        if name not in for_users:
            with fails(*DENIED):
                attempt(app, name)
    with fails(*DENIED):
        app.call("Alarm", action="ACTIVATE", alarm="NOSPACE")
    assert app.call("MemberList").members and not app.call("Alarm").alarms
    assert app.call("UserGet", name="app").roles == ["app"]
    assert len(app.call("RoleGet", role="app").perm) == 3


def test_no_depth_or_branch_of_a_transaction_escapes_the_check(root: Client) -> None:
    app, lease = log_in(root, "app"), root.put_leased(b"secret", 900)
    forbidden: list[Fields] = [
        put(b"r"),
        {"request_range": {"key": b"w"}},
        {"request_range": {"key": b"a", "range_end": b"\0"}},
        {"request_put": {"key": b"w", "prev_kv": True}},
        {"request_put": {"key": b"a", "lease": lease}},
        {"request_delete_range": {"key": b"w", "prev_kv": True}},
        {"request_delete_range": {"key": b"a", "range_end": b"c"}},
        {"request_txn": {"compare": [{"key": b"secret"}]}},
        {"request_txn": {"compare": [{"key": b"a", "range_end": b"t"}]}},
    ]
    for operation in forbidden:
        for branch in "success", "failure", "success":
            with fails(*DENIED):
                app.method("Txn")({branch: [operation]})
            operation = {"request_txn": {branch: [operation]}}
    for method in "Put", "DeleteRange":
        with fails(*DENIED):
            app.call(method, key=b"w", prev_kv=True)
        app.call(method, key=b"w")
    assert app.call("Put", key=b"a", prev_kv=True).prev_kv.value == b"old"


def test_lease_neither_lists_nor_deletes_forbidden_keys(root: Client) -> None:
    app, lease = log_in(root, "app"), root.put_leased(b"secret", 900)
    calls: dict[str, Fields] = {
        "LeaseTimeToLive": {"ID": lease, "keys": True},
        "LeaseRevoke": {"ID": lease},
        "LeaseLeases": {},
        "Put": {"key": b"a", "lease": lease},
    }
    for method, fields in calls.items():
        with fails(*DENIED):
            app.call(method, **fields)
    with fails(*DENIED):
        app.renew(lease)
    assert app.call("LeaseTimeToLive", ID=lease).grantedTTL == 900
    own = app.put_leased(b"a", 2)
    assert app.call("LeaseTimeToLive", ID=own, keys=True).keys == [b"a"] and app.renew(own) == 2
    until(lambda: app.get(b"a") is None)


def test_watch_needs_its_whole_range(root: Client) -> None:
    app = log_in(root, "app")
    for fields in ALL, {}, {"key": b"w"}, {"key": b"a", "range_end": b"\0"}:
        created = Watch(app, **fields).created
        assert (created.canceled, created.watch_id) == (True, -1)
        assert created.cancel_reason == f"rpc error: code = PermissionDenied desc = {DENIED[1]}"
    assert NAMELESS[1] in Watch(root.using(None), key=b"a").created.cancel_reason
    root.call("RoleGrantPermission", name="app", perm={"key": b"b", "range_end": b"\0"})
    assert Watch(app, key=b"a", range_end=b"\0").through(root.put(b"z"))


@pytest.mark.parametrize(
    ("method", "fields"),
    [
        ("RoleRevokePermission", {"role": "app", "key": b"a", "range_end": b"b"}),
        ("RoleGrantPermission", {"name": "app", "perm": prefix(b"a", WRITE)}),
        ("UserRevokeRole", {"name": "app", "role": "app"}),
        ("RoleDelete", {"role": "app"}),
        ("UserDelete", {"name": "app"}),
    ],
)
def test_revoked_permission_ends_a_running_watch(root: Client, method: str, fields: Fields) -> None:
    watch = Watch(log_in(root, "app"), key=b"a")
    root.call("UserChangePassword", name="app", password="new")
    assert watch.through(root.put(b"a"))
    root.call(method, **fields)
    ended = watch.next()
    assert ended.canceled and DENIED[1] in ended.cancel_reason


def test_watch_from_before_authentication_must_be_resumed_with_a_user(lab: Lab) -> None:
    client = lab.single(CHEAP).client
    watch = Watch(client, **ALL)
    enable(client).put(b"a")
    with fails("UNAVAILABLE", "authentication was turned on"):
        watch.next()
    assert NAMELESS[1] in Watch(client, **ALL).created.cancel_reason


def test_locks_and_elections_need_their_keys(lab: Lab) -> None:
    member = lab.single(CHEAP)
    add_user(enable(member.client), "app", prefix(b"a"))
    login = post(member.address, "auth/authenticate", {"name": "app", "password": "APP"})[1]
    token = {"Authorization": login["token"]}
    for path in "lock/lock", "election/campaign", "election/leader", "election/observe":
        assert post(member.address, path, {"name": text(b"b")}, token)[0] == 403
        assert post(member.address, path, {"name": text(b"a")})[0] == 400
    assert post(member.address, "lock/lock", {"name": text(b"a")}, token)[0] == 200


@pytest.mark.parametrize("change", ["revocation", "password", "first login"])
def test_member_that_lags_allows_nothing_that_was_revoked(lab: Lab, change: str) -> None:
    """The requests wait in the socket of a paused member, beside the news of the change."""
    leader, _, late = lab.cluster(CHEAP)
    client = late.client
    if change != "first login":
        add_user(root := enable(leader.client), "app", prefix(b"a"))
        client = log_in(late.client, "app")
    client.put(b"a", b"allowed")
    late.process.signal(signal.SIGSTOP)
    if change == "revocation":
        root.call("UserRevokeRole", name="app", role="app")
    elif change == "password":
        root.call("UserChangePassword", name="app", password="new")
    else:
        root = enable(leader.client)
    calls = [client.method(name).future({"key": b"a"}) for name in ["Put", "Range"] * 20]
    time.sleep(0.2)
    late.process.signal(signal.SIGCONT)
    expected = {"revocation": DENIED, "password": BAD_TOKEN, "first login": NAMELESS}[change]
    for call in calls:
        with fails(*expected):
            call.result()
    assert root.get(b"a") == b"allowed"


def test_users_and_tokens_survive_restarts_and_reach_a_new_member(lab: Lab) -> None:
    members = lab.cluster(CHEAP, "--snapshot-count=5", "--auto-compaction-mode=revision", size=2)
    add_user(root := enable(members[0].client), "app", prefix(b"a"))
    app = log_in(root, "app")
    for _ in range(30):
        app.put(b"a", b"1")
    for member in members:
        member.process.kill()
    for member in members:
        member.start()
    until(lambda: app.get(b"a"))
    new = Member(lab)
    root.call("MemberAdd", peerURLs=[new.peer_url])
    cluster = ",".join(f"{one.name}={one.peer_url}" for one in [*members, new])
    new.start(f"--initial-cluster={cluster}", "--initial-cluster-state=existing")
    new.process.wait_for("ready to serve")
    assert until(lambda: new.client.using(app.token).get(b"a")) == b"1"
    with fails(*NAMELESS):
        new.client.get(b"a", serializable=True)
    assert not any(b"APP" in file.read_bytes() for file in members[0].files.glob("log-*"))


def test_member_compacts_and_raises_alarms_without_a_user(lab: Lab) -> None:
    flags = "--quota-backend-bytes=100000", "--auto-compaction-retention=1s"
    add_user(root := enable(lab.single(CHEAP, *flags).client), "app", prefix(b"a"))
    app = log_in(root, "app")
    with fails(*DENIED):
        app.put(b"b", bytes(200_000))
    assert not root.call("Alarm").alarms
    first, _ = app.put(b"a"), app.put(b"a")
    with fails("OUT_OF_RANGE", "compacted"):
        for _ in range(900):
            app.get(b"a", revision=first)
            time.sleep(0.1)
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        app.put(b"a", bytes(200_000))
    assert root.call("Alarm").alarms


def test_root_takes_a_backup_without_a_quorum(lab: Lab) -> None:
    member, other = lab.cluster(CHEAP, size=2)
    enable(member.client).put(b"a")
    other.process.kill()
    member.process.kill()
    member.start()
    member.process.wait_for("cannot reach")
    assert NAMELESS[1] in member.etcdctl("snapshot", "save", lab.directory / "no", status=None)
    save_stale(member, "--user=root:ROOT")


def test_the_first_user_binds_a_member_that_was_down(lab: Lab) -> None:
    leader, _, down = lab.cluster(CHEAP)
    down.process.kill()
    enable(leader.client).put(b"secret")
    down.start()
    until(lambda: log_in(down.client, "root").get(b"secret") == b"")
    with fails(*NAMELESS):
        down.client.get(b"secret")


def test_token_ends_with_its_password_and_with_authentication(root: Client) -> None:
    app = log_in(root, "app")
    root.call("UserChangePassword", name="app", password="APP")
    with fails(*BAD_TOKEN):
        app.get(b"a")
    app = log_in(root, "app")
    root.call("AuthDisable")
    assert app.get(b"secret") == b"old"
    with fails("FAILED_PRECONDITION", "authentication is not enabled"):
        log_in(root, "app")
    root.call("AuthEnable")
    log_in(root, "root")
    with fails(*BAD_TOKEN):
        app.get(b"a")


def test_simple_token_expires_when_it_is_not_used(lab: Lab) -> None:
    root = enable(lab.single(CHEAP, "--auth-token-ttl=3").client)
    idle = log_in(root, "root")
    watch = Watch(log_in(root, "root"), key=b"a")
    for _ in range(35):
        root.get(b"a")
        time.sleep(0.1)
    with fails(*BAD_TOKEN):
        idle.get(b"a")
    assert watch.through(root.put(b"a"))


def test_guessing_is_slowed_down_for_that_user_only(root: Client) -> None:
    def guess(number: int) -> str:
        with pytest.raises(grpc.RpcError) as caught:
            root.call("Authenticate", name="app", password=str(number))
        return str(caught.value.code().name)

    with ThreadPoolExecutor(8) as threads:
        codes = list(threads.map(guess, range(200)))
    assert codes.count("INVALID_ARGUMENT") >= 10 and codes.count("RESOURCE_EXHAUSTED") >= 100
    log_in(root, "root")
    until(lambda: log_in(root, "app"))


def test_old_password_does_not_lock_out_the_new_one_on_its_connection(root: Client) -> None:
    for _ in range(30):
        with fails(*WRONG):
            root.call("Authenticate", name="app", password="old")
        log_in(root, "app")


KEYS = {
    "RS256": "genrsa -traditional",
    "PS512": "genrsa",
    "ES256": "ecparam -genkey -noout -name prime256v1",
    "ES384": "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-384",
    "HS256": "rand -hex 32",
}


@pytest.mark.parametrize("method", KEYS)
def test_etcd_and_laconic_accept_the_jwt_of_the_other(lab: Lab, method: str) -> None:
    (key := lab.directory / "key").write_text(run("openssl", *KEYS[method].split()))
    flag = f"--auth-token=jwt,sign-method={method},priv-key={key}"
    if method != "HS256":
        run("openssl", "pkey", "-in", key, "-pubout", "-out", lab.directory / "public")
        flag += ",pub-key=public"
    ours = enable(lab.single(CHEAP, flag).client)
    etcd = enable(lab.single(CHEAP, flag, store="etcd").client)
    assert etcd.using(ours.token).put(b"a") == ours.using(etcd.token).put(b"a")
    ours.call("RoleAdd", name="new")
    with fails("INVALID_ARGUMENT", "revision of auth store is old"):
        ours.using(etcd.token).put(b"a")
    ours.using(f"Bearer {ours.token}").put(b"a")


def test_forged_or_expired_jwt_is_refused(lab: Lab) -> None:
    (lab.directory / "key").write_text("secret")
    root = enable(lab.single(CHEAP, "--auth-token=jwt,sign-method=HS256,priv-key=key").client)

    def signed(key: bytes = b"secret", alg: str = "HS256", **changes: Any) -> Client:
        claims = {"username": "root", "revision": 9, "exp": time.time() + 900} | changes
        parts = [json.dumps(part).encode() for part in ({"alg": alg}, claims)]
        body = b".".join(base64.urlsafe_b64encode(part).rstrip(b"=") for part in parts)
        signature = b"" if alg == "none" else hmac.digest(key, body, hashlib.sha256)
        return root.using((body + b"." + base64.urlsafe_b64encode(signature)).decode().rstrip("="))

    signed().put(b"a")
    for client in signed(b"other"), signed(alg="none"), signed(exp=1), signed(username=None):
        with fails(*BAD_TOKEN):
            client.put(b"a")


def test_common_name_is_the_user(lab: Lab) -> None:
    (member,) = found([Authority(lab, "ours").member()], CHEAP, "--client-cert-auth")
    root = enable(member.client)
    with fails(*DENIED):
        member.client.put(b"a")
    root.call("UserAdd", name="member", options={"no_password": True})
    add_user(root, "app", prefix(b"a"))
    root.call("UserGrantRole", user="member", role="app")
    member.client.put(b"a")
    with fails(*DENIED):
        member.client.put(b"b")
    with fails("UNKNOWN", "no password user"):
        member.client.call("Authenticate", name="member")
    with fails(*WRONG):
        member.client.call("Authenticate", name="nobody")


def test_live_budget_and_trace_need_root(lab: Lab) -> None:
    member = lab.single(CHEAP)
    trace = LACONIC, "trace", "--endpoints", member.url, "-o", lab.directory / "trace.json"
    budget = LACONIC, "budget", "--endpoints", member.url
    run(*trace, "--user=root:ROOT")
    add_user(enable(member.client), "app", {"permType": READ, **ALL})
    for command in budget, trace:
        assert "needs the role root" in run(*command, status=4)
        assert "needs the role root" in run(*command, "--user=app:APP", status=4)
        assert WRONG[1] in run(*command, "--user=root:wrong", status=4)
    run(*trace, "--user=root", "--password=ROOT")


def test_r63_a_member_that_is_alone_and_has_users_admits_no_peer(lab: Lab) -> None:
    member = lab.single(CHEAP)
    assert peer.refusal(member) == ""
    root = member.client = enable(member.client)
    assert peer.refusal(member) == "this cluster has no other member"

    # The cluster can still grow.
    new = Member(lab)
    root.call("MemberAdd", peerURLs=[new.peer_url])
    new.start(initial_cluster([member, new]), "--initial-cluster-state=existing")
    new.process.wait_for("ready to serve")
