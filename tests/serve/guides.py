"""Three machines in namespaces, on which the commands of the guides run as they are written."""

import os
import re
from pathlib import Path

import grpc

from members import HERE, LACONIC, ROOT, TOOLS, Lab, Process, run
from rpc import Client

NAMES = "m1", "m2", "m3"
ETCD_3_7 = TOOLS / "etcd-3.7/etcd", TOOLS / "etcd-3.7/etcdutl"
BIN = f"{os.environ['KUBERNETES']}/bin"
KUBEADM = """
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 10.1.0.1}
nodeRegistration: {name: m1, criSocket: "unix:///unused"}
patches: {directory: /etc/patches}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: v1.34.3
"""
FAULTY_SSH = f"""#!/bin/sh
# The second machine takes the step $FAULT, which then fails. Or the script is killed, or waits
# for the command $BESIDE.
[ "$2" = "bash -s" ] || exec {HERE}/machine/ssh "$@"
program=$(cat)
printf '%s\\n' "$program" | {HERE}/machine/ssh "$@" || exit
[ "$1" = m2 ] && printf '%s\\n' "$program" | grep -qx "MACHINE_STEP=$FAULT" || exit 0
[ -z "$BESIDE" ] || {{ FAULT= $BESIDE >&2; exit 0; }}
[ -z "$KILL" ] || kill -9 $PPID
exit 1
"""


def blocks(guide: str, *headings: str) -> str:
    """The `sh` blocks of a guide, or of its sections with these headings."""
    sections = (ROOT / f"docs/guides/{guide}.md").read_text().split("\n## ")
    chosen = [it for it in sections if not headings or it.partition("\n")[0] in headings]
    assert len(chosen) >= len(headings), headings
    return "".join(re.findall(r"^```sh\n(.*?)^```", "\n".join(chosen), re.M | re.S))


class Machines:
    """Each has its own address, /etc, /var/lib, /run and /usr/local/bin."""

    def __init__(self, lab: Lab) -> None:
        self.lab, directory = lab, lab.directory
        hosts = [
            f"10.1.0.{rank + 1} {name} laconic-{rank}.laconic.default.svc"
            for rank, name in enumerate(NAMES)
        ]
        (directory / "hosts").write_text("\n".join(["127.0.0.1 localhost", *hosts, ""]))
        run("mount", "--bind", directory / "hosts", "/etc/hosts")
        lab.cleanup.callback(run, "umount", "--lazy", "/etc/hosts")
        run("ip", "link", "add", "name", "machines", "up", "type", "bridge")
        lab.cleanup.callback(run, "ip", "link", "delete", "machines")
        run("ip", "address", "add", "10.1.0.254/24", "dev", "machines")
        (directory / "laconic").symlink_to(LACONIC)
        (directory / "deploy").symlink_to(ROOT / "deploy")
        path = f"{HERE}/machine:{os.environ['PATH']}"
        self.variables = os.environ | {"PATH": path, "MACHINES": str(directory)}
        for rank, name in enumerate(NAMES):
            self.boot(name, f"10.1.0.{rank + 1}/24")

    def boot(self, name: str, address: str) -> None:
        script = """mount -t tmpfs tmpfs /run; cp -a /etc /run/etc; mount --bind /run/etc /etc
            for it in /var/lib /usr/local/bin; do mount -t tmpfs -o mode=755 tmpfs $it; done
            install -d -m 700 -o etcd /var/lib/etcd; echo up; exec sleep 900"""
        holder = self.lab.spawn(f"machine-{name}", "unshare", "-nm", "sh", "-ec", script)
        holder.wait_for("up\n")
        (self.lab.directory / f"{name}.pid").write_text(pid := str(holder.child.pid))
        pair = f"link add name {name} up master machines type veth peer name wire netns {pid}"
        run("ip", *pair.split())
        self.lab.cleanup.callback(run, "ip", "link", "delete", name)
        self.ssh(name, f"ip link set lo up; ip link set wire up; ip addr add {address} dev wire")
        self.lab.cleanup.callback(self.crash, name)

    def ssh(self, name: str, command: str, status: int | None = 0) -> str:
        return run("ssh", name, command, env=self.variables, status=status)

    def spawn(self, name: str, *command: str) -> Process:
        return self.lab.spawn(name, "ssh", name, "exec", *command, env=self.variables)

    def crash(self, name: str) -> None:
        """Kills the units that were started on this machine."""
        self.ssh(name, "for it in /run/*.pid; do [ ! -f $it ] || kill -9 $(cat $it); done", None)

    def shell(self, script: str) -> str:
        """Runs commands until one fails. Variables and functions last until the next call."""
        script = f"touch shell; . ./shell\n{script}\n{{ export -p; declare -f; }} >shell"
        return run(
            "bash", "-eo", "pipefail", "-c", script, cwd=self.lab.directory, env=self.variables
        )

    def with_faulty_ssh(self) -> dict[str, str]:
        """The variables for a script whose `ssh` is FAULTY_SSH."""
        (directory := self.lab.directory / "faulty").mkdir()
        (directory / "ssh").write_text(FAULTY_SSH)
        (directory / "ssh").chmod(0o755)
        return self.variables | {"PATH": f"{directory}:{self.variables['PATH']}"}

    def install(self, name: str, *programs: object) -> None:
        self.ssh(name, f"install {' '.join(map(str, programs))} /usr/local/bin")

    def start_etcd(self, *programs: object) -> None:
        """Starts Debian's unit with the settings of our guide, and with these programs if any."""
        self.shell(blocks("deploy", "Make the certificates", "Configure the members"))
        move = "mv /etc/default/laconic /etc/default/etcd; chown -R etcd /etc/laconic"
        unit = "systemd/system/etcd.service"
        for name in NAMES:
            if programs:
                self.install(name, *programs)
                self.ssh(name, f"sed s:/usr/bin/:/usr/local/bin/: /lib/{unit} >/etc/{unit}")
            self.ssh(name, f"{move}; systemctl start --no-block etcd")
        for name in NAMES:
            self.ssh(name, "systemctl start etcd")

    def kubeadm(self, *phases: str) -> None:
        """Runs phases of `kubeadm init` on m1, with the patches in its /etc/patches."""
        (config := self.lab.directory / "kubeadm.yml").write_text(KUBEADM)
        self.ssh("m1", "mkdir -p /etc/patches")
        for phase in phases:
            self.ssh("m1", f"{BIN}/kubeadm init phase {phase} --config {config}")

    def files(self) -> list[Path]:
        return [self.lab.directory / "pki" / name for name in ("ca.crt", "root.key", "root.crt")]

    def client(self, name: str, port: int = 2379) -> Client:
        tls = grpc.ssl_channel_credentials(*(file.read_bytes() for file in self.files()))
        return self.lab.connect(f"{name}:{port}", tls=tls)
