"""Three members at full load, with watchers, compaction and restarts: `soak [SECONDS]`.

One member never restarts. Its memory, open files and disk use must stay level.
"""

import sys
import time

from driving import QUOTA, new_lab, result, start
from levels import are_level, sample

from members import isolate

COMPACTION_SECONDS = 5
RESTART_SECONDS = 20


def main() -> None:
    isolate()
    seconds, samples = int(sys.argv[1] if sys.argv[1:] else "600"), []
    with new_lab() as lab:
        *others, steady = lab.cluster(QUOTA)
        clients = [start("watchers", 16, seconds, 1_000, [steady])]
        clients.append(start("write", 32, seconds, 5_000, [steady]))
        began, revision = time.monotonic(), 1
        for second in range(1, seconds):
            time.sleep(max(0, began + second - time.monotonic()))
            samples.append(sample(steady))
            if second % COMPACTION_SECONDS == 0:
                steady.client.call("Compact", revision=revision)
                revision = steady.client.put(b"mark")
            if second % RESTART_SECONDS == 0:
                others.reverse()
                others[0].restart()
        for row in map(result, clients):
            print(f"{row['rate']:.0f} writes a second, {row['errors']:.0f} failed")
            assert row["errors"] < row["done"] / 1_000, "the load was not served"
    assert are_level(samples), "the member grows"


if __name__ == "__main__":
    main()
