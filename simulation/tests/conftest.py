"""`simulate.py` and `sums.py` are a command beside the package, not a part of it: the tests import them from there."""

import gc
import logging
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from simulation.workers import GARBAGE_THRESHOLD

sys.path.append(str(Path(__file__).parents[1]))


@pytest.fixture
def as_in_a_worker(caplog: pytest.LogCaptureFixture) -> Iterator[None]:
    """For whole runs: the trace says what happened, not the broker's log; and cycles are searched for less often."""
    caplog.set_level(logging.CRITICAL, "tinykraft")
    before = gc.get_threshold()
    gc.set_threshold(GARBAGE_THRESHOLD)
    yield
    gc.set_threshold(*before)
