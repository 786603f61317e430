"""Members find each other despite slow name servers, dead addresses, firewalls and proxies."""

import socket

import pytest

from certificates import Authority
from load import Load
from members import (
    Lab,
    Member,
    assert_same_keys,
    found,
    leader_first,
    move_leader,
    stop,
    until,
)
from names import CLOSED, NameServer, give_name, host_of, use_name_servers
from network import Network
from proxy import Proxy

extended = pytest.mark.extended
CALLED_BACK = "has called back"


def term(member: Member) -> int:
    return int(member.client.call("Status").raftTerm)


def connections(caller: Member, called: Member) -> int:
    """How often a call of its own has given `caller` a connection."""
    return caller.process.log().count(f"connected to member {called.name}")


def test_r94_first_name_server_is_down(lab: Lab) -> None:
    first, second = NameServer(lab, "127.0.0.1"), NameServer(lab, "127.0.0.1")
    members = found([give_name(Member(lab), first.address, second.address) for _ in range(2)])
    first.is_silent = True

    # Neither member remembers an address, so neither can call the other back.
    stop(*members)
    for member in members:
        member.start()
    assert_same_keys(members)


@pytest.mark.parametrize("failure", ["silence", pytest.param("error", marks=extended)])
def test_r94_the_last_good_addresses_outlast_the_resolver(lab: Lab, failure: str) -> None:
    server = NameServer(lab, "127.0.0.1")
    leader, follower = members = found([give_name(Member(lab), server.address) for _ in range(2)])
    server.is_silent = True
    if failure == "error":
        for member in members:
            use_name_servers(member, CLOSED)

    follower.restart()
    assert_same_keys(members)
    assert CALLED_BACK in follower.process.log() and connections(leader, follower) >= 2


def test_r94_a_new_address_replaces_the_last_good_one(lab: Lab) -> None:
    server = NameServer(lab, "127.0.0.1")
    moved, other = members = [give_name(Member(lab), server.address) for _ in range(2)]
    found(members)
    before = until(lambda: connections(other, moved))

    server.addresses = ("127.0.7.1",)
    moved.command.append(f"--listen-peer-urls=http://127.0.7.1:{moved.port + 1}")
    moved.restart()
    until(lambda: connections(other, moved) > before)


def drop_calls(lab: Lab, host: str, port: int) -> None:
    """The kernel ignores calls to a listener whose queue is full."""
    lab.cleanup.enter_context(socket.create_server((host, port), backlog=0))
    lab.cleanup.enter_context(socket.create_connection((host, port)))


def test_r94_dead_and_unusable_addresses_hide_neither_a_member_nor_its_end(lab: Lab) -> None:
    # The resolver sorts the dead address first, and this machine has no route to the last one.
    dead, live, unusable = "127.0.0.1", "127.128.0.1", "2001:db8::1"
    server = NameServer(lab, dead, live, unusable)
    members = [give_name(Member(lab), server.address) for _ in range(3)]
    for member in members:
        member.command.append(f"--listen-peer-urls=http://{live}:{member.port + 1}")
        drop_calls(lab, dead, member.port + 1)
    leader, *followers = found(members)
    until(lambda: all(connections(follower, leader) for follower in followers))

    stop(leader)
    refused = f"cannot reach member {leader.name}: {leader.peer_url}: Connection refused"
    for follower in followers:
        follower.process.wait_for(refused)
    leader_first(followers)


def test_r94_a_member_is_found_behind_an_address_that_does_not_answer_as_one(lab: Lab) -> None:
    server = NameServer(lab, "127.0.0.1", "127.128.0.1")
    hidden, other = members = [give_name(Member(lab), server.address) for _ in range(2)]
    hidden.command.append(f"--listen-peer-urls=http://127.128.0.1:{hidden.port + 1}")
    # A port for metrics takes each call, and closes it after the greeting.
    other.command.append(f"--listen-metrics-urls=http://127.0.0.1:{hidden.port + 1}")
    found(members)
    until(lambda: connections(other, hidden))


def named_member(lab: Lab, server: NameServer, authority: Authority | None) -> Member:
    member = give_name(authority.member() if authority else Member(lab), server.address)
    if authority:
        member.command += authority.peer_flags(host_of(member))
    return member


@pytest.mark.parametrize("scheme", ["https", pytest.param("http", marks=extended)])
def test_r95_member_that_cannot_call_out_follows_and_leads(lab: Lab, scheme: str) -> None:
    server = NameServer(lab, "127.0.0.1")
    authority = Authority(lab, "ca") if scheme == "https" else None
    members = [named_member(lab, server, authority) for _ in range(3)]
    leader, blind, other = found(members, "--snapshot-count=5")
    lease = leader.client.put_leased(b"leased", 600)

    use_name_servers(blind, CLOSED)
    blind.restart()
    assert blind.client.renew(lease) == 600
    stop(other)
    until(lambda: leader.client.put(b"with two of three members"))

    # The third member needs a snapshot from a leader that cannot call it.
    move_leader([leader, blind], blind)
    for number in range(100):
        blind.client.put(b"filler/%d" % number, bytes(50_000))
    other.restart()
    assert_same_keys(members)
    assert f"sent a snapshot to member {other.name}" in blind.process.log()


def test_r95_a_callback_gives_way_to_a_dialled_connection_and_loses_no_write(lab: Lab) -> None:
    hidden, *others = members = [Member(lab) for _ in range(3)]
    proxy = Proxy(hidden)
    proxy.stop()
    move_leader(found(members), hidden)
    assert all(CALLED_BACK in other.process.log() for other in others)
    first_term = term(hidden)

    load = Load(lab, others)
    load.progress()
    proxy.start()
    until(lambda: all(connections(other, hidden) for other in others))
    load.progress()
    load.finish(members)
    assert load.failures == [] and term(hidden) == first_term


@extended
@pytest.mark.parametrize("action", ["drop", "reject with tcp reset"])
@pytest.mark.parametrize("hook", ["input", "output"])
def test_r95_leader_behind_a_firewall_for_one_direction(lab: Lab, hook: str, action: str) -> None:
    network = Network(lab)
    walled, *others = network.members
    network.filter(walled, hook, f"tcp flags & (syn | ack) == syn {action}")
    move_leader(found(network.members, "--snapshot-count=5"), walled)

    stop(others[0])
    for number in range(100):
        others[1].client.put(b"filler/%d" % number, bytes(50_000))
    others[0].restart()
    assert_same_keys(network.members)
    assert f"sent a snapshot to member {others[0].name}" in walled.process.log()

    stop(walled)
    until(lambda: others[0].client.put(b"after the leader's end", timeout=2))


def test_r95_a_member_with_tls_takes_no_frames_on_a_callback_without_it(lab: Lab) -> None:
    # The second member has no certificate, so it must not get its frames to the first one.
    secure, plain = Authority(lab, "ca").member(), Member(lab)
    cluster = f"--initial-cluster={secure.name}={secure.peer_url},{plain.name}={plain.peer_url}"
    for member in secure, plain:
        member.start(cluster)
    until(lambda: connections(secure, plain))

    # The member calls twice a second, so it has asked for several callbacks by then.
    until(lambda: plain.metric("etcd_network_peer_sent_failures_total") >= 8)
    assert CALLED_BACK not in plain.process.log()


def restart(proxy: Proxy, callers: list[Member]) -> None:
    """The proxy stays away until it has refused each of the `callers`."""

    def refusals(caller: Member) -> int:
        return caller.process.log().count(f":{proxy.port}: Connection refused")

    before = {caller: refusals(caller) for caller in callers}
    proxy.stop()
    until(lambda: all(refusals(caller) > before[caller] for caller in callers))
    proxy.start()
    for caller in callers:
        caller.wait_until_ready()


@pytest.mark.parametrize("rounds", [1, pytest.param(6, marks=extended)])
def test_r91_a_restart_of_the_leaders_proxy_causes_no_election(lab: Lab, rounds: int) -> None:
    members = [Member(lab) for _ in range(3)]
    proxies = {member: Proxy(member) for member in members}
    leader, *followers = found(members)
    until(lambda: all(connections(follower, leader) for follower in followers))
    first_term = term(leader)

    for _ in range(rounds):
        restart(proxies[leader], followers)
    assert [term(member) for member in members] == [first_term] * 3
