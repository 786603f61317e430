"""The guides that need only one machine, with their blocks pasted in order into one shell."""

import pytest

from guides import blocks
from members import LACONIC, ROOT, Lab, run

# A condition of `until` or `while` does not count as a failure.
PROLOGUE = """
PATH="$PWD/bin:$PATH"
trap 'echo "$? $BASH_COMMAND" >>failed' ERR
trap 'jobs -p | xargs -r kill' EXIT
"""


def follow(lab: Lab, guide: str, *, may_fail: tuple[str, ...], shown: list[str]) -> str:
    """Runs the guide, and returns its output.

    A command may fail only if its status and text begin with one of `may_fail`. The guide and the
    output must both have each phrase of `shown`, wherever their lines are broken.
    """
    (lab.directory / "bin").mkdir()
    (lab.directory / "bin/laconic").symlink_to(LACONIC)
    (failed := lab.directory / "failed").touch()
    output = run("bash", "-c", PROLOGUE + blocks(guide), cwd=lab.directory, status=None)
    unexpected = [it for it in failed.read_text().splitlines() if not it.startswith(may_fail)]
    assert unexpected == [], output
    for text in output, (ROOT / f"docs/guides/{guide}.md").read_text():
        assert [it for it in shown if it not in " ".join(text.split())] == [], text
    return output


@pytest.mark.extended
def test_run_a_cluster(lab: Lab) -> None:
    shown = [
        "The cluster is ready. Ctrl-C stops it.",
        "A member crashed: m1",
        "1 key, 0 leases, 0 users",
        "hello again",
        "started, c, http://localhost:2384, http://localhost:2383, false",
        'ETCD_INITIAL_CLUSTER_STATE="existing"',
    ]
    verdicts = "1 laconic doctor", "3 laconic doctor"
    output = follow(lab, "run-a-cluster", may_fail=verdicts, shown=shown)
    assert output.count("hello\nworld\n") == 2, "before the crash, and from the new member"


def test_secure(lab: Lab) -> None:
    denied = "1 etcdctl --user app:APP-PASSWORD put /other/", "1 etcdctl get /app/hello"
    shown = ["etcdserver: permission denied", "etcdserver: user name is empty"]
    assert "1 key, 0 leases, 2 users" in follow(lab, "secure", may_fail=denied, shown=shown)


@pytest.mark.extended
def test_troubleshoot(lab: Lab) -> None:
    shown = [
        "The quota is full: 127.0.0.1 (quota_full, hurt)",
        "to the key /jobs/state",
        """etcdctl compact $(etcdctl endpoint status -w fields | awk '/"Revision"/ {print $3;""",
        "contain it with `laconic limit /jobs/state ",
        "prefix limit exceeded: /jobs/ may hold 1000000 bytes with its history",
        "/jobs/ 1.3 MB 1 MB",
    ]
    follow(lab, "troubleshoot", may_fail=("1 laconic doctor ",), shown=shown)


@pytest.mark.extended
def test_diagnose_etcd(lab: Lab) -> None:
    shown = [
        "The quota is full: /jobs/state (quota_full, hurt)",
        "`etcdctl compact --physical --command-timeout=10m $(etcdctl endpoint status",
        "`etcdctl defrag --cluster --command-timeout=10m`",
        "key keys current old versions /jobs/state 1 100 kB",
        "default started for the first time.",
    ]
    # etcd ends by sending itself the signal again.
    follow(lab, "diagnose-etcd", may_fail=("1 laconic doctor ", "143 wait $etcd"), shown=shown)


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_keep_a_budget(lab: Lab) -> None:
    shown = [
        "spent allowed syncs per second profile",
        "The budget over time",
        "writes wait up to",
        "and may spend 200",
    ]
    # The report with the start of the load exceeds the limit.
    follow(lab, "keep-a-budget", may_fail=("3 laconic budget --since ",), shown=shown)
