"""A member's page of metrics as strict scrapers read it, and alerts that must stay silent."""

import urllib.request

from prometheus_client.openmetrics.parser import text_string_to_metric_families

from members import LACONIC, Lab, Member, page, run, until
from prometheus import Prometheus
from rpc import fails


def limit_prefix(member: Member) -> None:
    run(LACONIC, "limit", f"--endpoints={member.url}", "/full/", "--bytes=1kB")


def be_refused(member: Member) -> None:
    with fails("RESOURCE_EXHAUSTED", "/full/ may hold"):
        member.client.put(b"/full/a", bytes(2_000))


def test_open_metrics_pass_the_strict_parser_and_one_name_is_one_metric(lab: Lab) -> None:
    members = lab.cluster("--metrics-names=5")
    limit_prefix(members[0])
    for member in members:
        member.client.put(b"/a/b")
        be_refused(member)
        page(member.metrics, "/health")
        accept = {"Accept": "application/openmetrics-text; version=1.0.0"}
        request = urllib.request.Request(f"http://{member.metrics}/metrics", headers=accept)
        with urllib.request.urlopen(request) as response:
            families = list(text_string_to_metric_families(response.read().decode()))
        samples = [sample for family in families for sample in family.samples]
        names = {sample.name for sample in samples}
        assert {"etcd_server_health_success", "laconic_requests_by_client_total"} <= names
        answers = (it for it in samples if it.name == "laconic_client_requests_total")
        assert all("operation" in sample.labels for sample in answers)


def test_a_lone_member_whose_limit_refuses_requests_fires_no_alert(lab: Lab) -> None:
    member = lab.single()
    limit_prefix(member)
    prometheus = Prometheus(lab, [member])

    def has_watched_long_enough() -> bool:
        member.client.put(b"/a/b")
        be_refused(member)
        # The fast alerts wait for 10 evaluations at most.
        ratio = "laconic:client_requests_failed:ratio_rate1m"
        return bool(prometheus.values(f"count_over_time({ratio}[1m]) > 12"))

    until(has_watched_long_enough)
    refusals = member.metric("laconic_limit_refusals_total")
    assert refusals == member.metric("laconic_client_requests_total", "put", "fail") > 0
    # A busy machine may be slow or full.
    of_machine = {"LaconicSlowDisk", "LaconicClientLatency", "LaconicDiskNearlyFull"}
    assert set(prometheus.firing()) <= of_machine
