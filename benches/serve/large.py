"""A member stores much more than its memory may hold: `large [MEGABYTES]`, by default 8,192.

Its own memory is limited to a sixteenth of that, but at least to 192 MB. It serves the values,
compacts, restarts, saves a backup and brings up a new member. Any failure ends the run.
"""

import contextlib
import resource
import sys
import time

from driving import QUOTA, Figures, disk_megabytes, new_lab, own_megabytes, result, start

from members import Member, initial_cluster, isolate

VALUE_BYTES = 4_096


def medians(member: Member, keys: int) -> Figures:
    for file in member.files.iterdir():
        # The log is written past the page cache. A snapshot may remove a file meanwhile.
        with contextlib.suppress(FileNotFoundError), file.open("rb") as source:
            while source.read(1 << 20):
                pass
    rows = {kind: result(start(kind, 1, 2, keys, [member])) for kind in ("read", "page", "write")}
    assert not any(row["errors"] for row in rows.values()), rows
    return {kind: row["p50"] for kind, row in rows.items()}


def main() -> None:
    isolate()
    size = int(sys.argv[1] if sys.argv[1:] else "8192") << 20
    keys, limit = size // VALUE_BYTES // 1_000 * 1_000, max(size // 16, 192 << 20)
    began = time.monotonic()

    def limited() -> None:
        resource.setrlimit(resource.RLIMIT_DATA, (limit, limit))

    def done(step: str, member: Member) -> None:
        memory, disk = own_megabytes([member]), disk_megabytes(member)
        took = time.monotonic() - began
        print(f"{took:4.0f} s: {step}; own memory {memory:.0f} MB, disk {disk:.0f} MB", flush=True)

    def content(member: Member) -> tuple[int, int]:
        keys = member.client.call("Range", 60, key=b"/", range_end=b"0", count_only=True)
        return keys.count, member.client.call("HashKV", 60).hash

    with new_lab() as lab:
        first, second = Member(lab), Member(lab)
        first.start(initial_cluster([first]), QUOTA, preexec_fn=limited)
        first.wait_until_ready()
        result(start("objects", 1, 1, keys // 10, [first]))
        small = medians(first, keys // 10)
        start("grow", 0, 0, keys, [first])
        done(f"stored {keys:,} values within {limit >> 20} MiB", first)
        for kind, time_ms in medians(first, keys).items():
            ratio = time_ms / small[kind]
            print(f"        {kind}: {time_ms:.3f} ms, {ratio:.2f} times that at a tenth")
        first.client.call("Compact", revision=first.client.put(b"last"))
        first.client.call("Defragment")
        done("compacted", first)
        expected = content(first)
        assert expected[0] == keys
        first.process.kill()
        first.start(preexec_fn=limited)
        first.wait_until_ready()
        assert content(first) == expected
        done("restarted", first)
        backup = lab.directory / "backup"
        first.etcdctl("--command-timeout=300s", "snapshot", "save", backup)
        assert backup.stat().st_size > keys * VALUE_BYTES
        backup.unlink()
        done("saved a backup", first)
        first.client.call("MemberAdd", peerURLs=[second.peer_url])
        joining = initial_cluster([first, second]), "--initial-cluster-state=existing"
        second.start(*joining, QUOTA, preexec_fn=limited)
        while "ready to serve" not in second.process.log():
            assert second.process.child.poll() is None, second.process.log()
            assert time.monotonic() < began + 3_600, "the new member never catches up"
            time.sleep(0.2)
        assert content(second) == expected
        done("brought up a new member", second)


if __name__ == "__main__":
    main()
