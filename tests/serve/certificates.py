"""Certificates, and members that use them."""

import shlex
from pathlib import Path

import grpc

from members import Lab, Member, Store, found, run

REQUEST = shlex.split("openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256")


class Authority:
    """A certificate authority, and one certificate from it."""

    def __init__(self, lab: Lab, name: str, host: str = "127.0.0.1") -> None:
        self.lab = lab
        self.ca, self.ca_key = lab.directory / f"{name}.ca", lab.directory / f"{name}.ca-key"
        # Python's clients refuse an authority that does not state what its key is for.
        request = [*REQUEST, "-addext", "keyUsage=critical,keyCertSign,cRLSign"]
        run(*request, "-subj", f"/CN={name}", "-out", self.ca, "-keyout", self.ca_key)
        self.cert, self.key = self.issue(name, host)

    def issue(self, name: str, host: str | None) -> tuple[Path, Path]:
        cert, key = self.lab.directory / f"{name}.cert", self.lab.directory / f"{name}.key"
        request = [*REQUEST, "-subj", "/CN=member", "-addext", "basicConstraints=CA:FALSE"]
        if host:
            kind = "DNS" if host[0].isalpha() else "IP"
            request += ["-addext", f"subjectAltName={kind}:{host}"]
        run(*request, "-CA", self.ca, "-CAkey", self.ca_key, "-out", cert, "-keyout", key)
        return cert, key

    def peer_flags(self, host: str | None) -> list[str]:
        cert, key = self.issue(f"peer-{host}", host)
        return [f"--peer-cert-file={cert}", f"--peer-key-file={key}"]

    def member(self, host: str | None = None, store: Store = "laconic") -> Member:
        """With a `host`, the member has a peer URL there and a certificate only for it."""
        member = Member(self.lab, store, scheme="https")
        files = {"cert": self.cert, "key": self.key, "trusted-ca": self.ca}
        for prefix in "--", "--peer-":
            member.command += [f"{prefix}{name}-file={file}" for name, file in files.items()]
        member.client = self.lab.connect(member.address, tls=tls(self.ca, self.key, self.cert))
        if host:
            self.move(member, host)
        return member

    def move(self, member: Member, host: str) -> None:
        member.peer_url = f"https://{host}:{member.port + 1}"
        for flag in "--listen-peer-urls", "--initial-advertise-peer-urls":
            member.command.append(f"{flag}={member.peer_url}")
        member.command += self.peer_flags(host)

    def cluster(self, size: int = 3) -> list[Member]:
        return found([self.member(f"127.0.1.{number + 1}") for number in range(size)])


def tls(*files: Path) -> grpc.ChannelCredentials:
    return grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))
