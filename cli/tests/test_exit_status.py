"""Each entry point that uses librdkafka skips the exit handlers of C libraries; `tinykraft_wire.client.process_exit` says why."""

import os
import platform
import subprocess
import sys

import pytest
from board_cli.services import ROOT

# The handler stands in for OpenSSL's, and always aborts.
PRELUDE = """
import confluent_kafka, ctypes, resource, runpy
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
libc = ctypes.CDLL(None)
libc.on_exit(libc.abort, None)
"""


@pytest.mark.skipif(sys.platform != "linux" or platform.libc_ver()[0] != "glibc", reason="only glibc has on_exit")
@pytest.mark.parametrize(
    ("run", "status"),
    [
        ("run_module('board_cli'", 0),
        ("run_module('board_cli.kubernetes'", 0),
        ("run_module('board_cli.compose.partitions'", 1),  # It fails, because no variable names the brokers.
        ("run_path('services/popular/manage.py'", 0),
    ],
)
def test_an_entry_point_ends_with_its_own_status(run, status):
    command = [sys.executable, "-c", f"{PRELUDE}runpy.{run}, run_name='__main__')", "--help"]
    result = subprocess.run(command, cwd=ROOT, env={"PATH": os.environ["PATH"]}, capture_output=True, timeout=120, check=False)
    assert result.returncode == status, result.stderr
