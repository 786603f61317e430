"""`laconic demo`."""

import os
import re
import signal
import urllib.request

import pytest

from members import LACONIC, PORTS, Lab, run, until


@pytest.mark.extended
@pytest.mark.long
@pytest.mark.usefixtures("undisturbed")
def test_the_doctor_names_the_misbehaving_client_and_the_killed_leader(lab: Lab) -> None:
    variables = os.environ | {"TMPDIR": str(lab.directory)}
    demo = lab.spawn("demo", LACONIC, "demo", f"--port={next(PORTS)}", env=variables)
    demo.wait_for("is killed")
    demo.wait_for("Ctrl-C ends the demo")
    story, verdict = demo.log().split("$ laconic doctor")
    verdict = " ".join(verdict.split())
    (leader,) = re.findall(r"The leader, (m\d), is killed", story)
    assert "shop-operator" in verdict and "/registry/configmaps/shop/state" in verdict
    assert f"{leader} crashed or was killed" in verdict
    assert "$ laconic limit /registry/configmaps/shop/state" in verdict
    (link,) = re.findall(r"(http://\S+) \(Ctrl-C", story)
    with urllib.request.urlopen(link) as page:
        assert page.status == 200
    demo.signal(signal.SIGINT)
    assert demo.wait() == 0
    until(lambda: not list(lab.directory.glob("laconic-demo-*")))


def test_ports_in_use_end_the_demo_before_it_sends_anything(lab: Lab) -> None:
    member = lab.single()
    assert "--port" in run(LACONIC, "demo", f"--port={member.port}", status=4)
    assert member.client.call("Range", key=b"a").header.revision == 1
