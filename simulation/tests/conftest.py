"""Makes `simulate.py` and `sums.py` importable, which are beside the package, and defines a fixture for whole simulation runs."""

import gc
import logging
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from simulation.workers import GARBAGE_THRESHOLD

sys.path.append(str(Path(__file__).parents[1]))


def pytest_timeout_set_timer(item: pytest.Item) -> bool | None:
    """Let `--timeout=0` override a test's own mark too. At the lowest priority, a test can wait for the CPU for minutes."""
    return True if item.config.getoption("timeout") == 0 else None


@pytest.fixture
def as_in_a_worker(caplog: pytest.LogCaptureFixture) -> Iterator[None]:
    """Speed up whole runs as the worker processes do: silence the broker's log, and collect garbage less often."""
    caplog.set_level(logging.CRITICAL, "tinykraft")
    before = gc.get_threshold()
    gc.set_threshold(GARBAGE_THRESHOLD)
    yield
    gc.set_threshold(*before)
