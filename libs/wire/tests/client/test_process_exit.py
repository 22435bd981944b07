"""The real crash is a race, so these tests stand in for OpenSSL with an exit handler that always aborts."""

import platform
import signal
import subprocess
import sys

import pytest

pytestmark = pytest.mark.skipif(sys.platform != "linux" or platform.libc_ver()[0] != "glibc", reason="only glibc has on_exit")

PROGRAM = """
import atexit, ctypes, resource, sys, threading, time
from tinykraft_wire.client.process_exit import guard_against_crash_at_exit
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
atexit.register(print, "atexit")
guard_against_crash_at_exit()
libc = ctypes.CDLL(None)
libc.on_exit(libc.abort, None)
threading.Thread(target=lambda: (time.sleep(0.05), print("thread"))).start()
"""


def run(last_lines):
    return subprocess.run([sys.executable, "-c", PROGRAM + last_lines], capture_output=True, text=True, timeout=60, check=False)


@pytest.mark.parametrize(("ending", "status"), [("", 0), ("sys.exit(3)", 3), ("raise KeyError", 1)])
def test_a_process_with_librdkafka_keeps_its_exit_status_and_its_output(ending, status):
    result = run(f"import confluent_kafka\n{ending}")
    assert (result.returncode, result.stdout) == (status, "thread\natexit\n")


def test_a_process_without_librdkafka_runs_the_exit_handlers():
    assert run("").returncode == -signal.SIGABRT
