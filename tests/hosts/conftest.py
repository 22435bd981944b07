"""The private network of each test, and the warning filter of the ledger's clients."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from crash.conftest import pytest_sessionfinish  # noqa: F401 - a hook that collects kafka-python's sockets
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
