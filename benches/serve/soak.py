"""Three members at full load, with watchers, compaction and restarts: `soak [SECONDS]`.

One member never restarts. Its memory, open files and disk use must stay flat: their means in the
last third of the run may exceed those in the middle third by at most a quarter.
"""

import statistics
import sys
import time

from driving import QUOTA, disk_megabytes, new_lab, own_megabytes, result, start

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
            files = steady.process.open_files()
            samples.append((own_megabytes([steady]), files, disk_megabytes(steady)))
            if second % COMPACTION_SECONDS == 0:
                steady.client.call("Compact", revision=revision)
                revision = steady.client.put(b"mark")
            if second % RESTART_SECONDS == 0:
                others.reverse()
                others[0].restart()
        for row in map(result, clients):
            print(f"{row['rate']:.0f} writes a second, {row['errors']:.0f} failed")
            assert row["errors"] < row["done"] / 1_000, "the load was not served"
    third = len(samples) // 3
    for place, name in enumerate(["own memory, MB", "open files", "disk, MB"]):
        parts = samples[:third], samples[third : 2 * third], samples[2 * third :]
        means = [statistics.mean(sample[place] for sample in part) for part in parts]
        print(f"{name}, by thirds: " + ", ".join(f"{mean:.0f}" for mean in means))
        assert means[2] <= 1.25 * means[1], f"{name} grows"


if __name__ == "__main__":
    main()
