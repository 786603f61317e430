"""The JSON gateway. test_differential.py compares its answers with etcd's."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import etcd3gw
import pytest

from gateway import post, request, text
from members import Lab, Member, Store, page, until
from rpc import PATIENCE, Fields

KEY = {"key": text(b"a")}
PAGE = {"Origin": "http://page.test"}


def test_etcd3gw_locks_and_watches(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    client = etcd3gw.client(host="127.0.0.1", port=member.port, timeout=PATIENCE)
    first, second = client.lock("name", ttl=60), client.lock("name", ttl=60)
    assert first.acquire() and first.is_acquired() and not second.acquire()
    assert first.refresh() == 60 and first.release() and second.acquire()
    events, cancel = client.watch_prefix("dir/", start_revision=1)
    lease = client.lease(60)
    assert client.create("dir/a", "1", lease) and client.replace("dir/a", "1", "2")
    assert client.put("dir/b", "3", lease) and lease.keys() == [b"dir/b"] and lease.revoke()
    seen = [next(events) for _ in range(4)]
    cancel()
    assert [event["kv"].get("value") for event in seen] == [b"1", b"2", b"3", None]
    assert seen[-1]["type"] == "DELETE" and client.get("dir/a") == [b"2"]
    assert client.members()[0]["peerURLs"] == [member.peer_url] and client.status()["leader"]


def test_streams_answer_each_request_while_the_body_is_open(lab: Lab) -> None:
    member = lab.single()
    member.client.call("LeaseGrant", ID=7, TTL=60)
    streams: list[tuple[str, Fields, bytes]] = [
        ("lease/keepalive", {"ID": 7}, b'"ID":"7","TTL":"60"}}'),
        ("watch", {"create_request": KEY, "ignored": '}"{\\'}, b'"created":true}}'),
    ]
    for path, fields, expected in streams:
        with socket.create_connection(("127.0.0.1", member.port), PATIENCE) as stream:
            stream.sendall(b"POST /v3/%s HTTP/1.1\r\n" % path.encode())
            stream.sendall(b"Host: x\r\nTransfer-Encoding: chunked\r\n\r\n")
            with stream.makefile("rb") as lines:
                for _ in range(3):
                    for byte in json.dumps(fields).encode() + b"\n":
                        stream.sendall(b"1\r\n%c\r\n" % byte)
                    assert any(expected in line for line in lines)
                stream.sendall(b"1\r\n]\r\n")
                assert any(b'"grpc_code":3' in line for line in lines)


def test_watch_ends_when_its_client_leaves(lab: Lab) -> None:
    member = lab.single()
    with request(member.address, "/v3/watch", {"createRequest": KEY}) as response:
        assert json.loads(response.readline())["result"]["created"]
        assert member.metric("etcd_debugging_mvcc_watcher_total") == 1
    until(lambda: member.metric("etcd_debugging_mvcc_watcher_total") == 0)


def test_observer_sees_each_proclamation_and_each_leader(lab: Lab, store: Store) -> None:
    member, name = lab.single(store=store), text(b"n")

    def campaign(value: bytes) -> Any:
        lease = member.client.call("LeaseGrant", TTL=600).ID
        fields = {"name": name, "lease": lease, "value": text(value)}
        return post(member.address, "election/campaign", fields)[1]["leader"]

    first = campaign(b"1")
    observer = request(member.address, "/v3/election/observe", {"name": name})
    with observer as response, ThreadPoolExecutor() as pool:

        def observed() -> Any:
            return json.loads(response.readline())["result"]["kv"]["value"]

        assert observed() == text(b"1")
        second = pool.submit(campaign, b"4")
        until(lambda: member.client.call("Range", key=b"n/", range_end=b"n0").count == 2)
        for value in b"2", b"3":
            member.client.put(b"other")
            post(member.address, "election/proclaim", {"leader": first, "value": text(value)})
        assert not second.done()
        post(member.address, "election/resign", {"leader": first})
        assert [observed() for _ in range(3)] == [text(b"2"), text(b"3"), text(b"4")]
        assert second.result()["rev"] != first["rev"]


def test_every_other_service_has_the_fields_of_etcd(lab: Lab) -> None:
    def shape(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: shape(part) for name, part in value.items()}
        return [shape(part) for part in value[:1]] if isinstance(value, list) else type(value)

    def shapes(member: Member) -> dict[str, Any]:
        found = {}

        def ask(path: str, **fields: Any) -> Any:
            status, answer = post(member.address, path, fields)
            assert status == 200, (path, answer)
            found[path] = shape(answer)
            return answer

        name, lease = text(b"n"), ask("lease/grant", TTL=60)["ID"]
        ask("lock/unlock", key=ask("lock/lock", name=name, lease=lease)["key"])
        leader = ask("election/campaign", name=name, lease=lease, value=name)["leader"]
        ask("election/proclaim", leader=leader, value=text(b"new"))
        assert ask("election/leader", name=name)["kv"]["value"] == text(b"new")
        ask("election/resign", leader=leader)
        ask("maintenance/defragment")
        ask("maintenance/hash")
        ask("maintenance/hashkv")
        ask("auth/status")
        ask("maintenance/transfer-leadership", targetID=ask("maintenance/status")["leader"])
        ask("maintenance/alarm", action="ACTIVATE", memberID=1, alarm="NOSPACE")
        new = ask("cluster/member/add", peerURLs=["http://127.0.0.1:9"], isLearner=True)["member"]
        ask("cluster/member/update", ID=new["ID"], peerURLs=["http://127.0.0.1:8"])
        for path in "cluster/member/add", "cluster/member/update":
            del found[path]["members"]
        ask("cluster/member/remove", ID=new["ID"])
        ask("cluster/member/list")
        return found

    ours, etcd = shapes(lab.single()), shapes(lab.single(store="etcd"))
    assert ours == etcd


@pytest.mark.parametrize(
    "body",
    ['{"key":', "[]", "nonsense", '{"key":"*"}', '{"key":1}', '{"key":"YQ==","limit":"x"}']
    + ['{"key":"YQ==","limit":9223372036854775808}', '{"key":"YQ==","limit":1.5}'],
)
def test_malformed_request_is_a_bad_request(lab: Lab, store: Store, body: str) -> None:
    status, answer = post(lab.single(store=store).address, "kv/range", body)
    assert (status, answer["code"]) == (400, 3)


@pytest.mark.parametrize(
    ("fields", "count"),
    [('"limit":1e18', 2), ('"limit":"1e0"', 1), ('"limit":1.0', 1), ('"sort_order":"UP"', 2)],
)
def test_unusual_spelling_is_accepted(lab: Lab, store: Store, fields: str, count: int) -> None:
    member = lab.single(store=store)
    for key in b"a", b"b":
        member.client.put(key)
    status, answer = post(
        member.address, "kv/range", f'{{"key":"AA==","range_end":"AA==",{fields}}}'
    )
    assert status == 200, answer
    assert [kv["key"] for kv in answer["kvs"]] == [text(b"a"), text(b"b")][:count]


def test_unknown_filter_of_a_watch_is_ignored(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    member.client.put(b"a")
    create = KEY | {"start_revision": 1, "filters": ["UNKNOWN"]}
    with request(member.address, "/v3/watch", {"create_request": create}) as response:
        assert json.loads(response.readline())["result"]["created"]
        assert len(json.loads(response.readline())["result"]["events"]) == 1


def test_wrong_path_or_method_gets_an_error_in_json(lab: Lab, store: Store) -> None:
    address = lab.single(store=store).address
    status, answer = post(address, "kv/nothing", KEY)
    assert (status, answer["code"], answer["message"]) == (404, 5, "Not Found")
    with request(address, "/v3/kv/range", None, method="GET") as response:
        assert response.status == (501 if store == "etcd" else 405)
        assert response.headers["Content-Type"] == "application/json"
        answer = json.loads(response.read())
    assert (answer["code"], answer["message"]) == (12, "Method Not Allowed")


def test_a_path_is_decoded_and_a_wrong_timeout_is_refused(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    status, answer = post(member.address, "kv/put", KEY, {"Grpc-Timeout": "soon"})
    assert (status, answer["message"]) == (400, "invalid grpc-timeout: soon")
    assert member.client.get(b"a") is None
    assert post(member.address, "kv/%70ut", KEY, {"Grpc-Timeout": "30S"})[0] == 200


def test_limits_and_accounts_are_those_of_grpc(lab: Lab) -> None:
    member = lab.single("--max-request-bytes=1000", "--max-txn-ops=2")
    assert post(member.address, "kv/put", KEY | {"value": text(bytes(900))})[0] == 200
    for size, status in (1_000, 400), (600_000, 429):
        assert post(member.address, "kv/put", KEY | {"value": text(bytes(size))})[0] == status
    assert "too many op" in post(member.address, "kv/txn", {"compare": [KEY] * 3})[1]["message"]
    assert post(member.address, "kv/txn", '{"success":[{"request_txn":' * 9_000)[0] == 400
    assert member.metric("grpc_server_handled_total", "Put", "OK") == 1
    assert page(member.address, "/v3/kv/range")[0] == 405
    assert post(member.metrics, "kv/put", KEY)[0] == 404


def test_gateway_has_a_port_of_its_own_and_can_be_turned_off(lab: Lab) -> None:
    member = Member(lab)
    member.start(f"--listen-client-http-urls=http://127.0.0.1:{member.port + 3}")
    member.wait_until_ready()
    assert post(f"127.0.0.1:{member.port + 3}", "kv/put", KEY)[0] == 200
    assert post(lab.single("--enable-grpc-gateway=false").address, "kv/put", KEY)[0] == 404


def test_member_that_has_not_caught_up_serves_no_keys(lab: Lab) -> None:
    member, other = lab.cluster(size=2)
    for one in member, other:
        one.process.kill()
    member.start()
    status, answer = until(lambda: post(member.address, "kv/range", KEY | {"serializable": True}))
    assert (status, answer["code"]) == (503, 14)


def test_web_page_cannot_write(lab: Lab) -> None:
    member = lab.single()
    rebound = {"Host": f"page.test:{member.port}", "Origin": f"http://page.test:{member.port}"}
    for headers in PAGE, {"Origin": "null"}, rebound:
        assert post(member.address, "kv/put", KEY, headers)[0] == 403
        as_grpc = headers | {"Content-Type": "application/grpc"}
        with request(member.address, "/etcdserverpb.KV/Put", b"\0\0\0\0\3\n\1a", as_grpc) as answer:
            assert answer.status == 403
    assert member.client.get(b"a") is None


def test_cors_and_host_whitelist(lab: Lab) -> None:
    member = lab.single("--cors=http://page.test", "--host-whitelist=127.0.0.1,store.test")
    for method in "OPTIONS", "POST":
        with request(member.address, "/v3/kv/put", KEY, PAGE, method) as answer:
            assert answer.status == 200
            assert answer.headers["Access-Control-Allow-Origin"] == PAGE["Origin"]
    assert post(member.address, "kv/put", KEY, {"Origin": "http://page.test.other.test"})[0] == 403
    assert post(member.address, "kv/put", KEY, {"Host": "store.test:80"})[0] == 200
    assert post(member.address, "kv/put", KEY, {"Host": "page.test"})[0] == 421
