"""Tries what `make dist` has built. Each program runs on the oldest glibc that it promises, and
qemu emulates Arm. Run it with `tests/serve/run release.py`."""

import os
import platform
import re
import signal
import time
import tomllib
from pathlib import Path

import pytest

from certificates import Authority
from load import Load
from members import (
    ROOT,
    Lab,
    Member,
    assert_same_keys,
    found,
    initial_cluster,
    move_leader,
    run,
    stop,
    until,
)
from rpc import ALL
from snapshots import save
from users import CHEAP, enable, log_in

DIST = ROOT / "target/dist"
COMPILERS = ROOT / "target/dist-tools"
VERSION = tomllib.loads((ROOT / "Cargo.toml").read_text())["workspace"]["package"]["version"]
DEBIAN_NAMES = {"x86_64": "amd64", "aarch64": "arm64"}
OLDEST_GLIBC = "2.28"
Programs = dict[str, list[str]]
"""The command that starts each architecture's program."""

each_architecture = pytest.mark.parametrize("architecture", DEBIAN_NAMES)
each_direction = pytest.mark.parametrize(
    ("first", "second"), [("x86_64", "aarch64"), ("aarch64", "x86_64")]
)


def on_old_glibc(architecture: str, program: Path) -> list[str]:
    target = f"{architecture}-conda-linux-gnu"
    glibc = COMPILERS / target / "sysroot/lib64"
    (libgcc,) = (COMPILERS / "lib/gcc" / target).glob("*/libgcc_s.so.1")
    emulator = [] if architecture == platform.machine() else [f"qemu-{architecture}"]
    loader = [f"{glibc}/ld-{OLDEST_GLIBC}.so", "--inhibit-cache", "--library-path"]
    return [*emulator, *loader, f"{glibc}:{libgcc.parent}", str(program)]


@pytest.fixture(scope="session")
def programs(tmp_path_factory: pytest.TempPathFactory) -> Programs:
    commands = {}
    for architecture in DEBIAN_NAMES:
        prefix = tmp_path_factory.mktemp(architecture)
        run("tar", "-C", prefix, "-xzf", DIST / f"laconic-{VERSION}-Linux-{architecture}.tar.gz")
        commands[architecture] = on_old_glibc(architecture, prefix / "bin/laconic")
    return commands


def use(member: Member, program: list[str]) -> Member:
    member.command[: member.command.index("serve")] = program
    return member


def test_each_file_has_a_checksum() -> None:
    checked = run("sha256sum", "--check", "SHA256SUMS", cwd=DIST).splitlines()
    assert sorted(checked) == sorted(f"{file.name}: OK" for file in DIST.glob("laconic*"))
    assert len(checked) == 4


@each_architecture
def test_a_program_names_its_version_and_no_directory_of_its_builder(
    programs: Programs, architecture: str
) -> None:
    commit = run("git", "-c", "safe.directory=*", "-C", ROOT, "rev-parse", "--short=8", "HEAD")
    shown = run(*programs[architecture], "--version")
    assert shown == f"laconic {VERSION} (commit {commit.strip()})\n"
    program = Path(programs[architecture][-1])
    assert not re.search("RPATH|RUNPATH", run("readelf", "--dynamic", program))
    assert b"/.cargo/registry" not in program.read_bytes()


@each_architecture
def test_a_package_has_the_program_of_the_archive(
    programs: Programs, architecture: str, tmp_path: Path
) -> None:
    package = DIST / f"laconic_{VERSION}-1_{DEBIAN_NAMES[architecture]}.deb"
    assert f"libc6 (>= {OLDEST_GLIBC})" in run("dpkg-deb", "--field", package, "Depends")
    run("dpkg-deb", "--extract", package, tmp_path)
    run("cmp", tmp_path / "usr/bin/laconic", programs[architecture][-1])


def test_one_seed_gives_the_same_records_on_both(programs: Programs, tmp_path: Path) -> None:
    for architecture, program in programs.items():
        run(*program, "sim", "crash-2", "--seed=5", "--out", tmp_path / architecture)
    run("diff", "-r", *(tmp_path / architecture for architecture in programs))


@each_direction
def test_mixed_members_lose_no_write(lab: Lab, programs: Programs, first: str, second: str) -> None:
    """A member of the first kind leads, and sends its snapshot to one of the second kind."""
    leader, other, late = (use(Member(lab), programs[it]) for it in (first, first, second))
    members = found([leader, other, late], "--snapshot-count=20")
    move_leader(members, leader)
    load = Load(lab, members)
    load.progress()
    late.process.kill()
    load.progress()
    # The leader keeps its messages to a member that is down for 2 s.
    time.sleep(2.5)
    load.progress()
    late.start()
    late.process.wait_for("received a snapshot")
    leader.process.kill()
    load.progress()
    leader.restart()
    load.finish(members)
    assert_same_keys(members)


def test_mixed_members_speak_tls(lab: Lab, programs: Programs) -> None:
    """The cryptography has other code for each architecture."""
    authority = Authority(lab, "authority")
    members = found([use(authority.member(), program) for program in programs.values()])
    for member in members:
        member.client.put(member.name.encode())
    assert_same_keys(members)


@each_direction
def test_each_takes_over_the_directory_and_the_backup_of_the_other(
    lab: Lab, programs: Programs, first: str, second: str
) -> None:
    (member,) = found([use(Member(lab), programs[first])], CHEAP, "--snapshot-count=20")
    lease = member.client.call("LeaseGrant", TTL=600).ID
    for number in range(70):
        value = os.urandom(number**2 * 10)
        member.client.call("Put", key=b"%d" % (number % 50), value=value, lease=lease)
    written = enable(member.client).call("Range", **ALL).kvs
    backup = save(member, "--user=root:ROOT")

    def assert_has_all(member: Member) -> None:
        root = until(lambda: log_in(member.client, "root"))
        assert root.call("Range", **ALL).kvs == written
        assert len(root.call("LeaseTimeToLive", ID=lease, keys=True).keys) == 50

    for how, architecture in (signal.SIGKILL, second), (signal.SIGTERM, first):
        stop(member, how=how)
        use(member, programs[architecture]).start()
        assert_has_all(member)
    assert "damaged" not in member.process.log()

    restored = use(Member(lab), programs[second])
    restored.start(initial_cluster([restored]), f"--restore={backup}")
    assert_has_all(restored)
