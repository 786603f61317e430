"""The cron job of docs/guides/troubleshoot.md, with its alerts and panels in a real Prometheus."""

import re
import sys
import time

import pytest

from advice import Operator, running, writer
from members import LACONIC, PORTS, ROOT, Lab, Member, run, until
from prometheus import DOCTOR_ALERTS, DOCTOR_PANELS, Prometheus
from rpc import fails

PAGE = (ROOT / "docs/guides/troubleshoot.md").read_text()
REFERENCE = (ROOT / "docs/reference/doctor.md").read_text()


def run_cron_job(member: Member, expected: str = "") -> None:
    (command,) = re.findall(r"^\* \* \* \* \* root (.*)", PAGE, re.M)
    variables = {
        "PATH": f"{member.lab.directory}:/usr/bin:/bin",
        "ETCDCTL_ENDPOINTS": member.url,
        "FILE": f"{member.lab.directory}/metrics",
        "LACONIC_EXPECT": expected,
    }
    run("sh", "-c", command, env=variables)


def scrape_job(lab: Lab) -> object:
    """Serves the file as node_exporter does. Returns its job, with the page's relabelling."""
    port = next(PORTS)
    lab.spawn("exporter", sys.executable, "-m", "http.server", "--bind=127.0.0.1", port)
    lines = re.findall(r"^  - {(.*)}", PAGE.replace("replacement: main", "replacement: c"), re.M)
    rules = [dict(pair.split(": ") for pair in line.split(", ")) for line in lines]
    for rule in rules:
        rule["source_labels"] = [rule["source_labels"].strip("[]")]
    target = {"targets": [f"127.0.0.1:{port}"], "labels": {"instance": "host"}}
    return {"job_name": "node", "static_configs": [target], "metric_relabel_configs": rules}


def test_the_cron_job_renews_its_file_also_if_no_member_answers(lab: Lab) -> None:
    (lab.directory / "laconic").symlink_to(LACONIC)
    run_cron_job(Member(lab))
    assert "laconic_doctor_up 0" in (lab.directory / "metrics").read_text()


@pytest.mark.extended
@pytest.mark.usefixtures("undisturbed")
def test_the_cron_job_raises_each_alert_and_fills_each_panel(lab: Lab) -> None:
    member, file = lab.single("--quota-backend-bytes=100000"), lab.directory / "metrics"
    (lab.directory / "laconic").symlink_to(LACONIC)
    run_cron_job(member)
    prometheus = Prometheus(lab, [member], jobs=[scrape_job(lab)])
    fired: set[str] = set()
    checked = set()

    def shown(title: str) -> dict[str, float]:
        checked.add(title)
        return prometheus.panel("store", title, ".*", time.time(), 30)

    def wait_for(*alerts: str) -> None:
        def firing() -> set[str]:
            return {name.removeprefix("Laconic") for name in prometheus.firing()}

        until(lambda: firing() & DOCTOR_ALERTS == set(alerts))
        fired.update(alerts)

    assert (shown("Verdict"), shown("Troubles")) == ({"clients hurt": 0, "no answer": 0}, {})
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        for _ in range(20):
            member.client.put(b"/events/a", bytes(10_000))
    with running(writer(member)):
        Operator(member).trouble("quota_full")
        run_cron_job(member)
        assert run("promtool", "check", "metrics", input=file.read_text()) == ""
        written = re.findall(r"# TYPE (\w+)", file.read_text())
        assert set(written) == set(re.findall(r"`(laconic_doctor_\w+)`", REFERENCE))
        wait_for("ClientsHurt", "Trouble")
        summary = prometheus.firing()["LaconicTrouble"]["annotations"]["summary"]
        assert summary == "Cluster c: the doctor reports quota_full (127.0.0.1)"
        assert shown("Verdict") == {"clients hurt": 1, "no answer": 0}
        assert shown("Troubles") == {"quota_full 127.0.0.1": 1}
        run_cron_job(member, expected="quota_full")
        wait_for()

    member.process.kill()
    run_cron_job(member)
    wait_for("Unreachable")
    assert shown("Verdict") == {"no answer": 1}

    (ran_at,) = re.findall(r"^laconic_doctor_timestamp_seconds (\d+)", file.read_text(), re.M)
    file.write_text(file.read_text().replace(ran_at, str(int(ran_at) - 3_600)))
    wait_for("Unreachable", "StaleVerdict")
    assert shown("Age of the verdict")["host"] >= 3_600
    assert (fired, checked) == (DOCTOR_ALERTS, DOCTOR_PANELS)
