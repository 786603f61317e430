"""A real control plane on `laconic cluster`, while members are killed."""

import os
import signal

import pytest

from members import HERE, LACONIC, PORTS, Lab, metric, page, until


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
