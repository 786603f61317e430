"""What a large log of etcd costs the doctor: `etcd_log [MEGABYTES]`.

The log is made up. Its member has five slow reads a second, each with the three lines that etcd
writes for one.
"""

import json
import os
import subprocess
import sys
import tempfile
import time

from members import LACONIC


def lines(number: int) -> str:
    moment = time.strftime("%FT%T", time.gmtime(1_700_000_000 + number // 5))
    took, key = f"{310 + number % 97}.25ms", f"/registry/pods/team-{number % 41}/pod-{number}"
    applied = {
        "msg": "apply request took too long",
        "took": took,
        "expected-duration": "100ms",
        "prefix": "read-only range ",
        "request": f'key:"{key}" ',
        "response": "range_response_count:1 size:4096",
    }
    trace = {
        "level": "info",
        "msg": f"trace[{number}] range",
        "detail": f"{{range_begin:{key}; range_end:; response_count:1; }}",
        "duration": took,
        "steps": [f"'agreement among raft nodes before linearized reading'  (duration: {took})"],
    }
    stats = {
        "msg": "request stats",
        "time spent": took,
        "remote": f"10.0.0.{number % 3}:40000",
        "response type": "/etcdserverpb.KV/Range",
        "response count": 1,
        "response size": 4096,
        "request content": f'key:"{key}" ',
    }
    head = {"level": "warn", "ts": f"{moment}.{number % 5}1Z", "caller": "etcdserver/util.go:170"}
    whole = [{**head, **applied}, {**head, **trace}, {**head, **stats}]
    return "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in whole)


def print_costs(megabytes: int) -> None:
    with tempfile.NamedTemporaryFile("w") as log:
        written = requests = 0
        while written < megabytes * 1_000_000:
            written += log.write(lines(requests))
            requests += 1
        log.flush()

        doctor = subprocess.Popen([LACONIC, "doctor", "--json", log.name], stdout=subprocess.PIPE)
        assert doctor.stdout
        slow = json.load(doctor.stdout)["verdict"]["slow"]
        _, _, usage = os.wait4(doctor.pid, 0)
    print(
        f"A log of {megabytes:,} MB takes {usage.ru_utime + usage.ru_stime:.1f} s of CPU and "
        f"{usage.ru_maxrss / 1e3:.0f} MB of memory. It counts {slow:,} of {requests:,} requests."
    )


if __name__ == "__main__":
    print_costs(int(sys.argv[1]) if sys.argv[1:] else 1_000)
