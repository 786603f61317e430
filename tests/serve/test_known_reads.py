"""Faults that other implementations had in reads."""

from members import Lab
from rpc import ALL, Client, fails, put


def test_key_at_a_compacted_revision_is_an_error_not_missing(client: Client) -> None:
    old, new = client.put(b"a", b"1"), client.put(b"a", b"2")
    client.call("Compact", revision=new, physical=True)
    for key in b"a", b"never written":
        with fails("OUT_OF_RANGE", "required revision has been compacted"):
            client.get(key, revision=old)
    assert client.get(b"a", revision=new) == b"2"


def test_range_at_an_old_revision_has_the_current_one_in_its_header(client: Client) -> None:
    old, new = client.put(b"a", b"1"), client.put(b"a", b"2")
    response = client.call("Range", key=b"a", revision=old)
    assert (response.header.revision, response.kvs[0].value) == (new, b"1")


def test_count_is_not_cut_to_the_limit(client: Client) -> None:
    client.call("Txn", success=[put(b"%d" % number) for number in range(9)])
    response = client.call("Range", limit=2, **ALL)
    assert (len(response.kvs), response.count, response.more) == (2, 9, True)


def test_negative_revisions_read_the_current_one(client: Client) -> None:
    client.put(b"a", b"1")
    client.call("Compact", revision=client.put(b"a", b"2"))
    for revision in -1, -2, -(2**63):
        assert client.get(b"a", revision=revision) == b"2"
        with fails("OUT_OF_RANGE", "compacted"):
            client.call("Compact", revision=revision)


def test_members_agree_about_a_range_at_a_revision_in_a_transaction(lab: Lab) -> None:
    """etcd 3.4.23 has this fault: its other members apply the put of the failed transaction."""
    clients = [member.client for member in lab.cluster()]
    old, kept, _ = (clients[0].put(b"a", value) for value in (b"1", b"2", b"3"))
    clients[0].call("Compact", revision=kept)
    for client in clients:
        read = {"request_range": {"key": b"a", "revision": kept}}
        response = client.call("Txn", success=[put(b"a", b"4"), read])
        assert response.responses[1].response_range.kvs[0].value == b"2"
    for client in clients:
        read = {"request_range": {"key": b"a", "revision": old}}
        with fails("OUT_OF_RANGE", "compacted"):
            client.call("Txn", success=[put(b"b"), read])
    assert [client.get(b"b") for client in clients] == [None] * 3
