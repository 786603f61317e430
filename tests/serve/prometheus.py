"""A real Prometheus with the rules in `dashboards`, and the dashboards' queries."""

import json
import re
import shutil
import urllib.parse
from collections.abc import Sequence
from typing import Any

from members import PORTS, ROOT, Lab, Member, page, until

DASHBOARDS = ROOT / "dashboards"
DOCTOR_ALERTS = {"ClientsHurt", "Unreachable", "Trouble", "StaleVerdict"}
DOCTOR_PANELS = {"Verdict", "Troubles", "Age of the verdict"}
"""`test_on_call` checks these alerts and panels."""


def panel_queries() -> dict[tuple[str, str], list[dict[str, str]]]:
    """The queries of each panel, by dashboard and title."""
    return {
        (file.stem, panel["title"]): panel["targets"]
        for file in DASHBOARDS.glob("grafana/*.json")
        for panel in json.loads(file.read_text())["panels"]
        if panel["type"] != "row"
    }


class Prometheus:
    def __init__(
        self,
        lab: Lab,
        members: Sequence[Member],
        window: int = 60,
        jobs: Sequence[object] = (),
        job: str = "laconic",
        interval: int = 1,
    ) -> None:
        """`window` replaces the minute over which the rules take rates. `jobs` are scraped too."""
        targets = {"targets": [member.metrics for member in members], "labels": {"cluster": "c"}}
        rules = "laconic.rules.yml", "laconic.alerts-fast.yml"
        for name in rules:
            text = (DASHBOARDS / name).read_text()
            (lab.directory / name).write_text(text.replace("[1m]", f"[{window}s]"))
        config = {
            "global": {"scrape_interval": f"{interval}s", "evaluation_interval": "1s"},
            "rule_files": rules,
            "scrape_configs": [{"job_name": job, "static_configs": [targets]}, *jobs],
        }
        (lab.directory / "prometheus.yml").write_text(json.dumps(config))
        self.start(lab, "prometheus.yml")
        until(lambda: self.values("sum(up)") == [len(members) + len(jobs)])

    def start(self, lab: Lab, config: str) -> None:
        self.address = f"127.0.0.1:{next(PORTS)}"
        flags = f"--config.file={config}", "--storage.tsdb.path=series"
        flags_of_web = f"--web.listen-address={self.address}", "--enable-feature=exemplar-storage"
        lab.spawn("prometheus", "prometheus", *flags, *flags_of_web)
        until(lambda: page(self.address, "/-/ready")[0] == 200)

    def get(self, path: str, **fields: object) -> Any:
        status, text = page(self.address, f"/api/v1/{path}?{urllib.parse.urlencode(fields)}")
        assert status == 200, f"{fields}: {text}"
        return json.loads(text)["data"]

    def series(self, query: str, **fields: object) -> list[tuple[dict[str, str], float]]:
        found = self.get("query", query=query, **fields)["result"]
        return [(row["metric"], float(row["value"][1])) for row in found]

    def values(self, query: str) -> list[float]:
        return [value for _, value in self.series(query)]

    def firing(self, member: Member | None = None) -> dict[str, Any]:
        """The alerts that fire, or only those about `member`."""
        alerts = self.get("alerts")["alerts"]
        if member:
            alerts = [it for it in alerts if it["labels"].get("instance") == member.metrics]
        return {it["labels"]["alertname"]: it for it in alerts if it["state"] == "firing"}

    def measured(self, alert: str, at: float) -> list[tuple[dict[str, str], float]]:
        """The left side of an alert's comparison at the time `at`, whether it fires or not."""
        rules = [rule for group in self.get("rules")["groups"] for rule in group["rules"]]
        query = next(rule["query"] for rule in rules if rule["name"] == alert)
        return self.series(re.split(r" [<>]=? (?!.* [<>]=? )", query)[0], time=at)

    def panel(
        self, board: str, title: str, replica: str, at: float, seconds: int
    ) -> dict[str, float]:
        """What Grafana would show at the time `at`, by legend, with rates over `seconds`."""
        shown = {}
        for target in panel_queries()[board, title]:
            query, window = target["expr"], f"{seconds}s"
            variables = {"__rate_interval": window, "__range": window, "job": "laconic"}
            for name, text in (variables | {"cluster": "c", "member": replica}).items():
                query = query.replace(f"${name}", text)
            for labels, value in self.series(query, time=at):
                legend = target["legendFormat"]
                for name, text in labels.items():
                    legend = legend.replace("{{" + name + "}}", text)
                shown[legend] = value
        return shown


class ShippedPrometheus(Prometheus):
    """Has the unchanged `dashboards/prometheus.yml`. The lab's directory is the repository's
    root."""

    def __init__(self, lab: Lab) -> None:
        (directory := lab.directory / "dashboards").mkdir()
        for file in DASHBOARDS.glob("*.yml"):
            shutil.copy(file, directory)
        self.start(lab, "dashboards/prometheus.yml")
