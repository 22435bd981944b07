"""The broker's storage on a real file system whose power is cut, or whose device refuses writes, with fsync and with syncfs."""

import os
from contextlib import suppress
from pathlib import Path
from queue import SimpleQueue

import pytest
from hosts.disks import Disk
from hosts.namespaces import run
from tinykraft.storage import syncfs
from tinykraft.storage.port import FsyncError
from tinykraft.storage.real import RealStorage

pytestmark = pytest.mark.full
FILES = 40
RECORD = b"x" * 20_000


@pytest.fixture(autouse=True, params=["fsync", "syncfs"])
def way(request, monkeypatch):
    """Choose the way, whatever other programs have left unwritten, and check afterwards that it was taken."""
    uses_syncfs, calls, sync = request.param == "syncfs", [], syncfs.sync
    monkeypatch.setattr(syncfs, "is_safe", lambda descriptors: uses_syncfs)
    monkeypatch.setattr(syncfs, "TIMEOUT_S", 60)
    monkeypatch.setattr(syncfs, "sync", lambda descriptors: (calls.append(descriptors), sync(descriptors)))
    yield
    assert bool(calls) == uses_syncfs


def append_and_flush(directory: Path, before_flush=lambda: None) -> list[OSError | None]:
    """Append a record to each file, and return the responses of their fsyncs."""
    callbacks, responses = SimpleQueue(), []
    storage = RealStorage(callbacks.put)
    files = [storage.open(f"{directory}/{number}.log") for number in range(FILES)]
    for file in files:
        file.append([RECORD])
        storage.fsync_soon([file], responses.append, [str(directory)])
        file.close()
    before_flush()
    while len(responses) < FILES:
        callbacks.get(timeout=60)()
    storage.close()
    return responses


def contents(directory: Path) -> list[bytes]:
    return [(directory / f"{number}.log").read_bytes() for number in range(FILES)]


def test_what_was_acknowledged_survives_a_power_cut(machine):
    disk = machine.disk
    for _ in range(2):
        assert set(append_and_flush(disk.path)) == {None}
    disk.cut_power()
    disk.restore_power()
    assert contents(disk.path) == [2 * RECORD] * FILES


def test_nothing_is_acknowledged_once_the_file_system_has_shut_down(machine):
    responses = append_and_flush(machine.disk.path, before_flush=machine.disk.cut_power)
    assert set(map(type, responses)) == {FsyncError}


def test_what_the_device_refuses_is_neither_acknowledged_nor_read_back(machine, tmp_path):
    """The device is a sparse file in a tmpfs, so it refuses to write unused blocks while that is full."""
    backing = tmp_path / "backing"
    backing.mkdir()
    run("mount", "-t", "tmpfs", "-o", "size=600m", "none", backing)
    disk = Disk(backing / "disk")
    try:
        # Only the blocks for data remain unallocated, so the file system's journal keeps working.
        run("fallocate", "--length", str(disk.path.with_suffix(".ext4").stat().st_size), disk.path.with_suffix(".ext4"))
        run("fstrim", disk.path)
        assert set(append_and_flush(disk.path)) == {None}
        space = os.statvfs(backing)
        run("fallocate", "--length", str(space.f_bavail * space.f_frsize), backing / "filler")
        assert set(map(type, append_and_flush(disk.path))) == {FsyncError}
        (backing / "filler").unlink()
        for path in disk.path.glob("*.log"):
            with suppress(OSError):  # Until it is mounted again, ext4 may refuse to read the blocks that it failed to write.
                assert path.read_bytes() != 2 * RECORD, "a restart would recover a record that is not on the disk"
        disk.restore_power()
        assert all(content.startswith(RECORD) and content != 2 * RECORD for content in contents(disk.path))
    finally:
        disk.remove()
        run("umount", "--lazy", backing)
