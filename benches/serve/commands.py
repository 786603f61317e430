"""Times the profiler's commands at a usual size and at ten times that: `commands [PROGRAM]`.

The slowest comes first. With the `PROGRAM` of another version, it also prints that one's times.
"""

import json
import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from driving import new_lab, print_head, print_row, result, start

from members import LACONIC, ROOT, Lab, isolate

OF_A_RUN = [
    "sim scenario.json --seed 1 --out run",
    "budget run",
    "budget run --format html -o report.html",
    "budget diff run run",
    "whatif run --at 1s --set linger_us=2ms",
    "compare profiles course quiet --scenario scenario.json",
    "tune scenario.json",
    "trace run -o trace.json",
    "postmortem run",
    "records run --as message-log",
    "import output -o imported",
]
OF_A_CLUSTER = [
    "doctor --endpoints {}",
    "budget --endpoints {} --since 10s",
    "budget --endpoints {} --since 10s --set batch-wait=2ms",
    "trace --endpoints {} -o trace.json",
    "backup backups --endpoints {}",
]
REQUESTS = 200
KEYS = 10_000
PUTS_PER_SECOND = 100
LOAD_SECONDS = 12
TROUBLE = 3
"""The exit status of a doctor that has found some, as it may beside a benchmark."""


def seconds(program: str, command: str, directory: Path) -> float:
    """Runs the command. Its standard output is then in the file `output`."""
    began = time.perf_counter()
    done = subprocess.run([program, *command.split()], capture_output=True, cwd=directory)
    took = time.perf_counter() - began
    assert done.returncode in (0, TROUBLE), f"{command}: {done.stderr.decode()}"
    (directory / "output").write_bytes(done.stdout)
    return took


def write_scenario(lab: Lab, scale: int) -> None:
    scenario = json.loads((ROOT / "scenarios/short.json").read_text())
    scenario["requests"] = REQUESTS * scale
    scenario["max_packets"] *= scale
    scenario["tests"]["benchmarks"]["total_msgs"] = [scenario["max_packets"]] * 3
    (lab.directory / "scenario.json").write_text(json.dumps(scenario))


def times(program: str, scale: int) -> Iterator[tuple[str, float]]:
    with new_lab() as lab:
        write_scenario(lab, scale)
        for command in OF_A_RUN:
            yield command, seconds(program, command, lab.directory)

        members = lab.cluster()
        start("keys", 0, 0, KEYS * scale, members)
        result(start("independent", PUTS_PER_SECOND * scale, LOAD_SECONDS, 256, members))
        for command in OF_A_CLUSTER:
            took = seconds(program, command.format(members[0].address), lab.directory)
            yield command.format("URL"), took


def main() -> None:
    programs = [str(LACONIC), *map(os.path.abspath, sys.argv[1:2])]
    isolate()
    columns = [dict(times(program, scale)) for program in programs for scale in (1, 10)]
    names = ["usual size, s", "ten times that", "the other version", "ten times that"]
    print_head("command", *names[: len(columns)])
    for command in sorted(columns[1], key=columns[1].__getitem__, reverse=True):
        print_row(f"`{command}`", *(f"{column[command]:.2f}" for column in columns))


if __name__ == "__main__":
    main()
