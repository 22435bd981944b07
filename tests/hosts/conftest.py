"""The private network or machine of each test, its seed, and the warning filter of the ledger's clients."""

import os
from collections.abc import Iterator
from pathlib import Path
from random import Random

import pytest
from crash.conftest import pytest_sessionfinish  # noqa: F401 - a hook that collects kafka-python's sockets
from hosts.machine import Machine, private_machine
from hosts.network import SUBNET, Network, private_network


def pytest_configure(config: pytest.Config) -> None:
    # kafka-python leaves sockets that could not connect to the garbage collector.
    unclosed = rf"ignore:unclosed <socket\.socket .*laddr=\('(0\.0\.0\.0|{SUBNET}):ResourceWarning"
    config.addinivalue_line("filterwarnings", unclosed)


@pytest.fixture
def network(tmp_path: Path) -> Iterator[Network]:
    """A private network whose hosts are Linux network namespaces.

    A socket opened in `host(name).entered()` belongs to that host.
    """
    with private_network(tmp_path) as made:
        yield made


@pytest.fixture
def machine(tmp_path: Path) -> Iterator[Machine]:
    """A machine whose power can be cut. All processes that the test starts run on it."""
    with private_machine(tmp_path) as made:
        yield made


@pytest.fixture
def random(request: pytest.FixtureRequest) -> Random:
    """A generator that is seeded with BOARD_SEED and the test's name. A failure shows the command that draws the same again."""
    seed = os.environ.get("BOARD_SEED") or "0"
    print(f"replay: BOARD_SEED={seed} .venv/bin/pytest --tier=soak '{request.node.nodeid}'")
    return Random(f"{seed}/{request.node.name}")
