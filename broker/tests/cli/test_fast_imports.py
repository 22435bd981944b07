"""Tests that a broker imports few modules and rarely collects garbage at startup. `./board bench` measures the start."""

import gc
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from interrupting import OWN_CONSOLE, interrupt
from tinykraft.cli.fast_imports import fast_imports

SLOW_MODULES = {"http", "urllib.request", "decimal", "multiprocessing", "cryptography"}
# Each tinykraft module costs about half a millisecond. Measure the start before you raise this.
OWN_MODULES_MAX = 310
# Without `fast_imports` there are about a hundred garbage collections on Python 3.11.
COLLECTIONS_MAX = 40
# Runs a broker. After it has stopped, prints the number of collections and the names of all imported modules.
START = """
import gc, sys
from tinykraft.cli.main import main

main(sys.argv[1:])
print(sum(generation["collections"] for generation in gc.get_stats()), *sys.modules)
"""


@pytest.fixture(autouse=True)
def unfreeze() -> Iterator[None]:
    """Undo the `gc.freeze()` with which `fast_imports` ends."""
    yield
    gc.unfreeze()


def test_collector_is_paused_during_imports_and_their_objects_are_frozen() -> None:
    with fast_imports():
        assert not gc.isenabled()
    assert gc.isenabled()
    assert gc.get_freeze_count() > 0


def test_collector_is_enabled_again_after_a_failed_import() -> None:
    with pytest.raises(ImportError), fast_imports():
        raise ImportError
    assert gc.isenabled()


@pytest.mark.ci
def test_a_plain_start_imports_nothing_slow_and_rarely_collects(tmp_path: Path) -> None:
    settings = [f"log.dirs={tmp_path}", "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0"]
    command = [sys.executable, "-c", START, "start", *(f"--override={setting}" for setting in settings)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True, **OWN_CONSOLE) as broker:
        first_line = broker.stdout.readline()
        interrupt(broker)
        collections, *modules = broker.stdout.read().split()
    assert first_line.startswith("ready ")
    assert SLOW_MODULES.intersection(modules) == set()
    assert sum(name.startswith("tinykraft") for name in modules) <= OWN_MODULES_MAX + 3 * (
        sys.platform == "win32"
    )  # Streams, loop, sockets.
    assert int(collections) <= COLLECTIONS_MAX
