"""Slow and silent links, and stalled disks. `src/store/sim/conditions.rs` checks their delays."""

import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from disks import frozen, mount_own_disk
from members import (
    Lab,
    Member,
    assert_same_keys,
    found,
    leader_first,
    move_leader,
    page,
    until,
)
from network import Network
from proxy import Proxy


def test_large_puts_on_slow_links_are_sent_once(lab: Lab) -> None:
    network = Network(lab)
    leader, *_ = members = found(network.members)
    term, network.rate = leader.client.call("Status").raftTerm, 500_000
    for _ in range(3):
        leader.client.put(b"a", os.urandom(1_000_000))
    assert_same_keys(members)
    assert leader.metric("etcd_network_peer_sent_bytes_total") < 6_100_000
    # A follower that is still receiving an entry reports that it hears the leader.
    assert members[1].metric("laconic_messages_sent_total", "alive", leader.name) >= 1
    assert leader.metric("laconic_messages_received_total", "alive", members[1].name) >= 1
    assert leader.client.call("Status").raftTerm == term


def test_connections_that_go_silent_behind_a_proxy_are_replaced(lab: Lab) -> None:
    members = [Member(lab) for _ in range(3)]
    proxies = [Proxy(member) for member in members]
    leader, *_ = found(members)
    for proxy in proxies:
        proxy.generation += 1
    until(lambda: all(member.client.put(b"a", timeout=2) for member in members))
    assert "has gone silent" in leader.process.log()
    assert_same_keys(members)


def test_leader_with_a_stalled_disk_hands_over_and_is_not_ready(lab: Lab) -> None:
    stalled, *healthy = members = [Member(lab) for _ in range(3)]
    mount_own_disk(stalled)
    move_leader(found(members), stalled)
    with frozen(stalled):
        until(lambda: healthy[0].client.put(b"a"))
        leader_first(healthy)
        assert "DISK STALLED" in until(lambda: page(stalled.metrics, "/readyz")[1].strip("ok\n"))
        before = stalled.process.memory()
        for _ in range(60):
            healthy[0].client.put(b"a", bytes(1_000_000))
        assert stalled.process.memory() < before + (20 << 20)
    assert_same_keys(members[::-1])


def test_leader_moves_to_its_target_under_load(lab: Lab) -> None:
    network = Network(lab)
    members, stopped = found(network.members), threading.Event()
    network.delay = 0.003

    def write() -> None:
        for _ in range(2_000):
            if not stopped.is_set():
                members[0].client.put(b"a", bytes(70_000))

    with ThreadPoolExecutor(3) as pool:
        writers = [pool.submit(write) for _ in range(3)]
        try:
            for target in (members[1:] + members[:1]) * 2:
                move_leader(members, target)
        finally:
            stopped.set()
    for writer in writers:
        writer.result()


@pytest.mark.extended
@pytest.mark.long
def test_r87_large_puts_at_a_follower_overlap_on_long_links(lab: Lab) -> None:
    network = Network(lab)
    network.spread(0.06)
    network.rate = 1_000_000
    _, follower, _ = found(network.members)
    # These fill 60 % of a link. One at a time, they would fill 40 %, and the last would time out.
    calls = []
    for number in range(45):
        request = {"key": b"%d" % number, "value": bytes(400_000)}
        calls.append(follower.client.method("Put").future(request))
        time.sleep(2 / 3)
    assert [call.exception() for call in calls if call.exception()] == []
