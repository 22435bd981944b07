"""Tests of `replace_soon`, which replaces a file atomically in the background and calls back exactly once.

The storage is an in-memory file system whose fsyncs complete when the simulated clock advances (`run_until`, in milliseconds).
`files(surviving=True)` is what a power cut would leave, and `descriptors` counts the open files.
"""

import errno
from collections.abc import Callable

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.storage.replacing import replace_soon
from tinykraft.storage.simulated import SimulatedStorage

PATH = "/d/f"


def disk() -> tuple[SimulatedClock, SimulatedStorage]:
    clock = SimulatedClock()
    storage = SimulatedStorage(clock)
    storage.make_directory("/d")
    storage.fsync_directory("/")
    storage.write_atomically(PATH, b"old")
    return clock, storage


def refuse_renames(storage: SimulatedStorage, patch: pytest.MonkeyPatch) -> None:
    def refuse(source: str, target: str) -> None:
        raise OSError(errno.ENOSPC, "no room for the name", target)

    patch.setattr(storage, "rename", refuse)


def test_new_file_is_durable_when_the_callback_runs() -> None:
    clock, storage = disk()
    done: list[OSError | None] = []
    replace_soon(storage, PATH, b"new", done.append)
    assert (storage.read(PATH), done) == (b"old", [])
    clock.run_until(100)
    assert (storage.files(surviving=True), done) == ({PATH: b"new"}, [None])
    assert storage.descriptors == 0


FAULTS: dict[str, Callable[[SimulatedStorage, pytest.MonkeyPatch], None]] = {
    "full": lambda storage, patch: setattr(storage, "capacity_bytes", storage.used_bytes),
    "fsync": lambda storage, patch: setattr(storage, "fail_fsync", True),
    "rename": refuse_renames,
    "no descriptor": lambda storage, patch: setattr(storage, "descriptors_max", 0),
}


@pytest.mark.parametrize("fault", FAULTS)
def test_any_failure_is_reported_once_and_leaves_the_old_file(fault: str, monkeypatch: pytest.MonkeyPatch) -> None:
    clock, storage = disk()
    FAULTS[fault](storage, monkeypatch)
    done: list[OSError | None] = []
    replace_soon(storage, PATH, b"new", done.append)
    clock.run_until(100)
    assert [type(error) for error in done] == [OSError]
    storage.descriptors_max = None
    assert (storage.read(PATH), storage.descriptors) == (b"old", 0)


def test_replacement_that_is_no_longer_wanted_is_dropped() -> None:
    clock, storage = disk()
    done: list[OSError | None] = []
    replace_soon(storage, PATH, b"new", done.append, is_wanted=lambda: False)
    clock.run_until(100)
    assert (storage.read(PATH), done) == (b"old", [None])
