"""Three members under Kubernetes' control plane for hours: `endurance [MINUTES]`.

Nodes renew their leases, a ConfigMap is rewritten, and events and deployments come and go. No
request may fail. The memory, open files and disk use of each member must stay level.
"""

import sys
import time

from driving import new_lab
from levels import Sample, are_level, sample
from nodes import RENEWAL_SECONDS, start_nodes

from api_server import LEASES, MAPS, Api, start_controllers
from members import isolate

NODES = 50
DEPLOYMENTS = "/apis/apps/v1/namespaces/default/deployments"
EVENTS = "/api/v1/namespaces/default/events"
LIVE_DEPLOYMENTS = 5


def replace_deployment(api: Api, number: int) -> None:
    """Its pods are never scheduled, because the nodes have no room."""
    labels = {"app": f"d{number}"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "c", "image": "none"}]}}
    spec = {"replicas": 3, "selector": {"matchLabels": labels}, "template": pod}
    assert api.call("POST", DEPLOYMENTS, metadata={"name": f"d{number}"}, spec=spec)
    if number >= LIVE_DEPLOYMENTS:
        assert api.call("DELETE", f"{DEPLOYMENTS}/d{number - LIVE_DEPLOYMENTS}")


def work(api: Api, second: int) -> None:
    now = time.strftime("%FT%T.000000Z", time.gmtime())
    for node in range(second % RENEWAL_SECONDS, NODES, RENEWAL_SECONDS):
        assert api.call("PATCH", f"{LEASES}/w{node}", spec={"renewTime": now})
    assert api.call("PATCH", f"{MAPS}/state", data={"second": str(second)})
    about = {"kind": "ConfigMap", "namespace": "default", "name": "state"}
    assert api.call("POST", EVENTS, metadata={"name": f"e{second}"}, involvedObject=about)
    if second % 30 == 0:
        replace_deployment(api, second // 30)


def main(minutes: int) -> None:
    isolate()
    with new_lab() as lab:
        members = lab.cluster()
        # With the default of an hour, the store itself would grow for half of the run.
        port = start_nodes(lab, members, NODES, "--event-ttl=10m")
        start_controllers(lab, port)
        api = Api(port)
        assert api.call("POST", MAPS, metadata={"name": "state"}, data={"pad": "x" * 30_000})
        began = time.monotonic()
        samples: list[list[Sample]] = [[] for _ in members]
        for second in range(60 * minutes):
            time.sleep(max(0, began + second - time.monotonic()))
            work(api, second)
            for member, own in zip(members, samples, strict=True):
                own.append(sample(member))
        print(f"The store is at revision {members[0].client.put(b'end'):,}.")
        verdicts = [are_level(own) for own in samples]
    assert all(verdicts), "a member grows"


if __name__ == "__main__":
    main(int(sys.argv[1]) if sys.argv[1:] else 120)
