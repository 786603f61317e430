"""Patroni with a real PostgreSQL, over the JSON gateway with TLS and a password."""

import glob
import json
import shutil
import signal
import sys
import tempfile
from pathlib import Path

import psutil
import psycopg
import pytest

from certificates import Authority, tls
from members import PORTS, Lab, Member, found, leader_first, until
from users import add_user, enable, log_in, prefix


class Database:
    def __init__(self, lab: Lab, home: Path, name: str, members: list[Member]) -> None:
        self.name, self.port = name, next(PORTS)
        address, api = f"127.0.0.1:{self.port}", f"127.0.0.1:{self.port + 1}"
        settings = {
            "scope": "main",
            "name": name,
            "restapi": {"listen": api, "connect_address": api},
            "etcd3": {
                "hosts": [member.address for member in members],
                "protocol": "https",
                "cacert": str(home / "ca"),
                "username": "patroni",
                "password": "PATRONI",
            },
            "bootstrap": {
                "dcs": {"ttl": 60, "loop_wait": 1, "retry_timeout": 25},
                "initdb": ["no-sync", {"auth": "trust"}],
            },
            "postgresql": {
                "listen": address,
                "connect_address": address,
                "data_dir": str(home / name),
                "pgpass": str(home / f"{name}.pgpass"),
                "bin_dir": max(glob.glob("/usr/lib/postgresql/*/bin")),
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "parameters": {"unix_socket_directories": str(home), "fsync": "off"},
                "authentication": {
                    "superuser": {"username": "postgres"},
                    "replication": {"username": "replicator"},
                },
            },
        }
        (file := home / f"{name}.yml").write_text(json.dumps(settings))
        # PostgreSQL refuses to run as root. The capability lets its user reach this Python.
        user = "setpriv", "--reuid=postgres", "--regid=postgres", "--clear-groups"
        capability = [f"--{kind}-caps=+dac_read_search" for kind in ("inh", "ambient")]
        self.patroni = lab.spawn(name, *user, *capability, sys.executable, "-m", "patroni", file)
        lab.cleanup.callback(self.crash, home / name)

    def crash(self, folder: Path) -> None:
        self.patroni.kill()
        if (file := folder / "postmaster.pid").exists():
            server = psutil.Process(int(file.read_text().split()[0]))
            server.send_signal(signal.SIGQUIT)
            until(lambda: not file.exists())

    def run(self, statement: str) -> list[tuple[object, ...]] | None:
        """`None` if the statement fails."""
        try:
            with psycopg.connect(f"host=127.0.0.1 port={self.port} user=postgres") as connection:
                cursor = connection.execute(statement.encode())
                return cursor.fetchall() if cursor.description else []
        except psycopg.Error:
            return None


@pytest.mark.extended
@pytest.mark.long
def test_patroni_survives_our_leader_and_fails_over(lab: Lab) -> None:
    home = Path(tempfile.mkdtemp())
    lab.cleanup.callback(shutil.rmtree, home)
    shutil.chown(home, "postgres")
    ours = Authority(lab, "ours")
    shutil.copy(ours.ca, home / "ca")
    members = [ours.member() for _ in range(3)]
    for member in members:
        member.client = lab.connect(member.address, tls=tls(ours.ca))
    leader, *others = found(members, "--trusted-ca-file=")
    add_user(enable(leader.client), "patroni", prefix(b"/service/main/"))
    for member in others:
        member.client = log_in(member.client, "root")
    client = others[0].client

    first = Database(lab, home, "first", members)
    until(lambda: client.get(b"/service/main/leader") == b"first")
    second = Database(lab, home, "second", members)
    until(lambda: first.run("create table t as select 1 n") == [])
    until(lambda: second.run("table t"))
    (lock,) = client.call("Range", key=b"/service/main/leader").kvs

    leader.process.kill()
    leader_first(others)
    until(lambda: first.run("insert into t values (2) returning n"))
    # Patroni publishes its position, so this shows that it writes to the new leader.
    since = client.put(b"mark")
    until(lambda: client.call("Range", key=b"/service/main/status").kvs[0].mod_revision > since)
    until(lambda: second.run("table t") == [(1,), (2,)])
    assert client.call("Range", key=b"/service/main/leader").kvs == [lock]

    # This is what the lease's expiry would do after a minute.
    first.crash(home / "first")
    client.call("LeaseRevoke", ID=lock.lease)
    until(lambda: second.run("insert into t values (3) returning n"))
    assert client.get(b"/service/main/leader") == b"second"
    assert second.run("table t") == [(1,), (2,), (3,)]
