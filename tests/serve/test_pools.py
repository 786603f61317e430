"""A client's pool keeps idle connections of HTTP/1.1, and may not repeat a POST."""

import http.client
import socket
import time
from collections.abc import Iterator

import pytest

from members import Lab, Member, until
from rpc import PATIENCE

KEY = '{"key": "aw=="}'


def connect(member: Member) -> http.client.HTTPConnection:
    connection = http.client.HTTPConnection(member.address, timeout=PATIENCE)
    member.lab.cleanup.callback(connection.close)
    return connection


def ask(connection: http.client.HTTPConnection) -> http.client.HTTPConnection:
    connection.request("POST", "/v3/kv/range", KEY)
    response = connection.getresponse()
    assert response.status == 200 and response.read()
    return connection


def watch(connection: http.client.HTTPConnection) -> http.client.HTTPResponse:
    connection.request("POST", "/v3/watch", f'{{"create_request": {KEY}}}')
    response = connection.getresponse()
    assert b"created" in response.readline()
    return response


def test_a_full_member_closes_only_the_connection_that_was_idle_longest(lab: Lab) -> None:
    # The first place is that of the member's gRPC client.
    member = lab.single("--max-connections=4")
    watches = [watch(connect(member))]
    first, second = ask(connect(member)), ask(connect(member))
    ask(first)

    third = ask(connect(member))
    assert second.sock.recv(1) == b""

    # Without an idle connection, a new one is refused.
    watches += watch(first), watch(third)
    with pytest.raises(ConnectionError):
        ask(connect(member))
    until(lambda: member.metric("laconic_connections_rejected_total", "limit") == 1)
    member.client.put(b"k")
    assert all(b"events" in response.readline() for response in watches)


@pytest.mark.extended
@pytest.mark.long
def test_only_new_connections_and_begun_headers_have_a_deadline(lab: Lab) -> None:
    member = lab.single()
    pooled, unfinished = ask(connect(member)), ask(connect(member))
    events = watch(connect(member))
    # An empty line begins no request.
    pooled.sock.sendall(b"\r\n")
    # The deadline of 30 s must begin with the headers, and not with the last response.
    time.sleep(5)

    began = time.monotonic()
    address = "127.0.0.1", member.port
    silent, slow = (lab.cleanup.enter_context(socket.create_connection(address)) for _ in range(2))
    for connection in slow, unfinished.sock:
        connection.sendall(b"POST /v3/kv/range HTTP/1.1\r\n")
    for connection in silent, unfinished.sock, slow:
        connection.settimeout(PATIENCE)
        assert connection.recv(1) == b""
        assert connection is silent or time.monotonic() - began >= 30

    ask(pooled)
    member.client.put(b"k")
    assert b"events" in events.readline()


def test_idle_connections_keep_little_of_their_large_requests(lab: Lab) -> None:
    member = lab.single()
    connections = [ask(connect(member)) for _ in range(200)]
    before = member.process.memory()
    for connection in connections:
        connection.request("POST", "/v3/kv/range", KEY + " " * 500_000)
        assert connection.getresponse().read()
    until(lambda: member.process.memory() - before < 100_000 * len(connections))


@pytest.mark.parametrize("path", ["/v3alpha/kv/range", "/v3/kv/typo", "/metrics", "/v3/kv/range"])
@pytest.mark.parametrize("is_chunked", [False, True])
def test_an_early_answer_keeps_the_connection(lab: Lab, path: str, is_chunked: bool) -> None:
    def parts() -> Iterator[bytes]:
        for part in KEY, " " * 300_000:
            time.sleep(0.05)
            yield part.encode()

    connection = connect(lab.single())
    headers = {} if is_chunked else {"Content-Length": str(len(KEY) + 300_000)}
    connection.request("POST", path, parts(), headers)
    response = connection.getresponse()
    assert response.read() and not response.will_close
    ask(connection)


def test_an_answer_to_an_unfinished_request_says_that_it_closes(lab: Lab) -> None:
    connection = connect(lab.single())
    connection.request("POST", "/v3alpha/kv/range", KEY, {"Content-Length": "1000"})
    response = connection.getresponse()
    assert (response.status, response.will_close) == (404, True)
