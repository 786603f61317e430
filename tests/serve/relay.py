"""A slow link between a member and its clients."""

import contextlib
import math
import socket
import threading
import time

from members import Member


class Relay:
    """Passes on `rate` bytes a second from the member, on each connection."""

    def __init__(self, member: Member, rate: float) -> None:
        self.member = member
        self.rate = rate
        self.received = 0
        self.listener = self.own(socket.create_server(("127.0.0.1", 0)))
        self.port: int = self.listener.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        threading.Thread(target=self.accept, daemon=True).start()

    def speed_up(self) -> None:
        self.rate = math.inf

    def own(self, opened: socket.socket) -> socket.socket:
        self.member.lab.cleanup.enter_context(opened)
        # Closing alone would not wake the thread that waits on the socket.
        self.member.lab.cleanup.callback(shut_down, opened)
        return opened

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            while True:
                client = self.own(self.listener.accept()[0])
                server = self.own(socket.create_connection(("127.0.0.1", self.member.port)))
                for way in (client, server, False), (server, client, True):
                    threading.Thread(target=self.copy, args=way, daemon=True).start()

    def copy(self, source: socket.socket, target: socket.socket, is_answer: bool) -> None:
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                target.sendall(data)
                if is_answer:
                    self.received += len(data)
                    time.sleep(len(data) / self.rate)
        shut_down(target)


def shut_down(connection: socket.socket) -> None:
    with contextlib.suppress(OSError):
        connection.shutdown(socket.SHUT_RDWR)
