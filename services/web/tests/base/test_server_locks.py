"""Tests of the locks that hold across a server's processes. The other process is a fork, as in a server."""

import subprocess
import sys

import pytest

pytestmark = [pytest.mark.ci, pytest.mark.skipif(sys.platform != "linux", reason="elsewhere a server has one process")]
# A new program forks, because pytest's process has threads. `in_child` returns whether the function's result was true.
PRELUDE = """
import os
from board_web.base.server_locks import ServerLock, ServerSlots

def in_child(function):
    if (pid := os.fork()) == 0:
        os._exit(0 if function() else 1)
    return os.waitpid(pid, 0)[1] == 0
"""


def run(program: str) -> None:
    subprocess.run([sys.executable, "-c", PRELUDE + program], check=True, timeout=60)


def test_a_lock_excludes_other_processes_until_it_is_released_or_its_process_ends() -> None:
    run("""
lock = ServerLock("decoder")
with lock:
    assert not lock.acquire(timeout=0)
    assert not in_child(lambda: ServerLock("decoder").acquire(timeout=0.02))
    assert in_child(lambda: ServerLock("another").acquire(timeout=0))
assert in_child(lambda: ServerLock("decoder").acquire(timeout=0))
assert lock.acquire(timeout=0)
""")


def test_a_clients_slots_are_counted_in_all_processes() -> None:
    run("""
def free_in_child(client, count):
    slots = ServerSlots("streams")
    return in_child(lambda: sum(slots.take(client, 3) is not None for _ in range(5)) == count)

slots = ServerSlots("streams")
first, second = slots.take("mina", 3), slots.take("mina", 3)
assert free_in_child("mina", 1) and free_in_child("jun", 3)
slots.release(first)
assert free_in_child("mina", 2)
""")
