"""Patroni with a real PostgreSQL, over the JSON gateway with TLS and a password."""

import pytest

from certificates import Authority, tls
from databases import Database
from members import Lab, found, leader_first, until
from users import add_user, enable, log_in, prefix


@pytest.mark.extended
@pytest.mark.long
def test_patroni_survives_our_leader_and_fails_over(lab: Lab) -> None:
    ours = Authority(lab, "ours")
    members = [ours.member() for _ in range(3)]
    for member in members:
        member.client = lab.connect(member.address, tls=tls(ours.ca))
    leader, *others = found(members, "--trusted-ca-file=")
    add_user(enable(leader.client), "patroni", prefix(b"/service/main/"))
    for member in others:
        member.client = log_in(member.client, "root")
    client = others[0].client

    store = {
        "hosts": [member.address for member in members],
        "protocol": "https",
        "cacert": str(ours.ca),
        "username": "patroni",
        "password": "PATRONI",
    }
    timers = {"ttl": 60, "loop_wait": 1, "retry_timeout": 25}
    first = Database(lab, "first", store, timers)
    until(lambda: client.get(b"/service/main/leader") == b"first")
    second = Database(lab, "second", store, timers)
    until(lambda: first.run("create table t as select 1 n") == [])
    until(lambda: second.run("table t"))
    (lock,) = client.call("Range", key=b"/service/main/leader").kvs

    leader.process.kill()
    leader_first(others)
    until(lambda: first.run("insert into t values (2) returning n"))
    # Patroni publishes its position, so this shows that it writes to the new leader.
    since = client.put(b"mark")
    until(lambda: client.call("Range", key=b"/service/main/status").kvs[0].mod_revision > since)
    until(lambda: second.run("table t") == [(1,), (2,)])
    assert client.call("Range", key=b"/service/main/leader").kvs == [lock]

    # This is what the lease's expiry would do after a minute.
    first.crash()
    client.call("LeaseRevoke", ID=lock.lease)
    until(lambda: second.run("insert into t values (3) returning n"))
    assert client.get(b"/service/main/leader") == b"second"
    assert second.run("table t") == [(1,), (2,), (3,)]
