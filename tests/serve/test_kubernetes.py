"""A real control plane: while members are killed, and in the budget."""

import os
import signal
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from api_server import LEASES, MAPS, Api, start_api_server
from budget import Capture, observed, spent, trace_syncs
from members import HERE, LACONIC, PORTS, Lab, metric, page, run, until
from rpc import ALL, Watch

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
        os.kill(int((lab.directory / f"data/{name}.pid").read_text()), signal.SIGKILL)
        cluster.wait_for(f"{name} stopped")
        script.signal(signal.SIGCONT)
        until(lambda: page(addresses[name], "/readyz")[0] == 200)

    endpoints = ",".join(f"http://{address}" for address in addresses.values())
    script = lab.spawn("kubernetes", HERE / "kubernetes.sh", endpoints, "--pause")
    kill(is_leader=False)
    kill(is_leader=True)
    assert script.child.wait() == 0, script.log()


@pytest.mark.long
@pytest.mark.extended
def test_budget_ranks_the_prefixes_and_agrees_with_a_watch_a_capture_and_strace(lab: Lab) -> None:
    # Heartbeats are rare with this goal, so the observed period has quiet ends.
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
    around, tracers = Capture(lab, members), [trace_syncs(lab, member) for member in members]
    with observed(lab, members[0]) as report, ThreadPoolExecutor() as pool:
        within = Capture(lab, members)
        server.signal(signal.SIGCONT)
        flapping = pool.submit(repeat, rewriter, 100, f"{MAPS}/flapping")
        repeat(nodes, NODES, LEASES + "/w{}")
        flapping.result()
        events = watch.through(hold())
        least = within.finish()
    most = around.finish()
    for tracer, _ in tracers:
        tracer.signal(signal.SIGINT)
        tracer.wait()
    print(run(LACONIC, "budget", report["directory"], "--full"))

    prefixes = ["/registry/leases/kube-node-lease/", "/registry/configmaps/default/"]
    assert [row["name"] for row in report["prefixes"][:2]] == prefixes
    for row in report["prefixes"][:2]:
        seen = sum(event.kv.key.decode().startswith(row["name"]) for event in events)
        assert row["commits"] / report["commits"] == pytest.approx(seen / len(events), abs=0.02)
    # The captures are equal, unless a timer sends a message while the observation starts or ends.
    assert len(least) <= spent(report, "messages") <= len(most)
    assert sum(least) <= spent(report, "bytes sent") <= sum(most)
    assert spent(report, "syncs") == sum(file.read_text().count("sync(") for _, file in tracers)
