"""What etcd's dashboard, alerts and tools expect."""

from gateway import post, text
from members import Lab, Store, page
from rpc import Watch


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
