"""The fixtures of the system tests, which end every process and show the logs of a test that has failed."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars
from system.clusters import SystemCluster
from system.programs import Programs

LINES_SHOWN = 15
LINE_LENGTH_SHOWN = 400
TEST_TIMEOUT_SECONDS = 900


def pytest_itemcollected(item: pytest.Item) -> None:
    item.add_marker(pytest.mark.timeout(TEST_TIMEOUT_SECONDS))


def _show(path: Path) -> None:
    """pytest prints this only for a test that has failed."""
    lines = [line for line in path.read_text(errors="replace").splitlines() if not line.startswith(('{"timestamp', "\tat "))]
    print(f"--- {path}", *(line[:LINE_LENGTH_SHOWN] for line in lines[-LINES_SHOWN:]), sep="\n")


@pytest.fixture
def start_cluster(kafka_jars: str, tmp_path: Path) -> Iterator[Callable[..., SystemCluster]]:
    """Starts the test's cluster, with the arguments of `Cluster`. None of our nodes may log an error.

    It has three brokers by default.
    """
    clusters: list[SystemCluster] = []
    with ExitStack() as stack:

        def start(brokers: int = 3, settings: Mapping[str, str] = {}, **options: Any) -> SystemCluster:
            clusters.append(SystemCluster(brokers, settings, tmp_path / "cluster", **options))
            return stack.enter_context(clusters[-1])

        yield start
        errors = [line for cluster in clusters for line in cluster.unexpected_errors()]
    for node in (node for cluster in clusters for node in cluster.brokers.values() if node.log_path.exists()):
        _show(node.log_path)
    assert errors == []


@pytest.fixture
def programs(start_cluster: object, tmp_path: Path) -> Iterator[Programs]:
    """Starts Kafka's Java test clients. It depends on `start_cluster`, so that the clients end before the brokers."""
    (tmp_path / "programs").mkdir()
    programs = Programs(tmp_path / "programs")
    yield programs
    programs.kill_all()
    for program in programs.started:
        _show(program.output)
