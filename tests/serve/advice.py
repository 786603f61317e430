"""An operator who asks the doctor, and follows its advice as it is printed."""

import contextlib
import json
import os
import re
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Iterator, Sequence

import grpc

from budget import Report
from members import LACONIC, Member, run, until
from rpc import PATIENCE

Work = Callable[[], object]
CALM_ROUNDS = 12
"""How often the doctor must stay calm. That outlasts the 3 s that its sensors need."""


class Operator:
    """`settings` are etcdctl's variables, which the doctor takes too, as in `user="root:ROOT"`."""

    def __init__(self, *members: Member, **settings: object) -> None:
        self.directory = members[0].lab.directory
        settings["endpoints"] = ",".join(member.url for member in members)
        variables = {f"ETCDCTL_{name.upper()}": str(value) for name, value in settings.items()}
        self.variables = os.environ | variables

    def shell(self, script: str, status: int | None = 0) -> str:
        script = f'laconic() {{ "{LACONIC}" "$@"; }}\n{script}'
        return run("bash", "-ec", script, status=status, env=self.variables, cwd=self.directory)

    def troubles(self) -> list[Report]:
        words = [LACONIC, "doctor", "--json"]
        done = subprocess.run(words, capture_output=True, timeout=PATIENCE, env=self.variables)
        assert done.stdout, done.stderr
        return list(json.loads(done.stdout)["troubles"])

    def complaints(self) -> list[Report]:
        """The troubles that would raise an alert now."""
        serious = [it for it in self.troubles() if it["severity"] != "note"]
        return [it for it in serious if it["is_ongoing"] or it["is_hurting"]]

    @contextlib.contextmanager
    def explained(self) -> Iterator[None]:
        """Adds the doctor's answer to a failure."""
        try:
            yield
        except (AssertionError, grpc.RpcError) as error:
            error.add_note(self.shell("laconic doctor", status=None))
            raise

    def trouble(self, name: str, advises: str = "") -> Report:
        """Waits for this trouble, with these words in its advice."""

        def find() -> list[Report]:
            time.sleep(0.3)
            named = [it for it in self.troubles() if it["name"] == name]
            return [it for it in named if advises.lower() in it["advice"].lower()]

        with self.explained():
            return until(find)[0]

    def advice(self, name: str, advises: str = "") -> str:
        return str(self.trouble(name, advises)["advice"])

    def follow(self, advice: str) -> None:
        """Runs all of etcdctl's commands in the advice, in their order."""
        self.shell("\n".join(quoted(advice, ("etcdctl", "ETCDCTL_ENDPOINTS="))))

    def sees_it_end(self, work: Work, rounds: int = CALM_ROUNDS) -> None:
        """Waits until nothing is wrong. From then on, `work` must succeed and cause no trouble."""

        def is_calm() -> bool:
            work()
            time.sleep(0.4)
            return not self.complaints()

        with self.explained():
            until(is_calm)
            for _ in range(rounds):
                assert is_calm(), "a trouble has come back"

    def add(self, new: Member, *options: str) -> dict[str, str]:
        """Adds a member, and returns the environment for its start."""
        words = "etcdctl member add", new.name, f"--peer-urls={new.peer_url}", *options
        return os.environ | dict(re.findall(r'(ETCD_\w+)="(.*)"', self.shell(" ".join(words))))

    def join(self, new: Member) -> None:
        new.start(env=self.add(new))
        new.wait_until_ready()


def quoted(advice: str, start: str | tuple[str, ...]) -> list[str]:
    """The texts in backticks that start like this. There must be one."""
    texts = [text for text in advice.split("`")[1::2] if text.startswith(start)]
    assert texts, f"no `{start}` in: {advice}"
    return texts


def flags(advice: str) -> list[str]:
    """The flags in the advice that belong to no command, with their values if they have any."""
    parts = advice.split("`")
    text = " ".join(parts[::2] + [part for part in parts[1::2] if part.startswith("--")])
    found = re.findall(r"--[a-z-]+(?:=\w+)?", text)
    assert found, f"no flag in: {advice}"
    return found


def setting(advice: str, value: object) -> str:
    """The advice's only flag. It gets `value` unless the advice has one."""
    (flag,) = flags(advice)
    return flag if "=" in flag else f"{flag}={value}"


def restart(members: Sequence[Member], *more: str) -> None:
    """Restarts one member at a time. The new flags override earlier ones."""
    for member in members:
        member.process.signal(signal.SIGTERM)
        member.process.wait()
        member.start(*more)
        member.wait_until_ready()


def writer(member: Member) -> Work:
    return lambda: member.client.put(b"/work/a", timeout=5)


@contextlib.contextmanager
def running(work: Work, pause: float = 0.1) -> Iterator[None]:
    """A client that repeats `work` during the block, whether it fails or not."""
    done = threading.Event()

    def repeat() -> None:
        while not done.wait(pause):
            with contextlib.suppress(grpc.RpcError):
                work()

    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()
