"""PostgreSQL under Patroni."""

import glob
import json
import shutil
import signal
import sys
import tempfile
from pathlib import Path

import psutil
import psycopg

from members import PORTS, Lab, until
from rpc import Fields


class Database:
    def __init__(self, lab: Lab, name: str, store: Fields, timers: Fields) -> None:
        """`store` and `timers` are Patroni's settings `etcd3` and `bootstrap.dcs`."""
        home = Path(tempfile.mkdtemp())
        lab.cleanup.callback(shutil.rmtree, home)
        shutil.chown(home, "postgres")
        self.directory, self.port = home / name, next(PORTS)
        address, api = f"127.0.0.1:{self.port}", f"127.0.0.1:{self.port + 1}"
        settings = {
            "scope": "main",
            "name": name,
            "restapi": {"listen": api, "connect_address": api},
            # This logs each request to the store.
            "log": {"loggers": {"urllib3.connectionpool": "DEBUG"}},
            "etcd3": store,
            "bootstrap": {"dcs": timers, "initdb": ["no-sync", {"auth": "trust"}]},
            "postgresql": {
                "listen": address,
                "connect_address": address,
                "data_dir": str(self.directory),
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
        lab.cleanup.callback(self.crash)

    def crash(self) -> None:
        self.patroni.kill()
        if (file := self.directory / "postmaster.pid").exists():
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
