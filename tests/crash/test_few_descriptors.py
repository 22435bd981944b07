"""Checks that brokers work, through flushes and restarts, with more partitions than the usual limit of open files.

`ulimit -n` sets both the soft and the hard limit, so a broker cannot raise it.

The checks are in the program crash/few_descriptors.py, which starts the brokers, produces, consumes, and exits with 0 on success.
"""

import subprocess
import sys
from pathlib import Path

import pytest
from repeats import soak_after

TESTS = Path(__file__).resolve().parents[1]
LIMIT = 1024
PARTITIONS = 400  # Each partition has a log file and two indexes, so together they exceed the limit.
TIMEOUT_S = 280


@pytest.mark.timeout(300)
@pytest.mark.parametrize("brokers", soak_after(1, [1, 3]))
def test_brokers_work_with_more_partitions_than_file_descriptors(brokers: int) -> None:
    script = f'ulimit -n {LIMIT} && exec "$@"'
    command = ["sh", "-c", script, "sh", sys.executable, "-m", "crash.few_descriptors", str(brokers), str(PARTITIONS)]
    done = subprocess.run(command, cwd=TESTS, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stderr[-3000:]
