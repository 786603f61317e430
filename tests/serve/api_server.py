"""Starts Kubernetes' API server, and calls it."""

import http.client
import json
import os
import ssl

from members import Lab, Process, run

LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
MAPS = "/api/v1/namespaces/default/configmaps"


def start_api_server(lab: Lab, urls: list[str], port: int, *more: str) -> Process:
    run("openssl", "genrsa", "-out", lab.directory / "key", "2048")
    (lab.directory / "tokens").write_text('secret,admin,admin,"system:masters"\n')
    flags = f"""--etcd-servers={",".join(urls)} --secure-port={port}
        --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --cert-dir=certs
        --service-cluster-ip-range=10.96.0.0/16 --endpoint-reconciler-type=none
        --service-account-issuer=https://kubernetes.default.svc --service-account-key-file=key
        --service-account-signing-key-file=key --token-auth-file=tokens"""
    return lab.spawn("api", f"{os.environ['KUBERNETES']}/bin/kube-apiserver", *flags.split(), *more)


def start_controllers(lab: Lab, port: int) -> None:
    """Starts the controller manager and the scheduler of the API server at `port`."""
    cluster = {"server": f"https://127.0.0.1:{port}", "insecure-skip-tls-verify": True}
    config = {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "x",
        "clusters": [{"name": "c", "cluster": cluster}],
        "users": [{"name": "u", "user": {"token": "secret"}}],
        "contexts": [{"name": "x", "context": {"cluster": "c", "user": "u"}}],
    }
    (lab.directory / "config").write_text(json.dumps(config))
    flags = "--kubeconfig=config", "--secure-port=0"
    programs = f"{os.environ['KUBERNETES']}/bin"
    key = "--service-account-private-key-file=key"
    lab.spawn("controllers", f"{programs}/kube-controller-manager", *flags, key)
    lab.spawn("scheduler", f"{programs}/kube-scheduler", *flags)


class Api:
    def __init__(self, port: int, agent: str = "") -> None:
        """The API server names the `agent` as the manager of the fields that it writes."""
        self.identity = {"User-Agent": agent} if agent else {}
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self.connection = http.client.HTTPSConnection("127.0.0.1", port, context=context)

    def call(self, method: str, path: str, **body: object) -> bool:
        kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
        headers = {"Authorization": "Bearer secret", "Content-Type": kind} | self.identity
        self.connection.request(method, path, json.dumps(body), headers)
        answer = self.connection.getresponse()
        answer.read()
        return answer.status < 300
