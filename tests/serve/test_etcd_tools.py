"""What etcd's dashboard, alerts and tools expect."""

import json

from gateway import post, text
from members import TOOLS, Lab, Store, etcdctl, page, run
from rpc import Watch
from snapshots import SNAPSHOT_TOOLS, save


def test_open_streams_can_be_counted_before_one_has_ended(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    watch = Watch(member.client, key=b"a")
    assert member.metric("grpc_server_started_total", "etcdserverpb.Watch", "bidi_stream") == 1
    assert member.metric("grpc_server_handled_total", "etcdserverpb.Watch", "bidi_stream") == 0
    watch.responses.cancel()


def test_waiting_for_a_lock_is_no_slow_call(lab: Lab) -> None:
    member = lab.single()
    for path, method in ("lock/lock", "Lock"), ("election/campaign", "Campaign"):
        assert post(member.address, path, {"name": text(method.encode())})[0] == 200
        assert member.metric("grpc_server_handled_total", method, "OK") == 1
        lines = page(member.metrics, "/metrics")[1].splitlines()
        assert not [it for it in lines if "handling_seconds" in it and f'"{method}"' in it]


def test_range_stream_takes_a_sort_target_without_an_order(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    command = [TOOLS / "etcd-3.7/etcdctl", *etcdctl(member.url)[1:], "get", "k", "--prefix"]
    command += ["--stream", "--keys-only", "--sort-by=CREATE"]
    keys = [f"k{number}" for number in range(99, 50, -1)]
    for key in keys[:5]:
        member.client.put(key.encode())
    assert run(*command).split() == keys[:5]
    if store == "laconic":
        for key in keys[5:]:
            member.client.put(key.encode())
        assert sorted(run(*command).split()) == sorted(keys)


def test_backup_has_a_storage_version(lab: Lab) -> None:
    output = run(SNAPSHOT_TOOLS["etcd"], "snapshot", "status", "-w", "json", save(lab.single()))
    assert json.loads(output.splitlines()[0])["version"] == "3.6.0"
