"""What the doctor costs beside etcd, and for a large snapshot: `etcd_doctor [ROUNDS [MEGABYTES]]`.

Each round measures etcd's CPU time under a steady load twice, without and with the doctor.
"""

import json
import os
import statistics
import subprocess
import sys
import time

from driving import cpu_seconds, new_lab, result, start

from members import LACONIC, Member, isolate
from rpc import ALL

PUTS_PER_SECOND = 1_000
SECONDS = 16
"""Long enough for one answer of the doctor."""
BYTES_PER_OBJECT = 5_000
"""About what a value of 4 KiB takes in etcd's file."""


def cpu_per_put(members: list[Member], has_doctor: bool) -> float:
    load = start("independent", PUTS_PER_SECOND, SECONDS, 256, members)
    before = cpu_seconds(members)
    if has_doctor:
        subprocess.run([LACONIC, "doctor", f"--endpoints={members[0].url}"], capture_output=True)
    puts = result(load)["done"]
    return (cpu_seconds(members) - before) / puts


def print_added_cpu(rounds: int) -> None:
    shares = []
    with new_lab() as lab:
        members = lab.cluster(store="etcd")
        for number in range(rounds):
            # The store grows, so the order alternates.
            order = (False, True) if number % 2 else (True, False)
            costs = {has_doctor: cpu_per_put(members, has_doctor) for has_doctor in order}
            shares.append(100 * (costs[True] / costs[False] - 1))
    each = ", ".join(f"{share:.1f}" for share in shares)
    print(f"The doctor adds {statistics.median(shares):.1f} % to etcd's CPU time ({each}).")


def print_snapshot_costs(megabytes: int) -> None:
    with new_lab() as lab:
        member = lab.single("--quota-backend-bytes=8000000000", "--unsafe-no-fsync", store="etcd")
        start("objects", 0, 0, megabytes * 1_000_000 // BYTES_PER_OBJECT, [member]).wait()
        keys = member.client.call("Range", **ALL, count_only=True).count
        file = lab.directory / "snapshot.db"
        member.etcdctl("snapshot", "save", file)
        member.process.child.kill()
        began = time.monotonic()
        doctor = subprocess.Popen([LACONIC, "doctor", "--json", file], stdout=subprocess.PIPE)
        assert doctor.stdout
        contents = json.load(doctor.stdout)["contents"]
        _, _, usage = os.wait4(doctor.pid, 0)
        took = time.monotonic() - began
    assert contents["total"]["keys"] == keys, contents["total"]
    print(
        f"A snapshot of {contents['file_bytes'] / 1e6:,.0f} MB with {keys:,} keys takes "
        f"{took:.1f} s and {usage.ru_maxrss / 1e3:.0f} MB of memory."
    )


if __name__ == "__main__":
    isolate()
    print_snapshot_costs(int(sys.argv[2]) if sys.argv[2:] else 2_000)
    print_added_cpu(int(sys.argv[1]) if sys.argv[1:] else 6)
