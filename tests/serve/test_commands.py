"""`laconic cluster`, and the ways to configure `laconic serve`."""

import os
import re
import signal
import socket

import pytest

from members import (
    COMMANDS,
    ETCD_VERSIONS,
    LACONIC,
    PORTS,
    Lab,
    Member,
    Store,
    etcdctl,
    run,
    until,
)
from rpc import PATIENCE


def test_cluster_stops_on_ctrl_c_and_continues(lab: Lab) -> None:
    port = next(PORTS)
    cluster = lab.spawn("first", LACONIC, "cluster", "data", "--port", port)
    cluster.wait_for("crashes")
    assert run(*re.findall("etcdctl .*", cluster.log())[0].split()) == "OK\n"
    assert "data" in run(LACONIC, "cluster", lab.directory / "data", status=4)
    pids = [int(file.read_text()) for file in lab.directory.glob("data/*.pid")]
    cluster.signal(signal.SIGINT)
    assert cluster.wait() == 0
    assert [os.path.exists(f"/proc/{pid}") for pid in pids] == [False] * 3
    lab.spawn("second", LACONIC, "cluster", "data").wait_for("is ready")
    assert run(*etcdctl(f"127.0.0.1:{port + 4}"), "get", "hello") == "hello\nworld\n"


def test_cluster_keeps_the_black_boxes_when_it_restarts_a_member(lab: Lab) -> None:
    port = next(PORTS)
    lab.spawn("cluster", LACONIC, "cluster", "data", "--port", port).wait_for("is ready")
    os.kill(int((lab.directory / "data/m2.pid").read_text()), signal.SIGKILL)
    until(lambda: (lab.directory / "data/m2.log").read_text().count("ready to serve") == 2)
    assert "Replica m2 fell silent" in run(LACONIC, "postmortem", lab.directory / "data/crash")
    kept = {file: file.read_bytes() for file in lab.directory.glob("data/crash/*")}
    os.kill(int((lab.directory / "data/m3.pid").read_text()), signal.SIGTERM)
    until(lambda: (lab.directory / "data/m3.log").read_text().count("ready to serve") == 2)
    assert all(file.read_bytes() == content for file, content in kept.items())


def test_cluster_does_not_restart_a_removed_member(lab: Lab) -> None:
    port = next(PORTS)
    cluster = lab.spawn("first", LACONIC, "cluster", "data", "--port", port)
    cluster.wait_for("is ready")
    client = lab.connect(f"127.0.0.1:{port}")
    client.call("MemberRemove", ID=client.call("Status").header.member_id)
    cluster.wait_for("removed from the cluster")
    cluster.signal(signal.SIGINT)
    assert cluster.wait() == 0
    assert "restarts" not in cluster.log()
    lab.spawn("second", LACONIC, "cluster", "data").wait_for("is ready")


def test_members_stop_when_the_cluster_command_is_killed(lab: Lab) -> None:
    port = next(PORTS)
    cluster = lab.spawn("cluster", LACONIC, "cluster", "data", "--port", port)
    cluster.wait_for("is ready")
    cluster.kill()
    until(lambda: not run("ss", "-Htln", f"sport >= {port}"))


def test_cluster_reports_a_wrong_flag_of_its_members(lab: Lab) -> None:
    command = LACONIC, "cluster", lab.directory, "--port", next(PORTS), "--", "--nonsense"
    assert "--nonsense: unknown flag" in run(*command, status=2)


def test_busy_port_is_named(lab: Lab) -> None:
    member = Member(lab)
    with socket.create_server(("127.0.0.1", member.port + 1)):
        assert f"--listen-peer-urls {member.peer_url}" in run(*member.command, status=4)
        output = run(LACONIC, "cluster", member.directory, "--port", member.port, status=4)
    assert str(member.port + 1) in output and "--port" in output


@pytest.mark.parametrize(
    ("flag", "advice"),
    [
        ("--nonsense", "--help"),
        ("--name", "needs a value"),
        ("--discovery-srv=example.test", "--initial-cluster"),
        ("--cipher-suites=TLS_RSA_WITH_AES_128_GCM_SHA256,TLS_MISSPELT", "no suite TLS_MISSPELT"),
        ("--tls-min-version=TLS1.3 --tls-max-version=TLS1.2", "is below"),
        ("--client-crl-file=revoked", "--trusted-ca-file"),
        ("--peer-cert-allowed-cn=member", "--peer-trusted-ca-file"),
        ("--auth-token=jwt,sign-method=none", "RS256"),
        ("--auth-token=jwt,sign-method=HS256", "priv-key"),
        ("--client-cert-auth", "--trusted-ca-file"),
        ("--listen-client-urls=http://0.0.0.0:9", "--allow-plaintext"),
        ("--listen-peer-urls=http://0.0.0.0:9", "--allow-plaintext"),
        ("--listen-client-urls=https://127.0.0.1:9", "--cert-file"),
        ("--listen-client-urls=127.0.0.1", "http://HOST:PORT"),
        ("--initial-cluster=other=http://127.0.0.1:9", "must list"),
        ("--auto-compaction-retention=soon", "such as 5m"),
        ("--heartbeat-interval=5000", "--election-timeout"),
        ("--lease-reads --confirm-reads", "contradicts"),
        ("--config-file=missing.yml", "missing.yml"),
    ],
)
def test_wrong_flag_gets_one_line_of_advice(lab: Lab, flag: str, advice: str) -> None:
    (line,) = run(*Member(lab).command, *flag.split(), status=2).splitlines()
    assert advice in line


@pytest.mark.parametrize("version", ETCD_VERSIONS)
def test_every_flag_of_etcd_is_known(version: Store) -> None:
    usage = run(*COMMANDS[version], "--help", status=None)
    flags = re.findall(r"^  (--[\w-]+)", usage, re.MULTILINE)
    assert len(flags) > 50
    serve = LACONIC, "serve"
    answers = {flag: run(*serve, f"{flag}=x", "--snapshot-count=x", status=2) for flag in flags}
    assert [flag for flag in flags if "unknown flag" in answers[flag]] == []


@pytest.mark.parametrize("source", ["variables", "file"])
def test_settings_without_flags(lab: Lab, source: str) -> None:
    member = Member(lab)
    settings = dict(flag[2:].split("=") for flag in member.command[2:])
    settings |= {"max-wals": "5", "election-timeout": "1000", "heartbeat-interval": "100"}
    del member.command[2:]
    if source == "file":
        lines = [f"{name}: {value}" for name, value in settings.items()]
        lines += ["wal-dir:", "proxy: 'off'", "peer-transport-security:", "  auto-tls: false"]
        (lab.directory / "etcd.yml").write_text("\n".join(lines))
        member.start("--config-file", "etcd.yml")
    else:
        names = {name: "ETCD_" + name.upper().replace("-", "_") for name in settings}
        member.start(env={names[name]: value for name, value in settings.items()})
    member.wait_until_ready()
    assert f"{member.name}, {member.peer_url}, {member.url}" in member.etcdctl("member", "list")
    assert re.search("max.wals is ignored", member.process.log(), re.IGNORECASE)


def test_systemd_is_notified_when_the_member_is_ready(lab: Lab) -> None:
    member, path = Member(lab), str(lab.directory / "notify")
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.bind(path)
        systemd.settimeout(PATIENCE)
        member.start(env={"NOTIFY_SOCKET": path})
        assert systemd.recv(100).strip() == b"READY=1"
    assert member.client.put(b"a") == 2


def test_directory_of_etcd_is_refused(lab: Lab) -> None:
    directory = lab.single(store="etcd").directory
    assert "data of etcd" in run(*Member(lab).command, f"--data-dir={directory}", status=2)
