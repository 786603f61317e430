"""The guides, with their commands as written, and the files in `deploy`."""

import itertools
import json
import re
import shutil
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from api_server import MAPS, Api, start_api_server
from guides import BIN, ETCD_3_7, NAMES, Machines, blocks
from members import PORTS, ROOT, Lab, run, until
from rpc import content


@pytest.mark.extended
@pytest.mark.long
def test_guides_deploy_upgrade_and_recover(lab: Lab) -> None:
    machines = Machines(lab)
    assert "m1, m2, m3 served" in machines.shell(blocks("deploy"))
    assert machines.ssh("m1", "systemd-analyze verify /etc/systemd/system/laconic.service") == ""
    machines.ssh("m1", "systemd-analyze security --offline=true --threshold=20 laconic.service")
    clients = [machines.client(name) for name in NAMES]

    def assert_served(key: bytes, value: bytes | None) -> None:
        for client in clients:
            assert len(until(lambda: client.call("MemberList").members)) == 3  # noqa: B023
            assert client.get(key) == value

    pids = machines.ssh("m3", "cat /run/laconic.pid")
    machines.shell(blocks("upgrade"))
    assert machines.ssh("m3", "cat /run/laconic.pid") != pids
    assert "member" in machines.ssh("m1", "etcd --data-dir /var/lib/laconic", status=1)
    for command in "apply", "node":
        flags = run(f"{BIN}/kubeadm", "upgrade", command, "--help")
        assert "--etcd-upgrade" in flags and "--patches" in flags
    assert_served(b"hello", b"world")

    assert "1 key," in machines.shell(blocks("back-up-and-recover", "Take a backup"))
    old_id = clients[2].call("Status").header.member_id
    machines.crash("m3")
    machines.ssh("m3", "rm -r /var/lib/laconic")
    machines.shell(blocks("back-up-and-recover", "Replace a member"))
    assert_served(b"hello", b"world")
    assert clients[2].call("Status").header.member_id != old_id

    revision = clients[0].put(b"later", b"kept")
    for name in NAMES[1:]:
        machines.crash(name)
        machines.ssh(name, "rm -r /var/lib/laconic")
    machines.shell(blocks("back-up-and-recover", "Recover from a lost majority"))
    assert_served(b"later", b"kept")

    shutil.copy(lab.directory / "before-upgrade.db", lab.directory / "backup.db")
    machines.shell(blocks("back-up-and-recover", "Restore a backup"))
    assert_served(b"later", None)
    assert_served(b"hello", b"world")
    assert clients[0].put(b"a") == revision + 10**9 + 1


def accepted_pods(machines: Machines, kubectl: list[str]) -> list[Any]:
    """The pods of the StatefulSet, the static pod and kubeadm, as the API server sees them."""
    directory = machines.lab.directory
    machines.ssh("m1", f"cp -r {ROOT}/deploy/kubeadm /etc/patches")
    machines.kubeadm("certs etcd-ca", "certs etcd-server", "certs etcd-peer", "etcd local")
    machines.ssh("m1", f"cp /etc/kubernetes/manifests/etcd.yaml {directory}")
    run(*kubectl, "label", "namespace", "default", "pod-security.kubernetes.io/warn=restricted")
    run(*kubectl, "create", "serviceaccount", "default", "--namespace=kube-system")
    pods = []
    for file in (
        ROOT / "deploy/statefulset.yaml",
        ROOT / "deploy/kubeadm-pod.yaml",
        directory / "etcd.yaml",
    ):
        words = "create", "--dry-run=server", "--warnings-as-errors", "-f", file
        spec = json.loads(run(*kubectl, *words, "-o", 'jsonpath={.spec}{"\\n"}').splitlines()[-1])
        if "template" not in spec:
            (url,) = re.findall(r"etcd.advertise-client-urls: (.*)", file.read_text())
            assert f"--advertise-client-urls={url}" in spec["containers"][0]["command"]
        pods.append(spec["template"]["spec"] if "template" in spec else spec)
    return pods


def run_pod(machines: Machines, pod: Any, names: Sequence[str]) -> None:
    """Runs the pod's command on these machines, until it has passed the pod's probes."""
    (container,) = pod["containers"]
    grace = "terminationGracePeriodSeconds"
    assert pod[grace] > 3_600, "a stop would cut a repair short"
    assert container["livenessProbe"][grace] == container["startupProbe"][grace] == 30
    ports = {it["name"]: it["containerPort"] for it in container.get("ports", [])}
    command = " ".join(container["command"])
    for variable in reversed(container.get("env", [])):
        name = variable["name"]
        command = command.replace(f"$({name})", variable.get("value", f"{{{name}}}"))
    processes = [
        machines.spawn(name, command.format(POD=f"laconic-{rank}", NAMESPACE="default"))
        for rank, name in enumerate(names)
    ]
    for name, kind in itertools.product(names, ("startup", "liveness", "readiness")):
        get = container[f"{kind}Probe"]["httpGet"]
        url = f"http://127.0.0.1:{ports.get(get['port'], get['port'])}{get['path']}"
        machines.ssh(name, f"curl -sSf --retry 60 --retry-delay 1 --retry-all-errors {url}")
    for process in processes:
        process.kill()


def check_pods(machines: Machines, pods: list[Any]) -> None:
    certificates = blocks("deploy", "Make the certificates").replace("pki", "secret")
    machines.shell(certificates.replace("DNS:%s", "DNS:%s,DNS:*.laconic.default.svc"))
    copy = "cp ca.crt /etc/laconic; for it in crt key; do cp root.$it /etc/laconic/tls.$it; done"
    for name in NAMES:
        machines.crash(name)
        machines.ssh(name, f"cd {machines.lab.directory}/secret; {copy}")
    run_pod(machines, pods[0], NAMES)
    for pod in pods[1:]:
        machines.ssh("m1", "rm -rf /var/lib/etcd /etc/kubernetes/pki/etcd/laconic-marker")
        # `kubeadm reset` empties this directory.
        (data,) = (it for it in pod["volumes"] if it["name"] == "etcd-data")
        assert data["hostPath"]["path"] == "/var/lib/etcd"
        assert "--data-dir=/var/lib/etcd" in pod["containers"][0]["command"]
        run_pod(machines, pod, NAMES[:1])


@pytest.mark.extended
@pytest.mark.long
def test_kubernetes_moves_from_etcd_and_back_and_accepts_the_manifests(lab: Lab) -> None:
    machines, port = Machines(lab), next(PORTS)
    machines.start_etcd(*ETCD_3_7)
    kinds = zip(("cafile", "keyfile", "certfile"), machines.files(), strict=True)
    tls = [f"--etcd-{kind}={file}" for kind, file in kinds]
    urls = [f"https://{name}:2379" for name in NAMES]
    server = start_api_server(lab, urls, port, *tls, "--etcd-compaction-interval=0")
    until(lambda: Api(port).call("GET", "/readyz"))
    until(lambda: Api(port).call("POST", MAPS, metadata={"name": "old"}))
    kubectl = [f"{BIN}/kubectl", f"--server=https://127.0.0.1:{port}", "--token=secret"]
    kubectl += ["--insecure-skip-tls-verify", f"--cache-dir={lab.directory}/cache"]
    version = json.loads(run(*kubectl, "get", "--raw", f"{MAPS}/old"))["metadata"][
        "resourceVersion"
    ]
    watch = lab.spawn(
        "watch", *kubectl, "get", "--raw", f"{MAPS}?watch=1&resourceVersion={version}"
    )
    client, created = machines.client("m2"), []

    def create(count: int) -> int:
        """A write that fails may still take effect, so each try has a new name."""
        for _ in range(count):
            if Api(port).call("POST", MAPS, metadata={"name": (name := f"c{next(lab.numbers)}")}):
                created.append(name)
        return len(created)

    def move(heading: str, source: str) -> None:
        """Writes go on during the move. The snapshot must have every one that was acknowledged."""
        create(20)
        event = {"metadata": {"name": source}, "involvedObject": {"namespace": "default"}}
        assert Api(port).call("POST", "/api/v1/namespaces/default/events", **event)
        with ThreadPoolExecutor() as pool:
            moved = pool.submit(machines.shell, blocks("move", heading))
            while not moved.done():
                create(1)
                time.sleep(0.1)
            moved.result()
        count = len(created)
        until(lambda: create(1) > count + 5)

    machines.shell(blocks("move", "Install Laconic beside etcd"))
    assert "PROBLEM" not in machines.shell(blocks("move", "Check"))
    oldest = client.call("Range", key=b"a").header.revision
    client.call("Compact", revision=oldest)
    move("Move to Laconic", "etcd")
    assert "laconic_term" in machines.ssh("m2", "curl -s 127.0.0.1:2381/metrics")
    stale = {"metadata": {"resourceVersion": version, "labels": {"moved": "yes"}}}
    assert Api(port).call("PATCH", f"{MAPS}/old", **stale)
    assert not Api(port).call("PATCH", f"{MAPS}/old", **stale)
    revision = client.call("Range", key=b"a").header.revision
    before = content(client, oldest, revision)
    move("Move back to etcd", "laconic")
    assert "laconic_term" not in machines.ssh("m2", "curl -s 127.0.0.1:2381/metrics")

    # Later writes can add leases and keys to them.
    after = until(lambda: content(client, oldest, revision))
    assert after[:3] == before[:3] and before[3]
    for lease, (ttl, keys) in before[3].items():
        assert after[3][lease][0] == ttl and set(keys) <= set(after[3][lease][1])
    watch.wait_for(f'"{created[-1]}"')
    events = [json.loads(line) for line in watch.log().splitlines()]
    added = [it["object"]["metadata"]["name"] for it in events if it["type"] == "ADDED"]
    listed = json.loads(run(*kubectl, "get", "--raw", MAPS))["items"]
    assert sorted([*added, "old"]) == sorted(it["metadata"]["name"] for it in listed)
    assert set(created) <= set(added)
    assert (watch.child.poll(), server.child.poll()) == (None, None)

    pods = accepted_pods(machines, kubectl)
    server.kill()
    check_pods(machines, pods)
