"""`laconic console` and the HTML report: who may read them, and what they show in Chromium."""

import contextlib
import html
import http.client
import json
import os
import re
import stat
import time
from pathlib import Path
from urllib.parse import urlsplit

import grpc
import pytest

from members import LACONIC, ROOT, TOOLS, Lab, run, until
from rpc import PATIENCE, fails
from steady import steady_load
from users import CHEAP, enable

EVIL = "/<img src=x onerror=alert(1)>\"'<i id=a>{{views}}/"


def start_console(lab: Lab, *words: object, **options: object) -> str:
    """Returns its link."""
    name = f"console{len(list(lab.directory.glob('console*.log')))}"
    process = lab.spawn(name, LACONIC, "console", *words, **options)
    process.wait_for("Ctrl-C ends it")
    return process.log().split()[0]


def ask(link: str, method: str = "GET", **headers: str) -> tuple[int, str]:
    url = urlsplit(link)
    with contextlib.closing(http.client.HTTPConnection(url.netloc, timeout=PATIENCE)) as server:
        named = {name.replace("_", "-"): value for name, value in headers.items()}
        server.request(method, f"{url.path}?{url.query}", headers=named)
        response = server.getresponse()
        return response.status, response.read().decode()


def use_in_chromium(address: str) -> None:
    modules = Path(os.environ.get("PLAYWRIGHT", TOOLS / "browser")) / "node_modules"
    script = ROOT / "tests/browser/console.mjs"
    run("node", script, address, EVIL, env=os.environ | {"NODE_PATH": str(modules)})


@pytest.mark.long
@pytest.mark.extended
def test_a_full_quota_live_in_a_saved_file_and_in_a_report(lab: Lab) -> None:
    leader, *_ = lab.cluster("--quota-backend-bytes=2000000")
    for _ in range(80):
        leader.client.get(b"/calm/a")
        time.sleep(0.1)
    with contextlib.suppress(grpc.RpcError):
        for number in range(100):
            leader.client.put(f"{EVIL}{number}".encode(), bytes(50_000))
    for _ in range(20):
        with fails("RESOURCE_EXHAUSTED", "space exceeded"):
            leader.client.put(f"{EVIL}0".encode())
        time.sleep(0.1)

    endpoints, saved, report = (
        f"--endpoints={leader.url}",
        lab.directory / "saved",
        lab.directory / "r.html",
    )
    run(LACONIC, "doctor", endpoints, "--out", saved, status=None)
    run(LACONIC, "budget", endpoints, "--since=1m", "--format=html", "-o", report)
    use_in_chromium(start_console(lab, endpoints))
    use_in_chromium(start_console(lab, saved))
    use_in_chromium(report.as_uri())


@pytest.mark.extended
def test_a_console_that_follows_a_crash_on_a_busy_machine_agrees_with_the_doctor(lab: Lab) -> None:
    leader, *followers = members = lab.cluster()
    endpoints = "--endpoints=" + ",".join(member.url for member in members)
    link = start_console(lab, endpoints) + "view"
    for core in range(os.cpu_count() or 1):
        lab.spawn(f"busy{core}", "sh", "-c", "while :; do :; done")

    def follow(seconds: int) -> str:
        for _ in range(2 * seconds):
            time.sleep(0.5)
            page = ask(link)[1]
        return page

    began = int(time.time())
    with steady_load(followers, puts=50):
        for _ in range(7):
            leader.client.put(b"/at-the-leader")
        follow(5)
        leader.process.kill()
        outage = follow(4)
        assert "the members that answer got" in outage
        assert re.search(r"charts also have \d+ requests that members reported before", outage)
        leader.start()
        leader.wait_until_ready()
        follow(10)
    ended = int(time.time())
    follow(3)

    page = html.unescape(ask(f"{link}?from={began}&to={ended}")[1])
    since, until = (time.strftime("%FT%TZ", time.gmtime(it)) for it in (began, ended))
    words = "doctor", endpoints, f"--since={since}", f"--until={until}", "--json"
    doctor = json.loads(run(LACONIC, *words, status=None).splitlines()[0])

    (requests,) = re.findall(r"the members got ([\d,]+) requests", page)
    assert int(requests.replace(",", "")) == doctor["verdict"]["requests"] > 500
    troubles = [f"{it['name']} {it['culprit']}" for it in doctor["troubles"]]
    assert re.findall('data-trouble="([^"]*)"', page) == troubles
    assert f"crash {leader.name}" in troubles


def test_only_the_page_with_the_secret_may_read(lab: Lab) -> None:
    member = lab.single(CHEAP)
    member.client.put(b"/private/a")
    enable(member.client)
    endpoints = f"--endpoints={member.url}"
    assert "needs the role root" in run(LACONIC, "console", endpoints, status=4)
    link = start_console(lab, endpoints, "--user=root:ROOT")
    until(lambda: "/private/" in ask(link + "view")[1])
    assert "ROOT" not in ask(link)[1]

    origin, secret, _ = link.rsplit("/", 2)
    assert re.fullmatch(r"http://127\.0\.0\.1:\d+", origin) and len(secret) >= 22
    assert secret not in start_console(lab, endpoints, "--user=root:ROOT")
    refusals = [
        (403, ask(f"{origin}/")),
        (403, ask(f"{origin}/view")),
        (403, ask(f"{origin}/{secret[:-1]}/view")),
        (421, ask(link, Host="other.example")),
        (403, ask(link + "view", Origin="http://other.example")),
        (403, ask(link, Sec_Fetch_Site="same-site", Sec_Fetch_Mode="no-cors")),
        (405, ask(link + "view", "POST")),
        (400, ask(link + "view?from=9&to=3")),
        (400, ask(link + "view?last=-1")),
        (404, ask(link + "other")),
    ]
    for expected, (status, text) in refusals:
        assert (status, text.count("\n")) == (expected, 1), text
        assert "private" not in text and secret not in text
    assert ask(link, Sec_Fetch_Site="cross-site", Sec_Fetch_Mode="navigate")[0] == 200
    for query in "last=4294967295", "until=1", "from=1&to=4294967295", "until=4294967295":
        assert ask(f"{link}view?{query}")[0] == 200, query

    # The page outlives its cluster, and finds it again.
    member.process.kill()
    until(lambda: ask(link + "view")[0] == 502)
    assert ask(link)[0] == 200
    member.start()
    until(lambda: ask(link + "view")[0] == 200)


def test_pinned_timers_are_found(lab: Lab) -> None:
    # Five members need over a hundred messages for their first election, which is no storm.
    leader, *_ = lab.cluster("--heartbeat-interval=100", "--election-timeout=1000", size=5)
    link = start_console(lab, f"--endpoints={leader.url}") + "view"
    until(lambda: "Flags pin the heartbeat interval to 100 ms" in ask(link)[1])


def test_a_removed_member_is_not_missed(lab: Lab) -> None:
    leader, _, leaving = lab.cluster()
    link = start_console(lab, f"--endpoints={leader.url}") + "view"
    assert f"→ {leaving.name}" in ask(link)[1]
    leader.etcdctl("member", "remove", f"{leaving.id():x}")
    leaving.process.wait()
    until(lambda: not re.search(f"→ {leaving.name}|Incomplete", ask(link)[1]))


def test_the_browser_gets_the_link_in_a_private_file(lab: Lab) -> None:
    member = lab.single()
    browser = lab.directory / "xdg-open"
    browser.write_text(f'#!/bin/sh\necho "$@" >{lab.directory}/opened\n')
    browser.chmod(0o755)
    variables = os.environ | {"PATH": str(lab.directory), "TMPDIR": str(lab.directory)}
    link = start_console(lab, f"--endpoints={member.url}", "--open", env=variables)
    file = Path(until(lambda: (lab.directory / "opened").read_text()).strip())
    assert link in file.read_text()
    assert link.split("/")[-2] not in str(file)
    assert stat.S_IMODE(file.stat().st_mode) == 0o600


def test_bad_input_gets_one_line(lab: Lab) -> None:
    (text := lab.directory / "text").write_text("{}")
    for words in (
        [text],
        [lab.directory],
        [lab.directory / "missing"],
        [text, "--endpoints=a:1"],
        [],
    ):
        assert run(LACONIC, "console", *words, status=2).count("\n") == 1
    assert run(LACONIC, "console", "--endpoints=127.0.0.1:1", status=4).count("\n") == 1
