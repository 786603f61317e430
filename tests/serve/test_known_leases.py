"""Faults that other implementations had in leases.

The tests check only that a key lives long enough, so a slow machine cannot fail them.
"""

import signal
import time

from members import Lab, Store, leader_first, until
from rpc import Client

TTL = 6


def assert_full_time(client: Client, since: float) -> None:
    until(lambda: client.get(b"a", timeout=2) is None)
    assert time.monotonic() >= since + TTL


def renew_for(seconds: float, client: Client, lease: int, renewed: float) -> float:
    """Returns when the last successful renewal was sent; `renewed` if there was none."""
    end = time.monotonic() + seconds
    while (now := time.monotonic()) < end:
        if until(lambda: [client.renew(lease, 2)]) == [TTL]:
            renewed = now
        time.sleep(0.2)
    return renewed


def test_lease_does_not_expire_early_after_a_leader_change(lab: Lab, store: Store) -> None:
    leader, follower, _ = lab.cluster(store=store)
    granted, lease = time.monotonic(), leader.client.put_leased(b"a", TTL)
    renewed = renew_for(TTL / 2, leader.client, lease, granted)
    leader.process.kill()
    assert_full_time(follower.client, renewed)


def test_paused_leader_does_not_revoke_leases_that_the_new_leader_renewed(lab: Lab) -> None:
    """etcd 3.4.23 has this fault."""
    old, *others = lab.cluster()
    granted, lease = time.monotonic(), old.client.put_leased(b"a", TTL)
    old.process.signal(signal.SIGSTOP)
    renewed = renew_for(TTL, leader_first(others)[0].client, lease, granted)
    old.process.signal(signal.SIGCONT)
    assert_full_time(old.client, renewed)


def test_lease_does_not_expire_while_there_is_no_quorum(lab: Lab, store: Store) -> None:
    leader, *followers = lab.cluster(store=store)
    leader.client.put_leased(b"a", TTL)
    for follower in followers:
        follower.process.kill()
    time.sleep(TTL + 1)
    until(lambda: leader.metric("etcd_server_has_leader") == 0)
    assert leader.client.get(b"a", serializable=True) is not None
    restarted = time.monotonic()
    followers[0].start()
    assert_full_time(leader.client, restarted)


def test_keep_alive_for_an_expired_lease_does_not_revive_it(client: Client) -> None:
    lease = client.call("LeaseGrant", TTL=2).ID
    until(lambda: not client.call("LeaseLeases").leases)
    assert client.renew(lease) == 0
    assert client.call("LeaseTimeToLive", ID=lease).TTL == -1
