"""Configurations and certificates that start etcd."""

import json
import shlex
import socket
import ssl
from pathlib import Path

import pytest

from certificates import Authority, tls
from members import Lab, Member, Store, found, page, run, until
from rpc import PATIENCE, fails

P256, P521 = (f"-newkey ec -pkeyopt ec_paramgen_curve:P-{bits}" for bits in (256, 521))
LEAF = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"


def openssl(lab: Lab, command: str) -> None:
    run("openssl", *shlex.split(command), cwd=lab.directory)


def issue(lab: Lab, name: str, options: str, by: str | None = "ca") -> None:
    options += f" -CA {by}.crt -CAkey {by}.key" if by else ""
    openssl(lab, f"req -x509 -nodes -subj /CN={name} -keyout {name}.key -out {name}.crt {options}")


def secured(lab: Lab, own: str, authority: str = "ca") -> Member:
    member = Member(lab, scheme="https")
    files = {"cert": f"{own}.crt", "key": f"{own}.key", "trusted-ca": f"{authority}.crt"}
    for prefix in "--", "--peer-":
        member.command += [f"{prefix}{name}-file={file}" for name, file in files.items()]
    trusted = (lab.directory / files[name] for name in ("trusted-ca", "key", "cert"))
    member.client = lab.connect(member.address, tls=tls(*trusted))
    return member


def handshake(member: Member, own: str | None = None) -> str | None:
    """The version of TLS, if the member answers a client with this certificate."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if own:
        context.load_cert_chain(
            member.lab.directory / f"{own}.crt", member.lab.directory / f"{own}.key"
        )
    with socket.create_connection(("127.0.0.1", member.port), PATIENCE) as plain:
        try:
            with context.wrap_socket(plain) as secure:
                secure.sendall(b"GET /version HTTP/1.0\r\n\r\n")
                return secure.version() if secure.recv(100) else None
        except OSError:
            return None


def start_pair(members: list[Member], *flags: str) -> None:
    cluster = ",".join(f"{one.name}={one.peer_url}" for one in members)
    for member in members:
        member.start(f"--initial-cluster={cluster}", *flags)


def test_file_like_those_of_k3s_and_of_the_sample_starts(lab: Lab) -> None:
    member, ours = Member(lab), Authority(lab, "ours")
    (lab.directory / "etcd.yml").write_text(f"""
name: one
wal-dir: log
enable-v2: true
discovery-fallback: proxy
listen-client-urls: {member.url},{member.url}
listen-client-http-urls: http://127.0.0.1:{member.port + 3}
listen-peer-urls: {member.peer_url}
initial-advertise-peer-urls: {member.peer_url}
initial-cluster: one=http://localhost:{member.port + 1},
snapshot-count: 0
max-concurrent-streams: 0
socket-options: {{reuse-address: true, reuse-port: true}}
client-transport-security: {{cert-file: {ours.cert}, key-file: {ours.key}, auto-tls: true}}
tls-max-version: TLS1.3
logger: zap
log-outputs: [stderr, copy]
newer-key: 1
""")
    member.command[2:] = ["--config-file=etcd.yml"]
    member.start(env={"ETCD_DISCOVERY_SERVICE_HOST": "127.0.0.1"})
    member.process.wait_for("ready to serve")
    assert member.client.put(b"a") == 2
    assert page(f"127.0.0.1:{member.port + 3}", "/health")[0] == 200
    socket.create_server(("127.0.0.1", member.port), reuse_port=True).close()
    member.process.kill()
    lines = [json.loads(line) for line in (lab.directory / "copy").read_text().splitlines()]
    assert all(line.keys() >= {"level", "ts", "msg"} for line in lines)
    warnings = " ".join(line["msg"] for line in lines if line["level"] == "warn")
    assert all(f"{name} is ignored" in warnings for name in ("wal-dir", "auto-tls", "newer-key"))
    assert not (lab.directory / "log").exists() and "member update" not in warnings


def test_all_addresses_include_ipv6(lab: Lab) -> None:
    member = Member(lab)
    urls = f"http://0.0.0.0:{member.port},http://[::]:{member.port}"
    found([member], f"--listen-client-urls={urls}", "--allow-plaintext")
    assert lab.connect(f"[::1]:{member.port}").put(b"a") == 2


def test_parent_of_the_directory_need_not_be_listable(lab: Lab) -> None:
    member = Member(lab)
    (directory := lab.directory / "parent/data").mkdir(parents=True)
    directory.parent.chmod(0o100)
    member.command[:0] = "setpriv", "--bounding-set=-dac_override,-dac_read_search"
    found([member], f"--data-dir={directory}")


def test_changed_peer_url_is_reported_with_its_remedy(lab: Lab) -> None:
    member = lab.single()
    own, url = member.id(), f"http://127.0.0.1:{member.port + 3}"
    member.restart()
    assert "member update" not in member.process.log()
    member.command += [f"--listen-peer-urls={url}", f"--initial-advertise-peer-urls={url}"]
    member.restart()
    assert f"etcdctl member update {own:x} --peer-urls={url}" in member.process.log()


@pytest.mark.parametrize("kind", ["self-signed", "SHA-512", "P-521"])
def test_members_and_a_client_talk_with_this_certificate(lab: Lab, kind: str) -> None:
    key = P521 if kind == "P-521" else P256
    for authority, own in ("ca", "own"), ("other-ca", "stranger"):
        issue(lab, authority, f"{key} -addext subjectAltName=IP:127.0.0.1", by=None)
        issue(lab, own, f"{key} {LEAF} -sha512", by=authority)
    own, stranger = ("ca", "other-ca") if kind == "self-signed" else ("own", "stranger")
    start_pair(members := [secured(lab, own) for _ in range(2)])
    members[0].process.wait_for("ready to serve")
    files = "--cacert=ca.crt", f"--cert={own}.crt", f"--key={own}.key"
    assert members[0].etcdctl(*files, "put", "a", "b", cwd=lab.directory) == "OK\n"
    assert not handshake(members[0], stranger)
    # This one names the right authority, but another key has signed it.
    openssl(lab, "req -x509 -subj /CN=ca -key other-ca.key -out twin.crt")
    issue(lab, "forged", f"{key} {LEAF} -sha512 -CA twin.crt -CAkey other-ca.key", by=None)
    assert not handshake(members[0], "forged")


def test_unusable_files_get_a_command_that_mends_them(lab: Lab) -> None:
    issue(lab, "ca", P256, by=None)
    issue(lab, "own", f"{P256} {LEAF}")
    openssl(lab, "pkey -in own.key -aes256 -passout pass:word -out locked.key")
    openssl(lab, "genrsa -out short.key 1024")
    advice = {
        "--key-file=locked.key": "openssl pkey -in locked.key",
        "--key-file=short.key": "openssl genpkey",
        "--key-file=ca.key": "is not the key of this certificate",
        "--client-crl-file=ca.crt": "openssl ca -gencrl",
    }
    for flag, words in advice.items():
        (line,) = run(*secured(lab, "own").command, flag, status=2, cwd=lab.directory).splitlines()
        assert words in line
    (member,) = found([secured(lab, "own")])
    issue(lab, "authority", P256)
    assert not handshake(member, "authority")
    member.process.wait_for("issue it again with `openssl req")


def revoke(lab: Lab, *names: str) -> Path:
    (lab.directory / "index").touch()
    (lab.directory / "number").write_text("01\n")
    (lab.directory / "ca.cnf").write_text(
        "[ca]\ndefault_ca=ca\ndatabase=index\ncrlnumber=number\ndefault_md=sha256\n"
        "default_crl_days=1\ncertificate=ca.crt\nprivate_key=ca.key\n"
    )
    for name in names:
        openssl(lab, f"ca -config ca.cnf -revoke {name}.crt")
    openssl(lab, "ca -config ca.cnf -gencrl -out revoked.pem")
    openssl(lab, "crl -in revoked.pem -outform DER -out revoked.der")
    return lab.directory / "revoked.der"


@pytest.mark.parametrize("port", ["client", "peer"])
@pytest.mark.parametrize("rule", ["crl-file", "cert-allowed-cn", "cert-allowed-hostname"])
def test_flag_that_restricts_access(lab: Lab, port: str, rule: str) -> None:
    issue(lab, "ca", P256, by=None)
    issue(lab, "good", f"{P256} {LEAF},DNS:good")
    issue(lab, "bad", f"{P256} {LEAF}")
    flag = f"--{port}-{rule}={revoke(lab, 'bad') if rule == 'crl-file' else 'other,good'}"
    good, also_good, bad = members = [secured(lab, name) for name in ("good", "good", "bad")]
    start_pair(members, flag)
    good.wait_until_ready()
    if port == "client":
        assert not handshake(good, "bad")
    good.process.wait_for("Revoked" if rule == "crl-file" else "none of the allowed names")
    if (port, rule) == ("client", "crl-file"):
        revoke(lab, "good")
        assert not handshake(also_good, "good")
    elif port == "peer":
        assert until(lambda: bad.client.call("Status")).raftIndex == 0


def test_members_call_with_a_separate_certificate(lab: Lab) -> None:
    issue(lab, "ca", P256, by=None)
    issue(lab, "server", f"{P256} {LEAF} -addext extendedKeyUsage=serverAuth")
    issue(lab, "caller", f"{P256} -addext basicConstraints=CA:FALSE")
    flags = "--peer-client-cert-file=caller.crt", "--peer-client-key-file=caller.key"
    start_pair(members := [secured(lab, "server") for _ in range(2)], *flags)
    members[0].process.wait_for("not valid for a known peer URL")
    for member in members:
        member.process.kill()
        member.start("--peer-skip-client-san-verification")
    members[0].process.wait_for("ready to serve")


def test_auto_tls_encrypts_without_files(lab: Lab, store: Store) -> None:
    members = [Member(lab, store, scheme="https") for _ in range(2)]
    start_pair(members, "--auto-tls", "--peer-auto-tls")
    members[0].process.wait_for("ready to serve")
    trusting = "--insecure-transport=false", "--insecure-skip-tls-verify"
    assert members[0].etcdctl(*trusting, "put", "a", "b").startswith("OK\n")
    with fails("UNAVAILABLE", ""):
        members[0].client.put(b"a")


@pytest.mark.parametrize("version", ["1.2", "1.3"])
def test_newest_tls_version(lab: Lab, version: str) -> None:
    member = Member(lab, scheme="https")
    member.start("--auto-tls", "--peer-auto-tls", f"--tls-max-version=TLS{version}")
    member.process.wait_for("ready to serve")
    assert handshake(member) == f"TLSv{version}"
