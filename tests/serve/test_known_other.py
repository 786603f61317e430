"""Other faults of other implementations. A slow disk is tested in virtual time."""

import shutil
import signal
import time

import pytest

from members import Lab, Member, Store, found, leader_first, page, until
from rpc import ALL, PATIENCE, Client, Watch, fails, put


def test_one_key_put_twice_in_a_transaction_is_refused(client: Client) -> None:
    nested = {"request_txn": {"success": [put(b"a")]}}
    for second in put(b"a"), nested, {"request_delete_range": {"key": b"a"}}:
        with fails("INVALID_ARGUMENT", "duplicate key"):
            client.call("Txn", success=[put(b"a"), second])
    assert client.call("Txn", success=[put(b"a")], failure=[put(b"a")]).header.revision == 2


def test_member_whose_state_differs_is_noticed(lab: Lab) -> None:
    """An operator gives one member the snapshot file of another cluster."""
    for name in "right", "wrong":
        source = lab.single()
        source.client.put(b"a", name.encode())
        source.etcdctl("snapshot", "save", lab.directory / name)
    members = [Member(lab) for _ in range(3)]
    for member in found(members, "--restore=wrong"):
        member.process.kill()
    wrong = next(members[2].files.glob("state-*"))
    content = wrong.read_bytes()
    for member in members:
        shutil.rmtree(member.directory)
    found(members, "--restore=right")
    members[2].process.kill()
    wrong.write_bytes(content)
    members[2].start()
    for member in members:
        member.process.wait_for("alarm CORRUPT")
    until(lambda: members[2].client.call("Alarm").alarms)
    assert page(members[2].address, "/health")[0] == 503
    with fails("DATA_LOSS", "corrupt cluster"):
        members[2].client.get(b"a")


@pytest.mark.extended
def test_client_that_pings_every_ten_seconds_stays_connected(lab: Lab, store: Store) -> None:
    """By default, gRPC servers disconnect at the fourth ping."""
    options = {"keepalive_time_ms": 10_000, "http2.max_pings_without_data": 0}
    member = lab.single(store=store)
    watch = Watch(lab.connect(member.address, options=options), **ALL)
    time.sleep(43)
    assert watch.through(member.client.put(b"a"))


def test_server_does_not_repeat_a_put_whose_outcome_is_unknown(lab: Lab, store: Store) -> None:
    leader, *followers = lab.cluster(store=store)
    client, puts = followers[0].client, []
    for number in range(200):
        puts.append(client.method("Put").future({"key": b"%d" % number}, PATIENCE))
        if number == 100:
            leader.process.signal(signal.SIGSTOP)
    leader_first(followers)
    leader.process.signal(signal.SIGCONT)
    acknowledged = {b"%d" % number for number, one in enumerate(puts) if not one.exception()}
    until(lambda: leader.client.put(b"last"))
    found = client.call("Range", key=b"0", range_end=b"a").kvs
    assert all(kv.version == 1 for kv in found)
    assert acknowledged <= {kv.key for kv in found}


def test_status_has_a_version_that_promises_no_missing_feature(client: Client) -> None:
    version = tuple(map(int, client.call("Status").version.split(".")))
    assert version >= (3, 4, 0)
    if version >= (3, 5, 13) or (3, 4, 31) <= version < (3, 5, 0):
        watch, revision = Watch(client, key=b"quiet"), client.put(b"a")
        watch.send(progress_request={})
        response = watch.next()
        assert (response.watch_id, response.header.revision) == (-1, revision)
