"""`deploy/laconic-move`, with a failure in each step, and with kubeadm's static pod."""

import contextlib
import json
import re
import signal
import threading
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest

from api_server import MAPS, Api, start_api_server
from guides import BIN, ETCD_3_7, NAMES, Machines, blocks
from members import PORTS, ROOT, Lab, run, until
from rpc import Client

SCRIPT = ROOT / "deploy/laconic-move"
UNDONE = [
    "prepare",
    "check",
    "begin",
    "close",
    "save",
    "restore",
    "compare",
    "stop",
    "swap",
    "start",
    "verify",
]
DECIDED = ["decide", "open", "finish"]


class Moving:
    """Three machines with Debian's etcd, and a client that keeps writing."""

    def __init__(self, lab: Lab) -> None:
        self.machines = Machines(lab)
        self.machines.start_etcd()
        # Each member of etcd 3.4 stores another hash of this password.
        self.machines.shell("etcdctl user add app:secret")
        self.machines.shell(blocks("move", "Install Laconic beside etcd"))
        self.variables = self.machines.with_faulty_ssh()
        self.acknowledged: list[bytes] = []
        self.stopped = threading.Event()
        # The clients are made first, so that they are closed after the writer has stopped.
        clients = [self.machines.client(name) for name in NAMES]
        writer = threading.Thread(target=self.write, args=(clients,))
        writer.start()
        lab.cleanup.callback(writer.join)
        lab.cleanup.callback(self.stopped.set)

    def write(self, clients: list[Client]) -> None:
        for number in range(10**6):
            if self.stopped.wait(0.05):
                return
            with contextlib.suppress(grpc.RpcError):
                clients[number % 3].call("Put", 1, key=(key := b"k/%d" % number))
                self.acknowledged.append(key)

    def run(self, *words: str, fault: str = "", kill: bool = False, status: int = 0) -> str:
        variables = self.variables | {"FAULT": fault, "KILL": "yes" * kill}
        return run(SCRIPT, *words, env=variables, status=-signal.SIGKILL if kill else status)

    def assert_served_by(self, program: str) -> None:
        for name in NAMES:
            expected = set(self.acknowledged)
            client = self.machines.client(name)
            until(lambda: client.put(b"probe"))  # noqa: B023
            found = client.call("Range", key=b"k/", range_end=b"k0").kvs
            assert expected <= {it.key for it in found}
            metrics = self.machines.ssh(name, "curl -s 127.0.0.1:2381/metrics")
            assert ("laconic_term" in metrics) == (program == "laconic")


DIRECTIONS = pytest.mark.parametrize(("old", "new"), [("etcd", "laconic"), ("laconic", "etcd")])


def test_r77_the_tests_know_every_step() -> None:
    steps = re.findall(r"^step_(\w+)\(", SCRIPT.read_text(), re.M)
    others = ["stage", "own_name", "all_names"]
    others += ["unstart", "unswap", "restart", "reopen", "forget"]
    assert sorted(steps) == sorted(UNDONE + DECIDED + others)


@pytest.mark.extended
@pytest.mark.long
# It begins 14 moves, while other long tests share the CPUs.
@pytest.mark.timeout(1500)
@DIRECTIONS
def test_r77_a_failed_step_is_undone_and_no_write_is_lost(lab: Lab, old: str, new: str) -> None:
    moving = Moving(lab)
    settings = moving.machines.ssh("m1", "cat /etc/default/etcd")
    if old == "laconic":
        moving.run("to-laconic", *NAMES)
    command = f"to-{new}", *NAMES
    output = moving.run(*command[:-1], status=1)
    assert "the machines have the members m1 m2, but the cluster has m1 m2 m3" in output
    for step in UNDONE:
        last = moving.run(*command, fault=step, status=1).splitlines()[-1]
        assert f"the step {step} has failed on m2" in last and "same command again" in last
        moving.assert_served_by(old)
    assert moving.machines.ssh("m1", "cat /etc/default/etcd") == settings
    assert "The move is done" in moving.run(*command)
    moving.assert_served_by(new)
    assert len(moving.acknowledged) > 40


@pytest.mark.extended
@pytest.mark.long
@DIRECTIONS
def test_r77_a_killed_move_is_undone_or_finished(lab: Lab, old: str, new: str) -> None:
    moving = Moving(lab)
    if old == "laconic":
        moving.run("to-laconic", *NAMES)
    command = f"to-{new}", *NAMES
    moving.run(*command, fault="swap", kill=True)
    assert "name all of them" in moving.run("undo", *NAMES[:2], status=1)
    assert "laconic-move undo" in moving.run("undo", *NAMES, fault="unswap", status=1)
    assert "the old store serves" in moving.run("undo", *NAMES)
    moving.assert_served_by(old)

    moving.run(*command, fault="start", kill=True)
    for step in DECIDED:
        assert "The new store has all writes" in moving.run(*command, fault=step, status=1)
        assert "may have later writes" in moving.run("undo", *NAMES, status=1)
    assert "The move is done" in moving.run(*command)
    moving.assert_served_by(new)
    assert "has moved already" in moving.run(*command, status=1)
    assert "No move is unfinished" in moving.run("undo", *NAMES)
    assert len(moving.acknowledged) > 10


@pytest.mark.extended
def test_r77_a_second_run_takes_over_and_a_check_does_not(lab: Lab) -> None:
    moving = Moving(lab)
    move, names = ("to-laconic", *NAMES), " ".join(NAMES)
    moving.variables["BESIDE"] = f"{SCRIPT} undo {names}"
    output = moving.run(*move, fault="verify", status=1)
    assert "another laconic-move has taken over" in output.splitlines()[-1]
    moving.assert_served_by("etcd")

    moving.variables["BESIDE"] = f"{SCRIPT} to-laconic --check {names}"
    assert "a move is unfinished" in moving.run(*move, fault="swap")
    moving.assert_served_by("laconic")


@pytest.mark.extended
def test_a_moved_cluster_is_healthy_can_be_restored_and_outlives_etcds_package(lab: Lab) -> None:
    moving = Moving(lab)
    machines = moving.machines
    moving.stopped.set()
    output = moving.run("to-laconic", *NAMES)
    assert "the data goes to /var/lib/laconic" in output and "DO NOT PURGE" not in output
    assert "member" in machines.ssh("m1", "etcd --data-dir /var/lib/etcd/default", status=1)
    report = machines.shell("./laconic doctor --json || true").splitlines()[0]
    names = {trouble["name"] for trouble in json.loads(report)["troubles"]}
    assert not names & {"corrupt_cluster", "lost_majority", "restart", "crash"}
    machines.ssh("m1", "rm -r /var/lib/etcd; systemctl restart laconic")
    moving.assert_served_by("laconic")

    machines.shell("ETCDCTL_ENDPOINTS=https://m1:2379 etcdctl snapshot save backup.db")
    machines.shell(blocks("back-up-and-recover", "Restore a backup"))
    machines.shell(blocks("move", "Remove etcd"))
    assert machines.shell(blocks("move", "Remove etcd")).count("detached already") == 3
    for name in NAMES:
        machines.ssh(name, "rm -rf /var/lib/etcd; userdel etcd; systemctl restart laconic")
    moving.assert_served_by("laconic")


@pytest.mark.extended
def test_r77_a_move_keeps_the_disk_and_is_undone_by_a_late_change_of_users(lab: Lab) -> None:
    moving = Moving(lab)
    machines = moving.machines
    machines.ssh("m1", "mount -m -t tmpfs other-disk /var/lib/laconic")
    machines.ssh("m2", "cd /var/lib/etcd/default; touch notes snapshot-20261229")
    # This comes after the last machine has compared the running store.
    late = "--endpoints=https://m1:2379 user delete app"
    ca, key, certificate = machines.files()
    moving.variables["BESIDE"] = f"etcdctl --cacert={ca} --key={key} --cert={certificate} {late}"
    output = moving.run("to-laconic", "m1", "m3", "m2", fault="compare", status=1)
    assert "the step swap has failed" in output
    assert "users that differ from the snapshot: 1 (app)" in output
    moving.assert_served_by("etcd")
    output = moving.run("to-laconic", *NAMES)
    assert "would delete the data in /var/lib/etcd/default" in output
    moving.assert_served_by("laconic")
    assert machines.ssh("m1", "ls /var/lib/laconic") == ""
    machines.ssh("m2", "cd /var/lib/etcd/default; ls notes snapshot-20261229")


@pytest.mark.parametrize("option", ["--check", "--image=laconic", "--set=ETCD_NAME=a"])
def test_detach_refuses_the_options_of_a_move(option: str) -> None:
    assert "detach has no" in run(SCRIPT, "detach", option, "m1", status=2)


@pytest.mark.extended
@pytest.mark.long
@pytest.mark.timeout(1200)
def test_detach_refuses_what_is_unsafe_and_finishes_after_a_kill(lab: Lab) -> None:
    moving = Moving(lab)
    ssh, detach = moving.machines.ssh, ("detach", *NAMES)
    assert "to-laconic` first" in moving.run(*detach, status=1)

    # The data stays in etcd's directory: on m1 that is a mount, and on m2 a file is in the way.
    ssh("m1", "mount --bind /var/lib/etcd /var/lib/etcd")
    ssh("m2", "install -D /dev/null /var/lib/laconic/mine; touch /var/lib/etcd/default/notes")
    moving.run("to-laconic", *NAMES, fault="open", kill=True)
    assert "a move is unfinished" in moving.run(*detach, status=1)
    moving.run("to-laconic", *NAMES)
    drop_in = "/etc/systemd/system/laconic.service.d/zz-move.conf"
    ssh("m2", f"sed -i '/^.Unit/a After=tunnel.service' {drop_in}")

    processes = [ssh(name, "cat /run/laconic.pid") for name in NAMES]
    assert "cannot move" in moving.run(*detach, status=1)
    ssh("m1", "mount -m --bind /var/lib/etcd /var/lib/laconic")
    assert "survey has failed on m2" in moving.run(*detach, status=1)
    ssh("m2", "rm /var/lib/laconic/mine")
    assert "but the cluster has m1 m2 m3" in moving.run(*detach[:-1], status=1)
    for key, cause in ("/var/lib/etcd/key", "a purge would delete"), ("/etc/key", "cannot use"):
        ssh("m1", f"install -m 600 -o etcd /etc/laconic/m1.key {key}")
        ssh("m1", f"sed -i /^ETCD_KEY_FILE=/cETCD_KEY_FILE={key} /etc/default/laconic")
        assert f"{cause} {key}" in moving.run(*detach, status=1)
    ssh("m1", "chown laconic /etc/key")
    assert processes == [ssh(name, "cat /run/laconic.pid") for name in NAMES]

    for step in "pause", "convert":
        moving.run(*detach, fault=step, kill=True)
        # A boot does not start a member that is half converted.
        ssh("m2", "systemctl start laconic; ! systemctl is-active laconic")
    for command in "to-etcd", "undo":
        assert "detach` is unfinished" in moving.run(command, *NAMES, status=1)
    restore = ROOT / "deploy/laconic-restore", SCRIPT, *NAMES
    assert "detach` is unfinished" in run(*restore, env=moving.machines.variables, status=1)

    output = moving.run("detach", *reversed(NAMES), status=1)
    assert output.index("m2: resume") < output.index("m3: pause")
    assert "DO NOT PURGE yet" in output
    ssh("m1", "umount /var/lib/etcd")
    # A real disk would leave an empty directory behind.
    ssh("m1", "mv /var/lib/etcd /var/lib/disk")
    assert "You can purge" in moving.run(*detach)

    for name in NAMES:
        ssh(name, "rm -rf /var/lib/etcd; userdel etcd; systemctl restart laconic")
    moving.assert_served_by("laconic")
    ssh("m2", f"ls /var/lib/laconic/notes && grep -x After=tunnel.service {drop_in}")


@contextlib.contextmanager
def kubelet(machines: Machines) -> Iterator[None]:
    """Runs the command of m1's static pod, for as long as its manifest is there."""
    pid = (machines.lab.directory / "m1.pid").read_text()
    manifest = Path(f"/proc/{pid}/root/etc/kubernetes/manifests/etcd.yaml")
    stopped = threading.Event()

    def follow() -> None:
        while not stopped.wait(0.1):
            if manifest.exists():
                inode = manifest.stat().st_ino
                words = ["patch", "--local", "--type=merge", "-p", "{}", "-o", "json", "-f"]
                pod = json.loads(run(f"{BIN}/kubectl", *words, manifest))
                process = machines.spawn("m1", *pod["spec"]["containers"][0]["command"])
                with contextlib.suppress(FileNotFoundError):
                    while manifest.stat().st_ino == inode and not stopped.wait(0.1):
                        pass
                process.signal(signal.SIGTERM)
                process.wait()

    thread = threading.Thread(target=follow)
    thread.start()
    try:
        yield
    finally:
        stopped.set()
        thread.join()


@pytest.mark.extended
@pytest.mark.long
def test_kubeadms_pod_moves_in_and_back_under_an_api_server(lab: Lab) -> None:
    machines, port = Machines(lab), next(PORTS)
    machines.install("m1", *ETCD_3_7)
    certificates = ["etcd-ca", "etcd-server", "etcd-peer", "apiserver-etcd-client"]
    machines.kubeadm(*(f"certs {it}" for it in certificates), "etcd local")
    machines.ssh("m1", f"cp -r /etc/kubernetes/pki {lab.directory}")
    original = machines.ssh("m1", show := "cat /etc/kubernetes/manifests/etcd.yaml")
    (image,) = re.findall(r"image: (.*)", original)
    tls = ["--etcd-cafile=pki/etcd/ca.crt", "--etcd-certfile=pki/apiserver-etcd-client.crt"]
    tls += ["--etcd-keyfile=pki/apiserver-etcd-client.key"]
    move_in, move_back = blocks("move", "kubeadm").split("deploy/laconic-move to-etcd")

    def assert_serves(new: str, *old: str) -> None:
        until(lambda: Api(port).call("POST", MAPS, metadata={"name": f"a{next(lab.numbers)}"}))
        assert Api(port).call("POST", MAPS, metadata={"name": new})
        assert all(Api(port).call("GET", f"{MAPS}/{name}") for name in old)

    with kubelet(machines):
        start_api_server(lab, ["https://10.1.0.1:2379"], port, *tls)
        # An API server exits if a write fails before it is ready.
        until(lambda: Api(port).call("GET", "/readyz"))
        assert_serves("first")
        machines.shell(move_in)
        assert_serves("second", "first")
        moved = machines.ssh("m1", show)
        machines.shell(f"ETCD_IMAGE={image}; deploy/laconic-move to-etcd{move_back}")
        assert_serves("third", "first", "second")
        assert machines.ssh("m1", show) == original

    # An upgrade with the patches writes the same pod. Without a move, that refuses etcd's data.
    machines.ssh("m1", f"cp {ROOT}/deploy/kubeadm/* /etc/patches")
    machines.kubeadm("etcd local")
    assert machines.ssh("m1", show) == moved
    refusal = machines.ssh("m1", "laconic serve --data-dir /var/lib/etcd", status=2)
    assert "has the data of etcd" in refusal and "laconic-move" in refusal
