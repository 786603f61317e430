"""Parts of the API that the differential test does not reach."""

import os
import re
import signal
from typing import Any

import grpc
import pytest
from aetcd.rpc import rpc_pb2
from google.protobuf.wrappers_pb2 import BytesValue

from gateway import post
from members import Lab, Member, Store, page, run, until
from rpc import ALL, Client, Fields, Message, Watch, fails, put
from users import CHEAP, enable


def range_stream(client: Client, fields: Fields) -> list[Message]:
    """A response has its chunk in field 1, as `BytesValue` has its bytes."""
    call: Any = client.channel.unary_stream("/etcdserverpb.KV/RangeStream")
    chunks = call(rpc_pb2.RangeRequest(**fields).SerializeToString())
    return [rpc_pb2.RangeResponse.FromString(BytesValue.FromString(one).value) for one in chunks]


def test_chunks_of_a_range_stream_add_up_to_the_range(lab: Lab, store: Store) -> None:
    client = lab.single(CHEAP, "--max-request-bytes=20000", store=store).client
    for batch in range(20):
        client.call("Txn", success=[put(b"%d/%d" % (n, batch), bytes(1_000)) for n in range(10)])
    options: list[Fields] = [{}, {"limit": 35}, {"revision": 9}, {"keys_only": True}]
    options += [{"count_only": True}, {"key": b"none"}, {"key": b"1/1", "range_end": b""}]
    for fields in options:
        chunks, whole = range_stream(client, ALL | fields), rpc_pb2.RangeResponse()
        for chunk in chunks:
            assert chunk.HasField("header") == (chunk is chunks[-1]) and chunk.ByteSize() < 25_000
            whole.MergeFrom(chunk)
        assert whole == client.call("Range", **ALL | fields)
    refused: list[Fields] = [{"sort_order": "DESCEND"}, {"min_mod_revision": 1}]
    for fields in refused:
        with fails("UNIMPLEMENTED", "RangeStream does not support"):
            range_stream(client, ALL | fields)
    enable(client)
    with fails("INVALID_ARGUMENT", "user name is empty"):
        range_stream(client, ALL)


def test_gzip_works_and_cannot_pass_the_size_limit(lab: Lab) -> None:
    client, gzip = lab.single().client, grpc.Compression.Gzip
    client.method("Put")({"key": b"a", "value": bytes(1 << 20)}, compression=gzip)
    assert client.method("Range")({"key": b"a"}, compression=gzip).kvs[0].value == bytes(1 << 20)
    with fails("RESOURCE_EXHAUSTED", ""):
        client.method("Put")({"key": b"a", "value": bytes(20 << 20)}, compression=gzip)


def test_health_watch_reports_the_stop(lab: Lab) -> None:
    member = lab.single()
    call: Any = member.client.channel.unary_stream("/grpc.health.v1.Health/Watch")
    states = call(b"")
    assert next(states) == b"\x08\x01"
    member.process.signal(signal.SIGTERM)
    assert next(states) == b"\x08\x02"


def test_each_check_has_a_path_and_a_learner_is_not_ready(lab: Lab) -> None:
    leader, learner = lab.single(), Member(lab)
    leader.client.call("MemberAdd", peerURLs=[learner.peer_url], isLearner=True)
    cluster = f"{leader.name}={leader.peer_url},{learner.name}={learner.peer_url}"
    learner.start(f"--initial-cluster={cluster}", "--initial-cluster-state=existing")
    learner.process.wait_for("ready to serve")
    paths = {"/readyz": 503, "/readyz/non_learner": 503, "/readyz?exclude=non_learner": 200}
    paths |= {"/readyz/data_corruption": 200, "/livez/serializable_read": 200, "/livez/x": 404}
    assert {path: page(learner.metrics, path)[0] for path in paths} == paths
    assert page(leader.metrics, "/readyz/non_learner?verbose")[1] == "[+]non_learner ok\nok\n"


def test_lease_that_expires_first_is_listed_first(lab: Lab, store: Store) -> None:
    client = lab.single(store=store).client
    for lease, ttl in (1, 900), (4, 600), (3, 600), (2, 600):
        client.call("LeaseGrant", ID=lease, TTL=ttl)
    client.renew(4)
    assert [lease.ID for lease in client.call("LeaseLeases").leases] == [3, 2, 4, 1]


def test_watch_with_a_negative_start_is_refused(client: Client) -> None:
    created = Watch(client, key=b"a", start_revision=-1).created
    assert (created.canceled, created.watch_id) == (True, -1)
    assert created.cancel_reason == "etcdserver: mvcc: required revision has been compacted"


def test_status_has_the_storage_version_and_the_quota(lab: Lab, store: Store) -> None:
    member = lab.single("--quota-backend-bytes=500000", store=store)
    # etcd serves while it migrates its new storage from version 3.5.
    until(
        lambda: post(member.address, "maintenance/status", {})[1].get("storageVersion") == "3.7.0"
    )
    assert post(member.address, "maintenance/status", {})[1]["dbSizeQuota"] == "500000"


@pytest.mark.parametrize("store", ["laconic", "etcd", "etcd-3.4"])
def test_kubeadm_accepts_the_version(lab: Lab, store: Store) -> None:
    """It refuses etcd 3.4. Its other checks fail in the empty directory, so it goes no further."""
    (lab.directory / "kubeadm.yml").write_text(f"""
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: 192.0.2.1}}
nodeRegistration: {{name: localhost, criSocket: "unix:///unused"}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
etcd: {{external: {{endpoints: ["{lab.single(store=store).url}"]}}}}
""")
    kubeadm = f"{os.environ['KUBERNETES']}/bin/kubeadm", f"--rootfs={lab.directory}"
    output = run(*kubeadm, "init", "phase", "preflight", "--config=/kubeadm.yml", status=1)
    assert "[ERROR" in output and ("ExternalEtcdVersion" in output) == (store == "etcd-3.4"), output


def test_counters_have_the_values_of_etcd(lab: Lab, store: Store) -> None:
    member = lab.single(store=store)
    watch, lease = Watch(member.client, **ALL), member.client.put_leased(b"a", 900)
    member.client.call("Txn", success=[put(b"b"), put(b"c")])
    member.client.renew(lease)
    watch.through(member.client.call("DeleteRange", key=b"b").header.revision)
    expected = {"mvcc_put_total": 3, "mvcc_delete_total": 1, "debugging_mvcc_events_total": 4}
    expected |= {"debugging_lease_granted_total": 1, "debugging_lease_renewed_total": 1}
    expected |= {"debugging_mvcc_watch_stream_total": 1, "debugging_auth_revision": 1}
    assert {name: member.metric(f"etcd_{name}") for name in expected} == expected
    assert member.metric("etcd_server_id", f"{member.id():x}") == 1


def test_follower_reports_its_round_trips(lab: Lab) -> None:
    *others, follower = lab.cluster()
    until(lambda: follower.metric("etcd_network_active_peers") == 2)
    series = r'etcd_network_peer_round_trip_time_seconds_count\{To="(\w+)"'
    found = re.findall(series, page(follower.metrics, "/metrics")[1])
    assert set(found) == {f"{other.id():x}" for other in others}
