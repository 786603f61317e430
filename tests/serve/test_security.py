"""TLS for clients and between members."""

import os
import re
from pathlib import Path

import grpc
import pytest

from members import Lab, Member, assert_same_keys, found, initial_cluster, page, run, until
from rpc import fails

REJECTED = "laconic_connections_rejected_total"


class Authority:
    """A certificate authority, and one certificate from it."""

    def __init__(self, lab: Lab, name: str, host: str = "127.0.0.1") -> None:
        self.lab = lab
        self.ca, ca_key, self.cert, self.key = (
            lab.folder / f"{name}.{ending}" for ending in ("ca", "ca-key", "cert", "key")
        )
        request = ["openssl", "req", "-x509", "-nodes", "-newkey", "ec"]
        request += ["-pkeyopt", "ec_paramgen_curve:P-256"]
        run(*request, "-subj", f"/CN={name}", "-out", self.ca, "-keyout", ca_key)
        request += ["-subj", "/CN=member", "-addext", f"subjectAltName=IP:{host}"]
        request += ["-addext", "basicConstraints=CA:FALSE"]
        run(*request, "-CA", self.ca, "-CAkey", ca_key, "-out", self.cert, "-keyout", self.key)

    def member(self) -> Member:
        member = Member(self.lab, scheme="https")
        files = {"cert": self.cert, "key": self.key, "trusted-ca": self.ca}
        for prefix in "--", "--peer-":
            member.command += [f"{prefix}{name}-file={file}" for name, file in files.items()]
        member.client = self.lab.connect(member.address, tls=tls(self.ca, self.key, self.cert))
        return member


def tls(*files: Path) -> grpc.ChannelCredentials:
    return grpc.ssl_channel_credentials(*(file.read_bytes() for file in files))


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


def test_renewed_certificates_apply_without_a_restart(lab: Lab) -> None:
    (member,) = found([Authority(lab, "ours").member()])
    new = Authority(lab, "ours")
    assert lab.connect(member.address, tls=tls(new.ca, new.key, new.cert)).put(b"a") == 2


def test_manifest_and_certificates_of_kubeadm(lab: Lab) -> None:
    """The address exists only in this test's network namespace."""
    address, pki = "192.0.2.1", lab.folder / "pki/etcd"
    run("ip", "address", "replace", address, "dev", "lo")
    (lab.folder / "kubeadm.yml").write_text(f"""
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
    kubeadm = f"{os.environ['KUBERNETES']}/bin/kubeadm", f"--rootfs={lab.folder}", "init", "phase"
    for name in "ca", "server", "peer", "healthcheck-client":
        run(*kubeadm, "certs", f"etcd-{name}", "--config=/kubeadm.yml")
    run(*kubeadm, "etcd", "local", "--config=/kubeadm.yml")
    manifest = (lab.folder / "etc/kubernetes/manifests/etcd.yaml").read_text()
    member = Member(lab)
    for offset in range(3):
        manifest = manifest.replace(f":{2379 + offset}", f":{member.port + offset}")
    member.command[2:] = re.findall(r"- (--.*)", manifest.replace("=/", f"={lab.folder}/"))
    member.start()
    member.process.wait_for("ready to serve")
    files = pki / "ca.crt", pki / "healthcheck-client.key", pki / "healthcheck-client.crt"
    assert lab.connect(member.address, tls=tls(*files)).put(b"a") == 2
    probes = re.findall(r"path: (\S+)\n +port:", manifest)
    assert {page(member.metrics, path)[0] for path in probes} == {200}
