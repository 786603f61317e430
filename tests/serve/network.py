"""Members in their own network namespaces, with a router that loses and delays their packets.

The router is a thread, because some kernels lack netem. Clients use separate, reliable links.
"""

import fcntl
import heapq
import os
import random
import select
import signal
import struct
import threading
import time

from members import Lab, Member, Store, run

TUNSETIFF = 0x4004_54CA
IFF_TUN_NO_PI = 0x1001


def links(member: Member, *others: Member) -> set[tuple[Member, Member]]:
    return {link for other in others for link in [(member, other), (other, member)]}


class Network:
    def __init__(self, lab: Lab, store: Store = "laconic", size: int = 3) -> None:
        self.store = store
        self.data_packets = 0
        """How many TCP packets with a payload the members have sent."""
        self.loss = 0.0
        self.delay = 0.0
        self.distances: dict[Member, float] = {}
        """The extra delay from and to each of these members."""
        self.rate = float("inf")
        """Of each link, in bytes per second. Its queue holds 0.2 s."""
        self.rates: dict[tuple[Member, Member], float] = {}
        """The same for single senders and receivers."""
        self.cut: set[tuple[Member, Member]] = set()
        """The senders and receivers between which no packet passes."""
        self.flows: set[bytes] = set()
        """The addresses and ports of the packets so far."""
        self.forgotten_flows: set[bytes] = set()
        self.devices: list[int] = []
        self.entries: dict[Member, list[str]] = {}
        """The words that run a command in each member's namespace."""
        self.members = [self.attach(lab, rank) for rank in range(size)]
        self.stopped = threading.Event()
        self.router = threading.Thread(target=self.route)
        self.router.start()
        lab.cleanup.callback(self.stop_router)

    def stop_router(self) -> None:
        self.stopped.set()
        self.router.join()

    def route_apart(self, lab: Lab) -> None:
        """Moves the router to a process of its own, where no load in Python can hold its packets
        back. Later changes of the links have no effect."""
        self.stop_router()
        if (child := os.fork()) == 0:
            try:
                self.stopped.clear()
                self.route()
            finally:
                os._exit(1)
        lab.cleanup.callback(os.waitpid, child, 0)
        lab.cleanup.callback(os.kill, child, signal.SIGKILL)

    def attach(self, lab: Lab, rank: int) -> Member:
        holder = lab.spawn(f"net{rank}", "unshare", "-n", "sh", "-c", "echo up; exec sleep 900")
        holder.wait_for("up")
        pid, host = holder.child.pid, f"10.0.{rank}.2"
        self.devices.append(device := os.open("/dev/net/tun", os.O_RDWR))
        lab.cleanup.callback(os.close, device)
        fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", b"peers", IFF_TUN_NO_PI))
        outside = f"""link set peers netns {pid}
            link add name member{rank} up type veth peer name clients netns {pid}
            address add 10.0.{rank}.1/24 dev member{rank}"""
        inside = f"""link set peers up
            link set clients up
            address add {host}/24 dev clients
            address add {host}/32 dev peers
            route add 10.0.0.0/16 dev peers"""
        enter = ["nsenter", "--net", f"--target={pid}"]
        run("ip", "-batch", "-", input=outside)
        lab.cleanup.callback(run, "ip", "link", "delete", f"member{rank}")
        run(*enter, "ip", "-batch", "-", input=inside)
        member = Member(lab, self.store, host)
        self.entries[member] = enter
        member.command = [*enter, *member.command, *["--allow-plaintext"] * (self.store != "etcd")]
        return member

    def filter(self, member: Member, hook: str, rule: str) -> None:
        """Applies an nftables `rule` to the member's `input` from its peers, or its `output`."""
        device = "iifname" if hook == "input" else "oifname"
        chain = f"type filter hook {hook} priority 0; {device} peers {rule};"
        run(*self.entries[member], "nft", f"table ip wall {{ chain {hook} {{ {chain} }}; }}")

    def spread(self, round_trip: float) -> None:
        """Gives all links this round trip, in seconds."""
        self.distances = dict.fromkeys(self.members, round_trip / 4)

    def forget_connections(self, *members: Member) -> None:
        """Drops the packets of the present connections among `members`, as a firewall can."""
        ranks = {self.members.index(member) for member in members}
        self.forgotten_flows = {flow for flow in list(self.flows) if {flow[2], flow[6]} <= ranks}

    def route(self) -> None:
        waiting: list[tuple[float, int, bytes]] = []
        free_at: dict[tuple[int, int], float] = {}
        while not self.stopped.is_set():
            pause = max(waiting[0][0] - time.monotonic(), 0) if waiting else 0.1
            for device in select.select(self.devices, [], [], pause)[0]:
                packet = os.read(device, 2_000)
                is_ipv4, sender, receiver = packet[0] >> 4 == 4, packet[14], packet[18]
                is_open = is_ipv4 and (self.members[sender], self.members[receiver]) not in self.cut
                self.flows.add(flow := packet[12:24])
                is_open = is_open and flow not in self.forgotten_flows
                self.data_packets += is_ipv4 and len(packet) > 20 + 4 * (packet[32] >> 4)
                leaves = max(now := time.monotonic(), free_at.get((sender, receiver), 0))
                if is_open and leaves < now + 0.2 and random.random() >= self.loss:
                    rate = self.rates.get((self.members[sender], self.members[receiver]), self.rate)
                    free_at[sender, receiver] = leaves + len(packet) / rate
                    due = leaves + self.delay * random.uniform(0.5, 1.5)
                    due += sum(self.distances.get(self.members[it], 0) for it in (sender, receiver))
                    heapq.heappush(waiting, (due, self.devices[receiver], packet))
            while waiting and waiting[0][0] <= time.monotonic():
                os.write(*heapq.heappop(waiting)[1:])
