"""The blocks of the README, pasted in order into one shell."""

import json
import re
import shutil

import pytest

from members import LACONIC, ROOT, Lab, run

README = (ROOT / "README.md").read_text()
BLOCKS = re.findall(r"^```(\w*)\n(.*?)^```", README, re.M | re.S)
# `.ci/run` builds and tests in steps of its own, and no Docker engine runs there. So Debian's
# Prometheus reads the containers' configuration, and is asked for the run before it stops.
STAND_INS = """
trap 'echo "$? $BASH_COMMAND" >>failed' ERR
cargo() { [ "$1" != run ] || target/debug/laconic "${@:4}"; }
docker() {
    [ "$1 $2" = "compose -f" ] && [ -f "$3" ] || return 1
    if [ "$4" = up ]; then
        prometheus --config.file=dashboards/prometheus.yml --web.listen-address=127.0.0.1:9090 \\
            --storage.tsdb.path=prometheus 2>prometheus.log &
        prometheus=$!
    else
        curl -sf 127.0.0.1:9090/api/v1/series -d 'match[]=laconic_messages_sent_total' >series.json
        kill $prometheus
    fi
}
"""
VERDICTS = "1 laconic doctor ", "3 laconic budget --endpoints "
"""On a busy machine, these commands work but report slow requests or an exceeded budget."""


@pytest.mark.long
@pytest.mark.usefixtures("undisturbed")
def test_blocks_work_in_order_and_print_what_is_shown(lab: Lab) -> None:
    (lab.directory / "target/debug").mkdir(parents=True)
    (lab.directory / "target/debug/laconic").symlink_to(LACONIC)
    shutil.copytree(ROOT / "dashboards", lab.directory / "dashboards")
    (failed := lab.directory / "failed").touch()
    assert not re.search(r"\n\n    \S", README), "an indented block would not be run"
    commands = "".join(text for language, text in BLOCKS if language == "sh")
    output = run("bash", "-c", STAND_INS + commands, cwd=lab.directory)

    assert [it for it in failed.read_text().splitlines() if not it.startswith(VERDICTS)] == []
    shown = "".join(text for language, text in BLOCKS if not language).splitlines()
    assert [line for line in shown if line.strip() != "..." and line not in output] == []
    assert "Message budget" in (lab.directory / "report.html").read_text()
    for name in "trace.json", "crash.json":
        assert "heartbeat" in json.dumps(json.loads((lab.directory / name).read_text()))
    scraped = json.loads((lab.directory / "series.json").read_text())["data"]
    assert {series["cluster"] for series in scraped} == {"crash-4", "local"}
    observed = lab.directory / "runs/local"
    report = run(LACONIC, "budget", observed, "--format=json", status=None)
    assert json.loads(report)[0]["commits"] > 0
    comparison = run(LACONIC, "budget", "diff", observed, observed)
    assert "The median latency stays at" in " ".join(comparison.split())
    trace = json.dumps(json.loads((lab.directory / "cluster.json").read_text()))
    assert all(text in trace for text in ("m1", "m2", "m3", "append (replicate)"))
