"""Saves and restores snapshots, with Laconic and with each version of etcd."""

import json
from pathlib import Path

import pytest

from members import (
    ETCD_VERSIONS,
    LACONIC,
    TOOLS,
    Lab,
    Member,
    Store,
    initial_cluster,
    page,
    run,
    until,
)

SNAPSHOT_TOOLS: dict[Store, object] = {
    "etcd": TOOLS / "etcd-3.7/etcdutl",
    "etcd-3.6": TOOLS / "etcd-3.6/etcdutl",
    "etcd-3.4": "etcdctl",
}
each_version = pytest.mark.parametrize("version", ETCD_VERSIONS)


def revision_of(file: Path, version: Store) -> int:
    """Lets etcd's tool check the file, and returns the revision that it finds."""
    output = run(SNAPSHOT_TOOLS[version], "snapshot", "status", "-w", "json", file)
    return int(json.loads(output.splitlines()[0])["revision"])


def save(member: Member, *flags: str) -> Path:
    member.etcdctl("snapshot", "save", file := member.lab.directory / f"{member.name}.db", *flags)
    return file


def save_stale(member: Member, *flags: str) -> Path:
    """Backs up a member that may have no quorum."""
    directory = member.lab.directory / f"backups of {member.name}"
    until(lambda: page(member.metrics, "/livez"))
    words = "--allow-stale", f"--endpoints={member.url}", *flags
    return Path(run(LACONIC, "backup", directory, *words).partition(": revision")[0])


def restored(lab: Lab, store: Store, file: Path) -> Member:
    """Starts a member from the file, with the file's revisions. It may not be ready yet."""
    member = Member(lab, store)
    if store != "laconic":
        flags = [it for it in member.command if it.startswith(("--name", "--data", "--initial"))]
        run(SNAPSHOT_TOOLS[store], "snapshot", "restore", file, initial_cluster([member]), *flags)
    restore = [f"--restore={file}", "--bump-revision=0"] if store == "laconic" else []
    member.start(initial_cluster([member]), *restore)
    member.process.wait_for("ready to serve")
    return member
