"""The usual limit of open files, and more partitions than that: brokers live on through flushes, loads and restarts.

`ulimit -n` sets the soft and the hard limit, so that no broker can help itself by raising it.
"""

import subprocess
import sys
from pathlib import Path

import pytest
from repeats import soak_after

TESTS = Path(__file__).resolve().parents[1]
LIMIT = 1024
PARTITIONS = 400
TIMEOUT_S = 280


@pytest.mark.timeout(300)
@pytest.mark.parametrize("brokers", soak_after(1, [1, 3]))
def test_more_partitions_than_descriptors(brokers: int) -> None:
    script = f'ulimit -n {LIMIT} && exec "$@"'
    command = ["sh", "-c", script, "sh", sys.executable, "-m", "crash.few_descriptors", str(brokers), str(PARTITIONS)]
    done = subprocess.run(command, cwd=TESTS, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stderr[-3000:]
