"""Calls a member's peer port as another member would."""

import socket
import struct

from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

from members import Member
from rpc import PATIENCE


def field(tag: int, value: int | bytes) -> bytes:
    """A number below 128, or as many bytes, as a field of a protobuf message."""
    if isinstance(value, int):
        return bytes([tag << 3, value])
    return bytes([tag << 3 | 2, len(value)]) + value


def refusal(member: Member, version: int = 5) -> str:
    """Claims the rank 1 in the member's cluster. Returns why that is refused, or else nothing."""
    header = member.client.call("Status").header
    hello = struct.pack("<BQBQ", 1 << 3 | 1, header.cluster_id, 2 << 3 | 1, header.member_id)
    slot = field(1, field(1, 7)) + field(2, 0)
    hello += field(3, 1) + field(4, slot) + field(5, version)

    with socket.create_connection(("127.0.0.1", member.port + 1), PATIENCE) as connection:
        connection.sendall(b"laconic peer 1\n" + struct.pack(">I", len(hello)) + hello)
        with connection.makefile("rb") as answer:
            (length,) = struct.unpack(">I", answer.read(4))
            fields = UnknownFieldSet(Empty.FromString(answer.read(length)))
    first = fields[0]
    return str(first.data.decode()) if first.field_number == 1 else ""
