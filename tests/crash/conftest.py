"""Shared set-up of the crash tests: Apache Kafka's jars, whose dump-log tool validates data directories, and a warning filter."""

import gc
import sys

import pytest
from peers.fixtures import jars  # noqa: F401 - the fixture kafka_jars


@pytest.fixture
def has_dump_log(request: pytest.FixtureRequest) -> bool:
    """Whether Kafka's dump-log can check the files afterwards. Python for Windows cannot start it under Wine (tests/windows)."""
    return sys.platform != "win32" and bool(request.getfixturevalue("kafka_jars"))


def pytest_configure(config: pytest.Config) -> None:
    # kafka-python leaves sockets whose connection was refused to the garbage collector, here and at the end of the session.
    config.addinivalue_line("filterwarnings", r"ignore:unclosed <socket\.socket .*laddr=\('0\.0\.0\.0':ResourceWarning")
    if sys.platform == "win32":  # There such a socket has a local address, and aiokafka leaves them too.
        config.addinivalue_line("filterwarnings", r"ignore:unclosed <socket\.socket:ResourceWarning")


def pytest_sessionfinish() -> None:
    # pytest's own last collection comes when that filter has ended.
    gc.collect()
