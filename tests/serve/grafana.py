"""What the dashboards display, as `tests/dashboards/view.mjs` draws them."""

import colorsys
import json
import subprocess
from typing import Any

from members import ROOT
from prometheus import Prometheus


def colour_name(code: str) -> str:
    """`#RRGGBB` as a person would call it. Grafana's colour for plain text counts as grey."""
    if not code.startswith("#"):
        return "grey"
    hue, saturation, _ = colorsys.rgb_to_hsv(*bytes.fromhex(code[1:7]))
    degrees = 360 * hue
    if saturation < 0.2:
        return "grey"
    if 20 <= degrees < 60:
        return "amber"
    if 60 <= degrees < 180:
        return "green"
    return "blue" if 180 <= degrees < 330 else "red"


class Page:
    def __init__(self, displayed: dict[str, Any]) -> None:
        self.panels: dict[str, Any] = {it["title"]: it for it in displayed["panels"]}
        self.choices: dict[str, list[str]] = displayed["choices"]
        self.marks: dict[str, list[str]] = displayed["marks"]
        self.links: list[str] = displayed["links"]

    def tiles(self, title: str) -> dict[str, str]:
        """The text and colour of each value of a panel, by its name."""
        values = self.panels[title]["values"]
        return {it.get("name", ""): f"{it['text']}, {colour_name(it['color'])}" for it in values}

    def tile(self, title: str) -> str:
        (only,) = self.tiles(title).values()
        return only

    def empty(self) -> dict[str, str]:
        """The text that each panel without data displays."""
        return {title: it["values"][0]["text"] for title, it in self.panels.items() if it["empty"]}


def path(board: str, at: float, cluster: str = "") -> str:
    """A dashboard with the two minutes up to the time `at`."""
    end = round(at * 1000)
    chosen = f"&var-cluster={cluster}" if cluster else ""
    return f"/d/laconic-{board}?from={end - 120_000}&to={end}{chosen}"


def draw(prometheus: Prometheus, paths: list[str], *flags: str) -> list[Page]:
    """Fails if a query does."""
    # Chromium must not inherit the priority of undisturbed members.
    command = ["nice", "-n", "20", "node", str(ROOT / "tests/dashboards/view.mjs"), "--json"]
    command += [f"--prometheus=http://{prometheus.address}", *flags, *paths]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == 0, done.stderr + done.stdout
    return [Page(json.loads(line)) for line in done.stdout.splitlines()]
