"""TLS for clients and between members."""

import os
import re
import shlex
import signal
import socket
import ssl
import stat
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from certificates import Authority, tls
from members import (
    LACONIC,
    PORTS,
    Lab,
    Member,
    assert_same_keys,
    found,
    initial_cluster,
    leader_first,
    page,
    run,
    until,
)
from rpc import fails

REJECTED = "laconic_connections_rejected_total"
NOT_VALID = "the certificate is not valid for a known peer URL"


def assert_counted_and_logged_once(member: Member, reason: str) -> None:
    until(lambda: member.metric(REJECTED, reason) >= 3)
    assert member.process.log().count(f'reason="{reason}"') == 1


def test_largest_request_and_a_snapshot_pass_through_tls(lab: Lab) -> None:
    ours = Authority(lab, "ours")
    members = found([ours.member() for _ in range(3)], "--snapshot-count=5")
    leader, follower, late = members
    late.process.kill()
    follower.client.put(b"large", bytes((1536 << 10) - 100))
    for _ in range(30):
        follower.client.put(b"a", b"1")
    leader.restart()
    late.restart()
    late.process.wait_for("received a snapshot")
    assert_same_keys(members)
    files = "--cacert", ours.ca, "--cert", ours.cert, "--key", ours.key
    assert late.etcdctl(*files, "get", "a") == "a\n1\n"
    assert f"{late.id():x}" in late.etcdctl(*files, "endpoint", "status")


@pytest.mark.parametrize("client", ["another authority", "no certificate", "plaintext"])
def test_client_is_rejected(lab: Lab, client: str) -> None:
    ours, other = Authority(lab, "ours"), Authority(lab, "other")
    (member,) = found([ours.member()])
    credentials = {
        "another authority": tls(ours.ca, other.key, other.cert),
        "no certificate": tls(ours.ca),
    }.get(client)
    for _ in range(3):
        with fails("UNAVAILABLE", ""):
            lab.connect(member.address, tls=credentials).put(b"a")
    assert_counted_and_logged_once(member, "tls" if credentials else "plaintext")
    assert member.client.get(b"a") is None


@pytest.mark.parametrize("reason", ["tls", "cluster"], ids=["another authority", "another cluster"])
def test_member_is_rejected(lab: Lab, reason: str) -> None:
    ours, other = Authority(lab, "ours"), Authority(lab, "other")
    one, two, stranger = members = [ours.member() for _ in range(3)]
    if reason == "tls":
        stranger.command += [f"--peer-cert-file={other.cert}", f"--peer-key-file={other.key}"]
    else:
        stranger.command += ["--initial-cluster-token=other"]
    for member in members:
        member.start(initial_cluster(members))
    assert_same_keys([one, two])
    assert_counted_and_logged_once(one, reason)
    assert until(lambda: stranger.client.call("Status")).raftIndex == 0


def test_member_with_a_certificate_for_another_host_is_not_called(lab: Lab) -> None:
    ours = Authority(lab, "ours", host="127.0.0.9")
    members = [ours.member() for _ in range(2)]
    for member in members:
        member.start(initial_cluster(members))
    members[0].process.wait_for("not valid for name")


@pytest.mark.parametrize("owner", ["a client", "another member", "another host"])
def test_certificate_of_someone_else_cannot_act_as_a_member(lab: Lab, owner: str) -> None:
    ours = Authority(lab, "ours")
    leader, follower, victim = ours.cluster()
    host = {"another member": follower.peer_url[8:17], "another host": "127.0.1.9"}.get(owner)
    victim.process.kill()
    victim.start(*ours.peer_flags(host))
    for member in leader, follower:
        member.process.wait_for(NOT_VALID)
    victim.process.wait_for(NOT_VALID)


def test_caller_cannot_name_its_own_peer_url(lab: Lab) -> None:
    """The impostor's directory is from a twin of the cluster, in which that member has moved."""
    ours = Authority(lab, "ours")
    leader, follower, impostor = members = ours.cluster()
    impostor_id = impostor.id()
    ours.move(impostor, "127.0.1.9")
    leader.client.call("MemberUpdate", ID=impostor_id, peerURLs=[impostor.peer_url])
    for member in members:
        member.process.signal(signal.SIGTERM)
        member.process.wait()
    for member in leader, follower:
        member.start(f"--data-dir={member.directory}-real")
    assert_same_keys([leader, follower])
    impostor.start()
    leader.process.wait_for(NOT_VALID)


@pytest.mark.parametrize("change", ["joined", "moved"])
def test_member_that_was_down_follows_a_leader_that_it_does_not_know(lab: Lab, change: str) -> None:
    ours = Authority(lab, "ours")
    leader, other, third, late = ours.cluster(size=4)
    late.process.kill()
    if change == "joined":
        new = ours.member("127.0.1.9")
        leader.client.call("MemberAdd", peerURLs=[new.peer_url])
        new.start(initial_cluster([leader, new]), "--initial-cluster-state=existing")
    else:
        ours.move(new := third, "127.0.1.9")
        leader.client.call("MemberUpdate", ID=new.id(), peerURLs=[new.peer_url])
        new.restart()
    new.wait_until_ready()
    leader_first([leader, other, third, new])[0].client.call("MoveLeader", targetID=new.id())
    late.restart()
    assert leader_first([late, new])[0] is new


def test_member_knows_a_new_one_from_the_part_of_its_log_that_is_not_applied(lab: Lab) -> None:
    """After the restart, the first member can neither commit nor ask a third one."""
    ours = Authority(lab, "ours")
    (first,), new = ours.cluster(size=1), ours.member("127.0.1.9")
    first.client.call("MemberAdd", peerURLs=[new.peer_url])
    new.start(initial_cluster([first, new]), "--initial-cluster-state=existing")
    new.wait_until_ready()
    for member in first, new:
        member.process.kill()
    for member in first, new:
        member.start()
    assert_same_keys([first, new])


@pytest.mark.parametrize("version", [ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3])
def test_expired_certificate_cannot_resume_its_session(lab: Lab, version: ssl.TLSVersion) -> None:
    ours = Authority(lab, "ours")
    (member,) = found([ours.member()])
    (lab.directory / "index").touch()
    (lab.directory / "ca.cnf").write_text(
        "[ca]\ndefault_ca=ca\ndatabase=index\nserial=serial\nnew_certs_dir=.\npolicy=policy\n"
        "default_md=sha256\nx509_extensions=leaf\n[policy]\nCN=supplied\n"
        "[leaf]\nbasicConstraints=CA:FALSE\n"
    )
    end = datetime.now(UTC) + timedelta(seconds=8)
    run(*shlex.split("openssl req -new -subj /CN=brief -out csr -key"), ours.key, cwd=lab.directory)
    sign = shlex.split("openssl ca -batch -config ca.cnf -rand_serial -in csr -out brief -enddate")
    run(*sign, f"{end:%y%m%d%H%M%S}Z", "-cert", ours.ca, "-keyfile", ours.ca_key, cwd=lab.directory)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.maximum_version = version
    context.load_verify_locations(ours.ca)
    context.load_cert_chain(lab.directory / "brief", ours.key)

    def ask(session: ssl.SSLSession | None) -> ssl.SSLSession | None:
        plain = socket.create_connection(("127.0.0.1", member.port))
        with context.wrap_socket(plain, server_hostname="127.0.0.1", session=session) as secure:
            secure.sendall(b"GET /version HTTP/1.0\r\n\r\n")
            assert b"200 OK" in secure.recv(1_000)
            return secure.session

    session = ask(None)
    until(lambda: time.time() > end.timestamp() + 1)
    with pytest.raises(OSError):
        ask(session)
    member.process.wait_for("certificate expired")


def shared(*directories: Path) -> list[Path]:
    """The files in these directories that other users may read."""
    files = [path for directory in directories for path in directory.rglob("*") if path.is_file()]
    assert files
    return [file for file in files if stat.S_IMODE(file.stat().st_mode) & 0o077]


def test_records_and_black_boxes_are_private_also_earlier_ones(lab: Lab) -> None:
    member, directories = Member(lab), [lab.directory / "boxes", lab.directory / "run"]
    member.start("--black-box=boxes", "--out=run", umask=0o022)
    member.wait_until_ready()
    member.restart()
    assert shared(*directories) == []
    for name in "boxes/0007.box", "boxes/previous/0007.box", "run/records/previous/0007.bin":
        (lab.directory / name).write_text("of a member that was removed")
    (foreign := lab.directory / "boxes/notes.txt").write_text("not ours")
    run("chmod", "-R", "a+rX", *directories)
    member.restart()
    assert shared(*directories) == [foreign]


def test_copies_of_black_boxes_are_private_also_earlier_ones(lab: Lab) -> None:
    (crash := lab.directory / "data/crash").mkdir(parents=True)
    (crash / "0007.box").write_text("of an earlier crash")
    command = LACONIC, "cluster", "data", "--port", next(PORTS)
    lab.spawn("cluster", *command, umask=0o022).wait_for("is ready")
    assert shared(crash, lab.directory / "data/boxes") == []
    os.kill(int((lab.directory / "data/m2.pid").read_text()), signal.SIGKILL)
    until(lambda: len(list(crash.iterdir())) == 4)
    assert shared(crash) == []


def test_renewed_certificates_apply_without_a_restart(lab: Lab) -> None:
    (member,) = found([Authority(lab, "ours").member()])
    new = Authority(lab, "ours")
    assert lab.connect(member.address, tls=tls(new.ca, new.key, new.cert)).put(b"a") == 2


def test_manifest_and_certificates_of_kubeadm(lab: Lab) -> None:
    """The address exists only in this test's network namespace."""
    address, pki = "192.0.2.1", lab.directory / "pki/etcd"
    run("ip", "address", "replace", address, "dev", "lo")
    (lab.directory / "kubeadm.yml").write_text(f"""
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {{advertiseAddress: {address}}}
nodeRegistration: {{name: node, criSocket: "unix:///unused"}}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
certificatesDir: /pki
""")
    kubeadm = (
        f"{os.environ['KUBERNETES']}/bin/kubeadm",
        f"--rootfs={lab.directory}",
        "init",
        "phase",
    )
    for name in "ca", "server", "peer", "healthcheck-client":
        run(*kubeadm, "certs", f"etcd-{name}", "--config=/kubeadm.yml")
    run(*kubeadm, "etcd", "local", "--config=/kubeadm.yml")
    manifest = (lab.directory / "etc/kubernetes/manifests/etcd.yaml").read_text()
    member = Member(lab)
    for offset in range(3):
        manifest = manifest.replace(f":{2379 + offset}", f":{member.port + offset}")
    member.command[2:] = re.findall(r"- (--.*)", manifest.replace("=/", f"={lab.directory}/"))
    member.start()
    member.process.wait_for("ready to serve")
    files = pki / "ca.crt", pki / "healthcheck-client.key", pki / "healthcheck-client.crt"
    assert lab.connect(member.address, tls=tls(*files)).put(b"a") == 2
    probes = re.findall(r"path: (\S+)\n +port:", manifest)
    assert {page(member.metrics, path)[0] for path in probes} == {200}
