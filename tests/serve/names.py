"""Host names for members, and a name server that a test controls."""

import contextlib
import itertools
import socket
import struct
import threading

from members import Lab, Member
from relay import shut_down

ADDRESSES = (f"127.0.53.{number}" for number in itertools.count(1))
CLOSED = "127.0.53.255"
"""No name server listens here, so each look-up fails at once."""
TYPES = {1: socket.AF_INET, 28: socket.AF_INET6}
"""The families of the records A and AAAA."""


class NameServer:
    """Gives each name the same `addresses`."""

    def __init__(self, lab: Lab, *addresses: str) -> None:
        self.addresses, self.is_silent, self.address = addresses, False, next(ADDRESSES)
        self.port = lab.cleanup.enter_context(socket.socket(type=socket.SOCK_DGRAM))
        self.port.bind((self.address, 53))
        lab.cleanup.callback(shut_down, self.port)
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        with contextlib.suppress(OSError):
            while (received := self.port.recvfrom(2_048))[0]:
                query, caller = received
                if not self.is_silent:
                    self.port.sendto(self.answer(query), caller)

    def answer(self, query: bytes) -> bytes:
        question = query[12 : query.index(0, 12) + 5]
        kind = int.from_bytes(question[-4:-2])
        family = TYPES[kind]
        wanted = [it for it in self.addresses if (":" in it) == (family == socket.AF_INET6)]
        records = [
            struct.pack("!3HIH", 0xC00C, kind, 1, 5, len(packed)) + packed
            for packed in (socket.inet_pton(family, address) for address in wanted)
        ]
        header = query[:2] + struct.pack("!5H", 0x8180, 1, len(records), 0, 0)
        return header + question + b"".join(records)


def host_of(member: Member) -> str:
    return f"{member.name}.store.test"


def use_name_servers(member: Member, *servers: str) -> None:
    """Also applies to a running member. A silent server takes longer than a call may."""
    lines = [f"nameserver {server}\n" for server in servers]
    settings = member.lab.directory / f"{member.name}.resolv.conf"
    settings.write_text("".join(lines) + "options timeout:4\n")


def give_name(member: Member, *servers: str) -> Member:
    """Puts a host name into the peer URL of `member`, which gets a resolver of its own."""
    use_name_servers(member, *servers)
    scheme = member.peer_url.partition(":")[0]
    member.peer_url = f"{scheme}://{host_of(member)}:{member.port + 1}"
    mount = f'mount --bind {member.name}.resolv.conf /etc/resolv.conf && exec "$@"'
    member.command = ["unshare", "-m", "sh", "-c", mount, "sh", *member.command]
    member.command.append(f"--initial-advertise-peer-urls={member.peer_url}")
    return member
