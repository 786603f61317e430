"""Makes the program write each kind of its files, and keeps those files in target/released.

For a release, that directory becomes tests/released/COMMIT. The tests there then check that later
versions read the files, and give the answers that this version gave.
"""

import gzip
import json
import shutil
import signal
import time
import zlib
from pathlib import Path
from typing import Any

import pytest

from gateway import post, text
from members import LACONIC, ROOT, Lab, Member, initial_cluster, leader_first, run, stop, until
from rpc import Client, Fields, fails, put
from snapshots import restored, save
from users import CHEAP, READ, WRITE, add_user, enable, log_in, prefix

KEPT = ROOT / "target/released"
LEASE = 7
COMPACTED = 17
MAX_TEXT_BYTES = 100
EVERY_KEY = {"key": text(b"\0"), "range_end": text(b"\0")}
QUESTIONS: list[tuple[str, str, Fields]] = [
    *(("root", "kv/range", {**EVERY_KEY, "revision": COMPACTED + it}) for it in (-1, 0, 1)),
    ("root", "kv/range", EVERY_KEY),
    ("root", "lease/leases", {}),
    ("root", "lease/timetolive", {"ID": LEASE, "keys": True}),
    ("root", "auth/status", {}),
    ("root", "auth/user/list", {}),
    ("root", "auth/role/list", {}),
    ("root", "auth/user/get", {"name": "app"}),
    ("root", "auth/role/get", {"role": "app"}),
    ("app", "kv/range", {"key": text(b"large/1")}),
    ("app", "kv/range", EVERY_KEY),
    ("app", "kv/put", {"key": text(b"large/1")}),
    ("root", "kv/put", {"key": text(b"app/b"), "value": text(b"x" * 1000)}),
    ("root", "kv/put", {"key": text(b"full/b")}),
]
"""The user, the path and the request. The puts are refused, so no request changes the store."""


def empty_directory(name: str) -> Path:
    shutil.rmtree(KEPT / name, ignore_errors=True)
    (KEPT / name).mkdir(parents=True)
    return KEPT / name


def pack(source: Path, target: Path) -> None:
    """Copies a file or a directory, and compresses each file."""
    if source.is_dir():
        for child in source.iterdir():
            pack(child, target / child.name)
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    Path(f"{target}.gz").write_bytes(gzip.compress(source.read_bytes(), mtime=0))


def normalised(answer: Any) -> Any:
    """Does the same as `normalise` in tests/released/served_with_users.rs."""
    match answer:
        case dict():
            fields = {key: normalised(value) for key, value in answer.items() if key != "TTL"}
            if "header" in fields:
                fields["header"] = {"revision": fields["header"]["revision"]}
            return fields
        case list():
            return [normalised(item) for item in answer]
        case str() if len(answer) > MAX_TEXT_BYTES:
            return f"{len(answer)} bytes, CRC {zlib.crc32(answer.encode()):08x}"
    return answer


def keep_answers(member: Member, directory: Path) -> None:
    rows = []
    for user, path, request in QUESTIONS:
        headers = {"Authorization": log_in(member.client, user).token}
        status, answer = post(member.address, path, request, headers)
        assert (path, status) != ("kv/put", 200), request
        row = {"user": user, "path": path, "request": request, "status": status}
        rows.append(json.dumps({**row, "answer": normalised(answer)}))
    (directory / "answers.json").write_text("[\n" + ",\n".join(rows) + "\n]\n")


def keep_member(member: Member, case: str, how: int) -> None:
    directory = empty_directory(f"served/{case}")
    keep_answers(member, directory)
    stop(member, how=how)
    pack(member.directory, directory / "data")


def limit(member: Member, *words: str) -> None:
    run(LACONIC, "limit", *words, f"--endpoints={member.url}", "--user=root:ROOT")


def write_before_snapshot(member: Member) -> Client:
    """Returns root's client."""
    root = enable(member.client)
    add_user(root, "app", prefix(b"app/"), prefix(b"large/", READ))
    root.call("UserAdd", name="certified", options={"no_password": True})
    root.call("LeaseGrant", ID=LEASE, TTL=1_000_000)
    root.put(b"app/leased", b"held", lease=LEASE)
    # Only this value outlives its segment of the log, so a clean-up moves it.
    root.put(b"large/3", b"m" * 5_000)
    for turn in range(11):
        root.put(b"large/%d" % (1 + turn % 2), bytes([turn]) * 1_000_000)
    root.put(b"full/a", b"first")
    limit(member, "full/", "--bytes=10")
    # The prefix is full, so this update needs its overdraft.
    until(lambda: root.put(b"full/a", b"grace"))
    assert root.put(b"app/a", b"1") == COMPACTED
    root.call("Compact", revision=COMPACTED, physical=True)
    return root


def write_after_snapshot(member: Member, root: Client) -> None:
    root.call("Txn", success=[put(b"large/txn", b"t" * 200_000), put(b"\xff\0")])
    root.call("DeleteRange", key=b"app/a")
    root.put(b"full/a", b"again")
    root.put(b"large/2", b"e" * 1_000_000, lease=LEASE)
    root.call("RoleGrantPermission", name="app", perm=prefix(b"late/", WRITE))
    limit(member, "app/", "--bytes=1000")


def filled_member(lab: Lab, *flags: str, is_cleaned: bool) -> Member:
    member = lab.single(CHEAP, *flags)
    root = write_before_snapshot(member)
    if is_cleaned:
        root.call("Defragment")
    write_after_snapshot(member, root)
    assert any(member.files.glob("state-*")) == is_cleaned
    return member


@pytest.mark.parametrize("case", ["log", "cleaned"])
def test_directory_of_a_killed_member(lab: Lab, case: str) -> None:
    keep_member(filled_member(lab, is_cleaned=case == "cleaned"), case, signal.SIGKILL)


def test_backup_and_the_directory_that_it_restores(lab: Lab) -> None:
    member = filled_member(lab, is_cleaned=True)
    directory = empty_directory("served/backup")
    keep_answers(member, directory)
    backup = save(member, "--user=root:ROOT")
    pack(backup, directory / "backup")
    # In a lab of its own, the restored member is called m1 too.
    other = Lab(lab.directory / "other")
    other.directory.mkdir()
    with other.cleanup:
        keep_member(restored(other, "laconic", backup), "restored", signal.SIGTERM)


def test_directory_of_a_member_that_joined(lab: Lab) -> None:
    founder = filled_member(lab, "--snapshot-count=5", is_cleaned=True)
    joiner = Member(lab)
    root = log_in(founder.client, "root")
    founder_id = root.call("MemberAdd", peerURLs=[joiner.peer_url]).header.member_id
    joiner.start(initial_cluster([founder, joiner]), "--initial-cluster-state=existing")
    joiner.process.wait_for("received a snapshot")
    until(lambda: log_in(joiner.client, "root").call("MemberRemove", ID=founder_id))
    founder.process.wait()
    keep_member(joiner, "joined", signal.SIGTERM)


def write_slowly(member: Member) -> None:
    for _ in range(100):
        until(lambda: member.client.put(b"/app/a", b"same"))
        time.sleep(0.05)


def fill_quota(member: Member) -> None:
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        for _ in range(10_000):
            member.client.put(b"/big/a", bytes(20_000))
    for _ in range(50):
        with fails("RESOURCE_EXHAUSTED", "space exceeded"):
            member.client.put(b"/big/a", bytes(20_000))
        time.sleep(0.04)


def keep_diagnosis(file: Path, *sources: Path) -> None:
    file.write_text(run(LACONIC, "doctor", "--json", *sources, status=1))


@pytest.mark.usefixtures("undisturbed")
def test_histories_and_evidence_of_a_crash_and_a_full_quota(lab: Lab) -> None:
    leader, *others = members = lab.cluster("--quota-backend-bytes=2000000")
    write_slowly(others[0])
    stop(leader)
    write_slowly(others[0])
    leader.start()
    leader.wait_until_ready()
    write_slowly(others[0])
    fill_quota(others[0])

    directory = empty_directory("doctor")
    run(LACONIC, "doctor", f"--endpoints={leader.url}", f"--out={directory}/evidence.gz", status=1)
    keep_diagnosis(directory / "evidence.json", directory / "evidence.gz")
    stop(*leader_first(members), how=signal.SIGTERM)
    for member in members:
        pack(member.files / "history", directory / member.name / "laconic/history")
    keep_diagnosis(directory / "history.json", *sorted(member.directory for member in members))


@pytest.mark.usefixtures("undisturbed")
def test_evidence_of_a_full_etcd(lab: Lab) -> None:
    member = lab.single("--quota-backend-bytes=8000000", store="etcd")
    fill_quota(member)
    directory = empty_directory("doctor-for-etcd")
    flags = "--take-snapshot", "--for=2s", f"--out={directory}/evidence.gz"
    run(LACONIC, "doctor", f"--endpoints={member.url}", *flags, status=1)
    keep_diagnosis(directory / "evidence.json", directory / "evidence.gz")


def test_chrome_traces(lab: Lab) -> None:
    members = lab.cluster("--chrome-trace=traces")
    for _ in range(5):
        members[1].client.put(b"/app/a")
    stop(*reversed(members), how=signal.SIGTERM)
    pack(lab.directory / "traces", empty_directory("traces"))
