"""Raw HTTP/2, for traffic whose frames matter. A gRPC library would merge or pace them."""

import socket
import struct
from collections.abc import Iterator

from members import Lab
from rpc import PATIENCE

DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM, END_HEADERS = 1, 4
ACK = 1
CANCEL = struct.pack(">I", 8)


def frame(kind: int, stream: int, payload: bytes = b"", flags: int = 0) -> bytes:
    return len(payload).to_bytes(3) + struct.pack(">BBI", kind, flags, stream) + payload


def call(stream: int, method: str, *extra: tuple[str, str]) -> bytes:
    """The first frame of a call to `method`, such as `KV/Put`."""
    headers = [(":method", "POST"), (":scheme", "http"), (":path", f"/etcdserverpb.{method}")]
    headers += [(":authority", "x"), ("content-type", "application/grpc"), *extra]
    literals = (f"\0{chr(len(name))}{name}{chr(len(value))}{value}" for name, value in headers)
    return frame(HEADERS, stream, "".join(literals).encode(), END_HEADERS)


def message(stream: int, body: bytes, flags: int = 0) -> bytes:
    data, most = struct.pack(">BI", 0, len(body)) + body, 16 << 10
    *parts, last = (data[at : at + most] for at in range(0, len(data), most))
    return b"".join(frame(DATA, stream, part) for part in parts) + frame(DATA, stream, last, flags)


class Connection:
    def __init__(self, lab: Lab, address: str) -> None:
        """Returns after the handshake, with windows that never fill."""
        host, port = address.split(":")
        self.socket = lab.cleanup.enter_context(socket.create_connection((host, int(port))))
        self.socket.settimeout(PATIENCE)
        self.input = lab.cleanup.enter_context(self.socket.makefile("rb"))
        self.send(
            b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
            frame(SETTINGS, 0, struct.pack(">HI", 4, 1 << 30)),
            frame(WINDOW_UPDATE, 0, struct.pack(">I", 1 << 30)),
        )
        assert next(self.frames())[0] == SETTINGS
        self.send(frame(SETTINGS, 0, flags=ACK))

    def send(self, *frames: bytes) -> None:
        self.socket.sendall(b"".join(frames))

    def frames(self) -> Iterator[tuple[int, int, bytes]]:
        """The kind, stream and payload of each frame, until the server closes the connection."""
        while head := self.input.read(9):
            yield head[3], int.from_bytes(head[5:]), self.input.read(int.from_bytes(head[:3]))

    def messages(self, stream: int) -> Iterator[bytes]:
        """The responses on one stream. Fails if the server gives up the connection."""
        rest = b""
        for kind, of, payload in self.frames():
            assert kind != GOAWAY, payload
            rest += payload if (kind, of) == (DATA, stream) else b""
            while len(rest) >= (end := 5 + int.from_bytes(rest[1:5])):
                yield rest[5:end]
                rest = rest[end:]
