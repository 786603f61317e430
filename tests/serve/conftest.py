"""Fixtures. Each worker has its own network, so ports never collide."""

import os
from collections.abc import Generator, Iterator
from pathlib import Path

import pytest

from members import Lab, Store, isolate, run
from rpc import Client


@pytest.fixture(scope="session", autouse=True)
def _isolated() -> None:
    isolate()


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[Lab]:
    lab = Lab(tmp_path)
    with lab.cleanup:
        yield lab
    for log in tmp_path.rglob("*.log"):
        text = log.read_text(errors="replace")
        assert "panicked at" not in text, text


@pytest.fixture
def undisturbed(tmp_path: Path) -> Iterator[None]:
    """Keeps other programs from causing real troubles, such as pauses and slow syncs.

    The members get a disk in memory, and inherit the highest priority from this thread.
    """
    run("mount", "-t", "tmpfs", "disk", tmp_path)
    priority = os.getpriority(os.PRIO_PROCESS, 0)
    os.setpriority(os.PRIO_PROCESS, 0, -20)
    yield
    os.setpriority(os.PRIO_PROCESS, 0, priority)
    run("umount", "--lazy", tmp_path)


@pytest.fixture(params=["laconic", "etcd"])
def store(request: pytest.FixtureRequest) -> Store:
    """Runs the test on Laconic and on etcd 3.7."""
    name: Store = request.param
    return name


@pytest.fixture
def client(lab: Lab, store: Store) -> Client:
    return lab.single(store=store).client


def pytest_itemcollected(item: pytest.Function) -> None:
    """Adds the marks that follow from what a test uses."""
    if "undisturbed" in item.fixturenames:
        item.add_marker("undisturbed")
    if "etcd-3.6" in item.name:
        item.add_marker("extended")


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Starts the long tests first. A worker takes two tests at the start."""
    long = [item for item in items if item.get_closest_marker("long")]
    items[:] = [item for item in items if item not in long]
    for place, item in enumerate(long):
        items.insert(2 * place, item)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Function,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Adds the end of each log to a failure. In CI, a skipped test fails with its reason."""
    report = yield
    if report.skipped and os.environ.get("CI"):
        report.outcome = "failed"
    if report.failed and isinstance(lab := (item.funcargs or {}).get("lab"), Lab):
        for log in sorted(lab.directory.rglob("*.log")):
            lines = log.read_text(errors="replace").splitlines()
            report.sections.append((log.name, "\n".join(lines[-12:])))
    return report
