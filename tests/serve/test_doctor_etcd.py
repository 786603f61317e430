"""`laconic doctor`, `budget` and `console` on an unmodified etcd."""

import contextlib
import gzip
import json
import re
import shutil
import signal
import subprocess
import time
import urllib.request
import zipfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import grpc
import pytest

from advice import Operator, running, writer
from api_server import MAPS, Api, start_api_server
from budget import Report, names, trace_syncs
from certificates import Authority
from members import (
    LACONIC,
    PORTS,
    ROOT,
    Lab,
    Member,
    Store,
    found,
    initial_cluster,
    leader_first,
    run,
    stop,
    until,
)
from network import Network, links
from rpc import ALL, PATIENCE, fails, put
from snapshots import SNAPSHOT_TOOLS, save
from users import CHEAP, enable

pytestmark = pytest.mark.usefixtures("undisturbed")
extended = pytest.mark.extended
each_version = pytest.mark.parametrize(
    "version", ["etcd", "etcd-3.6", pytest.param("etcd-3.4", marks=extended)]
)
EXIT_STATUSES = {"healthy": 0, "hurt": 1, "warning": 3}
BRIEFLY = "--for=2s"
SECRET = "the-value-is-secret"
STATE = b"/registry/configmaps/shop/state"


def doctor(*words: object) -> Report:
    """The doctor's answer. Its exit status must agree with its verdict."""
    command = [LACONIC, "doctor", "--json", *map(str, words)]
    done = subprocess.run(command, capture_output=True, text=True, timeout=PATIENCE)
    assert done.stdout, done.stderr
    answer = dict(json.loads(done.stdout))
    assert done.returncode == EXIT_STATUSES[answer["verdict"]["status"]], answer["verdict"]
    return answer


def endpoints(*members: Member) -> str:
    return "--endpoints=" + ",".join(member.url for member in members)


def accused(answer: Report) -> list[tuple[str, str]]:
    """The name and the culprit of each trouble that is no note."""
    return [(it["name"], it["culprit"]) for it in answer["troubles"] if it["severity"] != "note"]


def kubernetes_object(manager: str, size: int) -> bytes:
    fields = [{"manager": manager, "time": time.strftime("%FT%TZ", time.gmtime())}]
    return json.dumps({"metadata": {"managedFields": fields}, "data": SECRET.ljust(size)}).encode()


def fill_quota(lab: Lab, version: Store = "etcd") -> Member:
    member = lab.single("--quota-backend-bytes=8000000", store=version)
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        for _ in range(10_000):
            member.client.put(STATE, kubernetes_object("shop-operator", 100_000))
    return member


@each_version
def test_the_advice_for_a_full_quota_ends_the_alarm(lab: Lab, version: Store) -> None:
    member = fill_quota(lab, version)
    answer = doctor(endpoints(member), "--take-snapshot", BRIEFLY)
    assert accused(answer) == [("quota_full", "shop-operator")]
    assert SECRET not in json.dumps(answer)
    Operator(member).follow(answer["troubles"][0]["advice"])
    member.client.put(b"a")
    assert not member.client.call("Alarm").alarms
    assert accused(doctor(endpoints(member), BRIEFLY)) == []


def test_the_readme_shows_real_output(lab: Lab) -> None:
    def shape(text: str) -> str:
        return " ".join(re.sub(r"\d[\d.,]*", "0", text).split())

    (block,) = re.findall(r"```console\n(.*?)```", (ROOT / "README.md").read_text(), re.S)
    command, _, shown = block.partition("\n")
    words = command.replace("localhost:2379", fill_quota(lab).address).split()[2:]
    output = shape(run(LACONIC, *words, BRIEFLY, status=1))
    assert [part for part in shown.split("...") if shape(part) not in output] == []


def test_a_snapshot_is_counted_exactly_in_each_form(lab: Lab) -> None:
    member, written = lab.single(store="etcd"), 0
    for number in range(300):
        key, value = b"/private/%d/%d" % (number % 3, number % 60), kubernetes_object("shop", 3_000)
        member.client.put(key, value)
        written += len(key) + len(value)
    deleted = member.client.call(
        "DeleteRange", key=b"/private/0/", range_end=b"/private/00", prev_kv=True
    )
    written += sum(len(it.key) for it in deleted.prev_kvs)
    live = sum(len(it.key) + len(it.value) for it in member.client.call("Range", **ALL).kvs)
    file = save(member)
    contents = doctor(file)["contents"]
    total = contents["total"]
    assert (total["keys"], total["live_bytes"], total["old_bytes"]) == (40, live, written - live)
    assert sum(it["live_bytes"] + it["old_bytes"] for it in contents["prefixes"]) == written
    status = member.client.call("Status")
    assert contents["file_bytes"] == status.dbSize
    # etcd counts the pages that its last commit has freed as still in use.
    assert status.dbSize - status.dbSizeInUse <= contents["free_bytes"] < status.dbSize - written

    (packed := lab.directory / "packed").write_bytes(gzip.compress(file.read_bytes()))
    with zipfile.ZipFile(zipped := lab.directory / "zipped", "w", zipfile.ZIP_DEFLATED) as archive:
        archive.write(file)
    assert "its member is running" in run(LACONIC, "doctor", member.directory, status=2)
    stop(member, how=signal.SIGTERM)
    before = {it: it.stat().st_mtime_ns for it in member.directory.rglob("*")}
    for form in packed, zipped, member.directory:
        assert doctor(form)["contents"]["total"] == total
    assert "WAL beside it was not read" in doctor(member.directory)["verdict"]["words"]
    assert before == {it: it.stat().st_mtime_ns for it in member.directory.rglob("*")}

    hidden = run(
        LACONIC, "doctor", file, "--hide-names", "--full", "--out", saved := lab.directory / "bug"
    )
    for text in hidden, gzip.decompress(saved.read_bytes()).decode():
        assert not any(word in text for word in (SECRET, "private", "shop"))
    assert doctor(saved)["contents"]["total"] == total

    run("mount", "-t", "tmpfs", "-o", "size=512k", "small", small := member.directory)
    lab.cleanup.callback(run, "umount", small)
    assert "too little is free" in run(LACONIC, "doctor", packed, status=4, env={"TMPDIR": small})

    whole = file.read_bytes()
    file.write_bytes(whole.replace(SECRET.encode(), SECRET.upper().encode(), 1))
    flipped = doctor(file)
    assert (
        accused(flipped) == [("damaged_files", "snapshot")]
        and flipped["contents"]["total"] == total
    )
    file.write_bytes(whole[: len(whole) // 2])
    assert "it is cut off" in run(LACONIC, "doctor", file, status=None)


@contextlib.contextmanager
def recording_proxy(member: Member) -> Iterator[tuple[str, list[tuple[str, bytes]]]]:
    """Yields its address, and the method and the request of each call that it has passed on."""
    calls: list[tuple[str, bytes]] = []

    class Recorder:
        def service(self, details: Any) -> Any:
            def forward(request: bytes, _context: object) -> Any:
                calls.append((details.method.rpartition("/")[2], request))
                call: Any = member.client.channel.unary_unary(details.method)
                return call(request)

            return grpc.unary_unary_rpc_method_handler(forward)

    recorder: Any = Recorder()
    server, address = grpc.server(ThreadPoolExecutor(8), [recorder]), f"127.0.0.1:{next(PORTS)}"
    server.add_insecure_port(address)
    server.start()
    try:
        yield address, calls
    finally:
        server.stop(0)


def test_only_cheap_reads_are_made_and_what_is_unknown_is_said(lab: Lab) -> None:
    member = lab.single(store="etcd")
    index = member.client.call("Status").raftIndex
    with recording_proxy(member) as (address, calls):
        measured = doctor(f"--endpoints={address}", f"--metrics-urls={member.metrics}", BRIEFLY)
        blind = doctor(f"--endpoints={address}", BRIEFLY)
    assert {method for method, _ in calls} == {"Check", "MemberList", "Range", "Status"}
    only_counts_one_key = b"\x0a\x06health\x48\x01"
    assert {request for method, request in calls if method == "Range"} == {only_counts_one_key}
    assert member.client.call("Status").raftIndex == index

    assert measured["verdict"]["words"].startswith("The members are healthy, but no client")
    assert "healthy" not in blind["verdict"]["words"] and "--metrics-urls" in blind["unseen"][0]
    assert (blind["verdict"]["requests"], blind["member_states"][0]["cpu"]) == (None, None)


def test_the_logs_give_one_timeline_however_they_were_saved(lab: Lab) -> None:
    leader, *others = members = lab.cluster(store="etcd")
    stop(leader)
    successor = leader_first(others)[0]
    leader.start()
    leader.wait_until_ready()
    stop(*members)
    plain = doctor(*(member.process.path for member in members))
    assert accused(plain) == [("crash", leader.name)]
    moments = [it["words"] for it in plain["timeline"]]
    election = moments.index(f"{successor.name} became the leader after {leader.name}.")
    assert election < moments.index(f"{leader.name} started after a crash or a kill.")

    forms: list[Callable[[str], bytes]] = [
        lambda log: re.sub(
            r"(?m)^\{", "Jan 31 09:41:07 node etcd[7]: {", "-- Boot --\n" + log
        ).encode(),
        lambda log: log.replace("\n", "\r\n").encode("utf-16"),
        lambda log: gzip.compress(log.encode()),
    ]
    for member, form in zip(members, forms, strict=True):
        member.directory.with_suffix(".txt").write_bytes(form(member.process.log()))
    wrapped = doctor(*(member.directory.with_suffix(".txt") for member in members))
    assert wrapped["timeline"] == plain["timeline"]
    assert wrapped["problems"] == []

    with zipfile.ZipFile(zipped := lab.directory / "bundle.zip", "w") as archive:
        for member in members:
            archive.write(member.process.path, f"{member.name}/current.log")
        archive.extractall(unpacked := lab.directory / "bundle")
    assert doctor(zipped)["timeline"] == doctor(unpacked)["timeline"] == plain["timeline"]


@extended
def test_the_text_log_of_etcd_3_4_shows_a_full_quota(lab: Lab) -> None:
    member = fill_quota(lab, "etcd-3.4")
    member.process.wait_for("NOSPACE")
    assert ("quota_full", "") in accused(doctor(member.process.path))


@extended
def test_a_slow_spell_is_found_after_its_end(lab: Lab) -> None:
    member = lab.single(store="etcd")
    trace_syncs(lab, member, "-e", "inject=fdatasync:delay_exit=300ms")
    for _ in range(20):
        member.client.put(b"a")
    # An idle member makes no sync, so only its totals show the slow ones.
    until(lambda: ("slow_disk", member.name) in accused(doctor(endpoints(member), BRIEFLY)))


@extended
def test_the_advice_for_a_quota_full_of_current_values_raises_it_first(lab: Lab) -> None:
    member = lab.single("--quota-backend-bytes=8000000", store="etcd")
    with fails("RESOURCE_EXHAUSTED", "space exceeded"):
        for number in range(10_000):
            member.client.put(b"%d" % number, bytes(100_000))
    advice = doctor(endpoints(member), BRIEFLY)["troubles"][0]["advice"]
    assert advice.index("df -h") < advice.index("bytes=16000000") < advice.index("etcdctl defrag")


@extended
def test_the_logs_name_the_client_of_expensive_ranges(lab: Lab) -> None:
    member = lab.single(store="etcd")
    for batch in range(300):
        keys = [b"/registry/pods/%d-%d" % (batch, number) for number in range(100)]
        member.client.call("Txn", success=[put(key, bytes(1_000)) for key in keys])

    def is_named() -> bool:
        list_all = member.client.method("Range").future
        for call in [list_all({"key": b"/registry/pods/", "range_end": b"/s"}) for _ in range(8)]:
            call.result()
        found = [it for it in doctor(member.process.path)["troubles"] if it["name"] == "huge_range"]
        return any(
            it["culprit"] == "127.0.0.1" and "/registry/pods/" in it["words"] for it in found
        )

    until(is_named)


@extended
@each_version
def test_a_lost_majority_is_reported_although_no_login_works(lab: Lab, version: Store) -> None:
    survivor, *others = lab.cluster(CHEAP, store=version)
    enable(survivor.client)
    stop(*others)
    until(lambda: survivor.metric("etcd_server_has_leader") == 0)
    answer = doctor(endpoints(survivor), "--user=root:ROOT", BRIEFLY)
    assert (answer["verdict"]["status"], accused(answer)[0][0]) == ("hurt", "lost_majority")
    assert "laconic serve" not in json.dumps(answer)


@extended
def test_a_member_that_has_founded_its_own_cluster_is_no_partition(lab: Lab) -> None:
    leader, _, stray = lab.cluster(store="etcd")
    stop(stray)
    shutil.rmtree(stray.directory)
    # The same name and peer URL give it the same ID.
    stray.start(initial_cluster([stray]))
    stray.wait_until_ready()
    with running(writer(leader)):
        answer = doctor(endpoints(leader), "--for=8s")
    assert [name for name, _ in accused(answer)] == ["split_cluster"]

    troubles = doctor(endpoints(stray, leader), "--for=4s")["troubles"]
    (split,) = [it for it in troubles if it["name"] == "split_cluster"]
    assert (
        split["members"] == [stray.name] and f"has {stray.name}, at revision 1." in split["words"]
    )


@extended
def test_the_advice_for_a_second_member_that_never_started_needs_no_majority(lab: Lab) -> None:
    member = lab.single(store="etcd")
    member.etcdctl("member", "add", "new", f"--peer-urls={Member(lab).peer_url}")
    until(lambda: member.metric("etcd_server_has_leader") == 0)
    troubles = doctor(endpoints(member), "--for=4s")["troubles"]
    assert troubles[0]["name"] == "lost_majority" and "--force-new-cluster" in troubles[0]["advice"]
    assert all("member remove" not in trouble["advice"] for trouble in troubles)


def test_typed_endpoints_count_although_the_variable_is_the_same(
    lab: Lab, monkeypatch: pytest.MonkeyPatch
) -> None:
    member = lab.single(store="etcd")
    monkeypatch.setenv("ETCDCTL_ENDPOINTS", member.url)
    log = lab.directory / f"{member.name}.log"
    assert "own" not in doctor(log)["verdict"]["words"]
    assert "the doctor's own" in doctor(log, endpoints(member), BRIEFLY)["verdict"]["words"]


@extended
@each_version
def test_missing_members_and_a_lost_majority(lab: Lab, version: Store) -> None:
    leader, killed, frozen = members = lab.cluster(store=version)
    with running(writer(leader)):
        assert accused(doctor(endpoints(leader))) == []
        frozen.process.signal(signal.SIGSTOP)
        assert accused(doctor(endpoints(leader), "--for=6s")) == [("missing_member", frozen.name)]
        stop(killed)
        assert accused(doctor(endpoints(*members), "--for=6s"))[0][0] == "lost_majority"


@extended
@each_version
def test_a_timeout_at_the_client_is_told_from_its_exit(lab: Lab, version: Store) -> None:
    former, follower, leader = lab.cluster(store=version)
    put_later = follower.client.method("Put").future

    def cancel() -> None:
        # At least one of these delays ends while the put is under way.
        for delay in 0.0002, 0.0005, 0.001, 0.002:
            call = put_later({"key": b"a"})
            time.sleep(delay)
            call.cancel()

    with running(cancel), ThreadPoolExecutor() as pool:
        sample = pool.submit(doctor, endpoints(follower), "--for=6s")
        time.sleep(3)
        former.client.call("MoveLeader", targetID=leader.client.call("Status").header.member_id)
        assert (accused(sample.result()), sample.result()["verdict"]["failed"]) == ([], 0)
    assert follower.metric("etcd_server_proposals_failed_total") > 0

    with ThreadPoolExecutor() as pool:
        sample = pool.submit(doctor, endpoints(follower), "--for=14s")
        time.sleep(3)
        leader.process.signal(signal.SIGSTOP)
        # The follower forwards these puts to the frozen leader, and never hears of them again.
        for call in [put_later({"key": b"a"}, timeout=5) for _ in range(5)]:
            # The error depends on who notices the deadline first: the client, gRPC or etcd.
            assert call.exception().code().name in {"DEADLINE_EXCEEDED", "CANCELLED", "UNAVAILABLE"}
    assert "and 5 failed. Of the doctor's own" in sample.result()["verdict"]["words"]


@extended
def test_the_doctors_own_timeout_is_no_failure_of_a_client(lab: Lab) -> None:
    leader, frozen, _ = lab.cluster(store="etcd")
    with ThreadPoolExecutor() as pool:
        sample = pool.submit(doctor, endpoints(leader), "--for=15s")
        time.sleep(3)
        frozen.process.signal(signal.SIGSTOP)
        time.sleep(8)
        frozen.process.signal(signal.SIGCONT)
    words = sample.result()["verdict"]["words"]
    assert re.search(r"and 0 failed. Of the doctor's own \d+ reads, 1 failed", words), words


@extended
@each_version
def test_a_slow_disk_is_told_from_a_pause(lab: Lab, version: Store) -> None:
    leader, follower, _ = lab.cluster(store=version)

    def pause() -> None:
        leader.process.signal(signal.SIGSTOP)
        time.sleep(0.6)
        leader.process.signal(signal.SIGCONT)

    with running(writer(follower)):
        with running(pause, 0.4):
            assert accused(doctor(endpoints(follower))) == [("paused_process", leader.name)]
        trace_syncs(lab, leader, "-e", "inject=fdatasync:delay_exit=300ms")
        assert accused(doctor(endpoints(follower)))[0] == ("slow_leader_disk", leader.name)


@extended
def test_a_partition_is_told_from_a_distance(lab: Lab) -> None:
    network = Network(lab, "etcd")
    leader, near, odd = found(network.members)
    with running(writer(leader)):
        network.distances[odd] = 0.15
        assert accused(doctor(endpoints(leader))) == [("distant_member", odd.name)]
        network.cut = links(odd, leader, near)
        assert accused(doctor(endpoints(leader)))[0] == ("partition", odd.name)


@extended
def test_a_member_with_other_data_is_found(lab: Lab) -> None:
    origin = lab.single(store="etcd")
    origin.client.put(b"a")
    older = shutil.copy(save(origin), lab.directory / "older.db")
    origin.client.put(b"b")
    members = [Member(lab, "etcd") for _ in range(3)]
    for member, file in zip(members, [older, *2 * [save(origin)]], strict=True):
        flags = [it for it in member.command if it.startswith(("--name", "--data", "--initial"))]
        run(SNAPSHOT_TOOLS["etcd"], "snapshot", "restore", file, initial_cluster(members), *flags)
    with running(writer(found(members)[0])):
        assert accused(doctor(endpoints(*members))) == [("corrupt_cluster", members[0].name)]


@extended
def test_the_certificates_of_k3s_are_found_and_a_user_logs_in(lab: Lab) -> None:
    ours = Authority(lab, "ours")
    member = ours.member(store="etcd")
    member.command += [
        f"--listen-client-urls=https://127.0.0.1:2379,{member.url}",
        "--advertise-client-urls=https://127.0.0.1:2379",
        "--client-cert-auth",
        CHEAP,
    ]
    enable(found([member])[0].client)
    assert "give --endpoints" in run(LACONIC, "doctor", status=2)
    run("mount", "-t", "tmpfs", "lib", "/var/lib")
    lab.cleanup.callback(run, "umount", "/var/lib")
    (directory := Path("/var/lib/rancher/k3s/server/tls/etcd")).mkdir(parents=True)
    for name, file in (
        ("server-ca.crt", ours.ca),
        ("client.crt", ours.cert),
        ("client.key", ours.key),
    ):
        shutil.copy(file, directory / name)
    output = run(LACONIC, "doctor", "--user=root:ROOT", BRIEFLY)
    assert "The members are healthy" in output and f"certificates of k3s in {directory}" in output


@extended
def test_a_snapshot_names_the_controller_that_rewrites_a_config_map(lab: Lab) -> None:
    member, port = lab.single(store="etcd"), next(PORTS)
    start_api_server(lab, [member.url], port)
    until(lambda: Api(port).call("GET", "/readyz"))
    api, manager = Api(port), "?fieldManager=shop-operator"
    until(
        lambda: api.call(
            "POST", MAPS + manager, metadata={"name": "state"}, data={"a": SECRET * 999}
        )
    )
    for turn in range(150):
        assert api.call("PATCH", f"{MAPS}/state{manager}", data={"turn": str(turn)})
        time.sleep(0.05)
    answer = doctor(save(member))
    (hot,) = [it for it in answer["troubles"] if it["name"] == "hot_key"]
    assert (
        hot["culprit"] == "shop-operator" and "/registry/configmaps/default/state" in hot["words"]
    )
    top = answer["contents"]["keys"][0]
    assert (top["who"], top["writes"]) == ("shop-operator", 151) and SECRET not in json.dumps(
        answer
    )


def test_the_budget_and_the_console_show_what_was_sampled(lab: Lab) -> None:
    member = lab.single(store="etcd")
    console = lab.spawn("console", LACONIC, "console", endpoints(member))
    with running(writer(member), 0.02):
        run(
            LACONIC,
            "budget",
            endpoints(member),
            BRIEFLY,
            "--format=json",
            "-o",
            file := lab.directory / "b",
        )
    (costs,) = json.loads(file.read_text())
    (own,), (calls,) = costs["members"], [it for it in costs["calls"] if it["operation"] == "put"]
    assert names(costs["members"]) == [member.name]
    # One client writes, so each put has an entry and a sync. A put can be under way at each end.
    assert calls["count"] > 4
    assert abs(own["entries"] - calls["count"]) <= 2 and abs(own["log_syncs"] - calls["count"]) <= 2

    console.wait_for("Ctrl-C ends it")
    view = console.log().split()[0] + "view"
    page = until(lambda: urllib.request.urlopen(view, timeout=PATIENCE).read().decode())
    assert "Costs of etcd" in page and "laconic watch etcd" in page and member.name in page
