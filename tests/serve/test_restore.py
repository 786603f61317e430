"""`deploy/laconic-restore`, and the starts that must not found an empty store."""

import json
import shutil
import signal

import pytest

from guides import NAMES, Machines, blocks
from members import COMMANDS, ROOT, Lab, Member, run, stop, until
from snapshots import SNAPSHOT_TOOLS, save

SCRIPT = ROOT / "deploy/laconic-restore"


@pytest.mark.extended
@pytest.mark.long
def test_a_restore_deletes_nothing_and_can_be_run_again_after_any_step(lab: Lab) -> None:
    machines = Machines(lab)
    machines.ssh("m1", "mount -m -t tmpfs disk /var/lib/laconic")
    machines.shell(blocks("deploy"))
    machines.shell("ETCDCTL_ENDPOINTS=https://m1:2379 etcdctl snapshot save backup.db")
    (lab.directory / "short.db").write_bytes((lab.directory / "backup.db").read_bytes()[:-100])
    variables = machines.with_faulty_ssh()

    def restore(*words: str, killed_after: str = "", status: int = 0) -> str:
        fault = {"FAULT": killed_after, "KILL": "yes"}
        return run(SCRIPT, *words, cwd=lab.directory, env=variables | fault, status=status)

    headers = [machines.client("m1").call("Put", key=b"later", value=b"only-in-old").header]
    assert "also has m3" in restore("backup.db", "m1", "m2", status=1)
    assert "The store has not changed" in restore("short.db", *NAMES, status=1)
    assert machines.client("m1").get(b"later")

    for step in "restore", "stop", "swap", "start":
        restore("backup.db", *NAMES, killed_after=step, status=-signal.SIGKILL)
        assert "The backup is restored" in restore("backup.db", *NAMES)
        for client in map(machines.client, NAMES):
            assert until(lambda: client.get(b"hello")) == b"world"  # noqa: B023
            assert client.get(b"later") is None
        headers.append(client.call("Put", key=b"later", value=b"again").header)
        assert headers[-1].revision > headers[-2].revision + 10**9
    assert len({header.cluster_id for header in headers}) == len(headers)
    machines.ssh("m1", "grep -q only-in-old /var/lib/laconic/restore-*/old/laconic/log-*")
    report = json.loads(machines.shell("./laconic doctor --json || true").splitlines()[0])
    assert not {trouble["name"] for trouble in report["troubles"]} & {"restart", "crash"}

    for name in NAMES:
        machines.crash(name)
    machines.ssh("m1", "cd /var/lib/laconic; touch own.db notes log-20261229; chown root .")
    restore("--only-these", "backup.db", "m1")
    machines.ssh("m1", "cd /var/lib/laconic; ls own.db notes log-20261229")
    assert len(until(lambda: machines.client("m1").call("MemberList").members)) == 1


def test_r84_a_member_without_its_disk_founds_nothing_and_returns_with_it(lab: Lab) -> None:
    member = lab.single(f"--marker-file={lab.directory}/marker")
    member.client.put(b"a", b"kept")
    stop(member)
    disk = member.directory.rename(lab.directory / "disk")
    assert "mount its disk" in run(*member.command, "--check", status=2)
    for _ in range(2):
        assert "mount its disk" in run(*member.command, status=4)
    shutil.rmtree(member.directory)
    disk.rename(member.directory)
    member.restart()
    assert member.client.get(b"a") == b"kept"


def test_a_member_does_not_start_in_a_directory_that_it_cannot_write(lab: Lab) -> None:
    stop(member := lab.single())
    shutil.chown(member.directory, "nobody")
    member.directory.chmod(0o755)
    without_privileges = "setpriv", "--bounding-set=-all", "--inh-caps=-all"
    assert "Permission denied" in run(*without_privileges, *member.command, status=4)


def test_the_advice_for_a_directory_from_etcdutl_works(lab: Lab) -> None:
    member = lab.single()
    member.client.put(b"a", b"kept")
    file = save(member)
    new = Member(lab)
    run(SNAPSHOT_TOOLS["etcd"], "snapshot", "restore", file, f"--data-dir={new.directory}")
    advice = f"move {new.directory}/member away and add `--restore SNAPSHOT`"
    assert advice in run(*new.command, status=2)
    (new.directory / "member").rename(lab.directory / "away")
    new.start(f"--restore={file}")
    new.wait_until_ready()
    assert new.client.get(b"a") == b"kept"


def test_a_listen_name_that_does_not_resolve_yet_lets_the_unit_try_again(lab: Lab) -> None:
    flag = "--listen-client-urls=http://late.invalid:2379"
    assert "late.invalid" in run(*COMMANDS["laconic"], flag, cwd=lab.directory, status=4)


def test_a_check_finds_a_log_that_cannot_be_written(lab: Lab) -> None:
    flags = "--check", "--log-outputs=stderr,absent/member.txt"
    assert "--log-outputs" in run(*COMMANDS["laconic"], *flags, cwd=lab.directory, status=2)
