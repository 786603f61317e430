"""A real control plane: while members are killed, and in the budget."""

import http.client
import json
import os
import signal
import ssl
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from budget import Capture, observed, spent, trace_syncs
from members import HERE, LACONIC, PORTS, Lab, Process, metric, page, run, until
from rpc import ALL, Watch

LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
MAPS = "/api/v1/namespaces/default/configmaps"
NODES = 500


@pytest.mark.long
def test_kubernetes_while_a_follower_and_then_the_leader_are_killed(lab: Lab) -> None:
    port = next(PORTS)
    cluster = lab.spawn("cluster", LACONIC, "cluster", "data", "--port", port)
    cluster.wait_for("is ready")
    addresses = {f"m{rank + 1}": f"127.0.0.1:{port + 2 * rank}" for rank in range(3)}

    def kill(is_leader: bool) -> None:
        """kubectl never repeats a write that a kill has cut off, so the script pauses for it."""

        def has_role(name: str) -> bool:
            return metric(addresses[name], "etcd_server_is_leader") == is_leader

        assert os.WIFSTOPPED(os.waitpid(script.child.pid, os.WUNTRACED)[1]), script.log()
        name = until(lambda: next(filter(has_role, addresses), None))
        os.kill(int((lab.folder / f"data/{name}.pid").read_text()), signal.SIGKILL)
        cluster.wait_for(f"{name} stopped")
        script.signal(signal.SIGCONT)
        until(lambda: page(addresses[name], "/readyz")[0] == 200)

    endpoints = ",".join(f"http://{address}" for address in addresses.values())
    script = lab.spawn("kubernetes", HERE / "kubernetes.sh", endpoints, "--pause")
    kill(is_leader=False)
    kill(is_leader=True)
    assert script.child.wait() == 0, script.log()


def start_api_server(lab: Lab, urls: list[str], port: int, *more: str) -> Process:
    run("openssl", "genrsa", "-out", lab.folder / "key", "2048")
    (lab.folder / "tokens").write_text('secret,admin,admin,"system:masters"\n')
    flags = f"""--etcd-servers={",".join(urls)} --secure-port={port}
        --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --cert-dir=certs
        --service-cluster-ip-range=10.96.0.0/16 --endpoint-reconciler-type=none
        --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=key
        --service-account-signing-key-file=key --token-auth-file=tokens"""
    return lab.spawn("api", f"{os.environ['KUBERNETES']}/bin/kube-apiserver", *flags.split(), *more)


class Api:
    def __init__(self, port: int) -> None:
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, context=context)

    def call(self, method: str, path: str, **body: object) -> bool:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": "Bearer secret", "Content-Type": kind}
        self.connection.request(method, path, json.dumps(body), headers)
        answer = self.connection.getresponse()
        answer.read()
        return answer.status < 300


@pytest.mark.long
def test_budget_ranks_the_prefixes_and_agrees_with_a_watch_a_capture_and_strace(lab: Lab) -> None:
    # Heartbeats are rare with this goal, so none crosses an end of the observed period.
    members, port = lab.cluster("--failover-goal=15s"), next(PORTS)
    server = start_api_server(lab, [member.url for member in members], port)
    until(lambda: Api(port).call("GET", "/readyz"))
    nodes, rewriter = Api(port), Api(port)
    until(lambda: rewriter.call("POST", MAPS, metadata={"name": "flapping"}))
    for node in range(NODES):
        assert nodes.call("POST", "/api/v1/nodes", metadata={"name": f"w{node}"})
        until(lambda: nodes.call("POST", LEASES, metadata={"name": f"w{node}"}))  # noqa: B023

    def repeat(api: Api, count: int, path: str) -> None:
        began = time.monotonic()
        for turn in range(count):
            time.sleep(max(0, began + 10 * turn / count - time.monotonic()))
            assert api.call("PATCH", path.format(turn), metadata={"labels": {"turn": str(turn)}})

    def hold() -> int:
        """Stops the API server, and returns the revision once the cluster is quiet."""
        server.signal(signal.SIGSTOP)
        revision = members[0].client.put(b"mark")
        time.sleep(1)
        return revision

    watch = Watch(members[0].client, **ALL, start_revision=hold() + 1)
    capture, tracers = Capture(lab, members), [trace_syncs(lab, member) for member in members]
    with observed(lab, members[0]) as report, ThreadPoolExecutor() as pool:
        server.signal(signal.SIGCONT)
        flapping = pool.submit(repeat, rewriter, 100, f"{MAPS}/flapping")
        repeat(nodes, NODES, LEASES + "/w{}")
        flapping.result()
        events = watch.through(hold())
    sizes = capture.finish()
    for tracer, _ in tracers:
        tracer.signal(signal.SIGINT)
        tracer.wait()
    print(run(LACONIC, "budget", report["folder"]))

    prefixes = ["/registry/leases/kube-node-lease/", "/registry/configmaps/default/"]
    assert [row["name"] for row in report["prefixes"][:2]] == prefixes
    for row in report["prefixes"][:2]:
        seen = sum(event.kv.key.decode().startswith(row["name"]) for event in events)
        assert row["commits"] / report["commits"] == pytest.approx(seen / len(events), abs=0.02)
    assert (spent(report, "messages"), spent(report, "bytes sent")) == (len(sizes), sum(sizes))
    assert spent(report, "syncs") == sum(file.read_text().count("sync(") for _, file in tracers)
