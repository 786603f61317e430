"""A TCP proxy in front of a member's peer port, as a sidecar or a tunnel is."""

import contextlib
import socket
import threading

from members import Member
from relay import shut_down


class Proxy:
    """Forwards connections. Those that are open can go silent, while the kernel acknowledges."""

    def __init__(self, member: Member) -> None:
        self.target, self.port, self.generation = member.port + 1, member.port + 3, 0
        member.peer_url = f"http://127.0.0.1:{self.port}"
        member.command.append(f"--initial-advertise-peer-urls={member.peer_url}")
        member.lab.cleanup.callback(self.stop)
        self.start()

    def start(self) -> None:
        self.listener = socket.create_server(("127.0.0.1", self.port))
        self.connections: list[socket.socket] = []
        self.acceptor = threading.Thread(target=self.accept, daemon=True)
        self.acceptor.start()

    def stop(self) -> None:
        """Refuses new connections, and closes the open ones."""
        shut_down(self.listener)
        self.acceptor.join()
        for opened in self.listener, *self.connections:
            shut_down(opened)
            opened.close()

    def accept(self) -> None:
        with contextlib.suppress(OSError):
            for _ in range(1_000):
                self.connect(self.listener.accept()[0])

    def connect(self, near: socket.socket) -> None:
        try:
            far = socket.create_connection(("127.0.0.1", self.target))
        except OSError:
            near.close()
            return

        self.connections += near, far
        for ends in (near, far), (far, near):
            threading.Thread(target=self.copy, args=ends, daemon=True).start()

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        born = self.generation
        with contextlib.suppress(OSError):
            sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while (data := source.recv(65_536)) and born == self.generation:
                sink.sendall(data)
        if born == self.generation:
            shut_down(sink)
