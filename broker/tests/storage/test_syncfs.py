"""Tests of when the storage makes many files durable with one syncfs, and of its errors.

`tests/hosts/test_failing_disks.py` cuts the power and fails the writes of a real device.
"""

import ctypes
import errno
import os
import sys
import threading
from collections import Counter
from queue import SimpleQueue
from types import SimpleNamespace

import pytest
from tinykraft.storage import syncfs
from tinykraft.storage.port import FSYNCS_AT_ONCE, FsyncError, Lane
from tinykraft.storage.real import RealStorage

pytestmark = pytest.mark.skipif(sys.platform != "linux", reason="only Linux has syncfs")


class Machine:
    """Replaces what the kernel tells about itself, and counts the calls that sync. Those named in `failing` fail."""

    def __init__(self, directory, monkeypatch):
        self._directory, self._monkeypatch = directory, monkeypatch
        self.calls, self.failing = Counter(), set()
        monkeypatch.setattr(syncfs, "TIMEOUT_S", 30)
        monkeypatch.setattr(syncfs, "VMSTAT", directory / "vmstat")
        monkeypatch.setattr(syncfs, "MOUNTS", directory / "mountinfo")
        libc = SimpleNamespace(syncfs=lambda _: self._call("syncfs"), sync_file_range=lambda *_: self._call("sync_file_range"))
        monkeypatch.setattr(syncfs, "_libc", libc)
        monkeypatch.setattr(os, "fsync", self._fsync)
        self.describe()

    def describe(self, kernel="6.1.0-18-amd64", file_system="ext4", dirty_mb=1, writeback_mb=0):
        device, pages = self._directory.stat().st_dev, (1 << 20) // os.sysconf("SC_PAGE_SIZE")
        own = f"30 1 {os.major(device)}:{os.minor(device)} / /data rw shared:1 - {file_system} /dev/sdb rw"
        syncfs.MOUNTS.write_text(f"29 1 999:9 / / rw - ext4 /dev/sda rw\n{own}\n")
        counters = f"nr_dirty {dirty_mb * pages}\nnr_writeback {writeback_mb * pages}\nnr_dirty_threshold 900000"
        syncfs.VMSTAT.write_text(f"nr_free_pages 900000\n{counters}\n")
        self._monkeypatch.setattr(os, "uname", lambda: SimpleNamespace(release=kernel))
        syncfs._reports_errors.cache_clear()

    def _call(self, name):
        self.calls[name] += 1
        ctypes.set_errno(errno.EIO)
        return -1 if name in self.failing else 0

    def _fsync(self, descriptor):
        if self._call("fsync"):
            raise OSError(errno.EIO, "Input/output error")

    def flush(self, count=FSYNCS_AT_ONCE, directories=()):
        """Fsync `count` files in one iteration of the event loop, and return their responses."""
        callbacks, responses = SimpleQueue(), []
        storage = RealStorage(callbacks.put)
        for number in range(count):
            file = storage.open(str(self._directory / f"{number}.log"))
            storage.fsync_soon([file], responses.append, directories)
            file.close()
        while len(responses) < count:
            callbacks.get(timeout=30)()
        assert storage.fsyncs(Lane.PARTITIONS).waiting == 0
        storage.close()
        return responses


@pytest.fixture
def machine(tmp_path, monkeypatch):
    descriptors = len(os.listdir("/dev/fd"))
    yield Machine(tmp_path, monkeypatch)
    syncfs._reports_errors.cache_clear()
    assert len(os.listdir("/dev/fd")) <= descriptors


@pytest.mark.parametrize("facts", [{}, {"kernel": "5.17.0"}, {"file_system": "xfs"}, {"dirty_mb": 4, "writeback_mb": 4}], ids=str)
def test_many_files_share_one_syncfs(machine, facts):
    machine.describe(**facts)
    assert machine.flush(200) == [None] * 200
    assert machine.calls == {"syncfs": 1, "sync_file_range": 200, "fsync": 1}


def test_a_few_files_are_fsynced(machine):
    assert set(machine.flush(FSYNCS_AT_ONCE - 1)) == {None}
    assert set(machine.calls) == {"fsync"}


@pytest.mark.parametrize(
    "facts",
    [
        *({"kernel": kernel} for kernel in ("5.15.167.4-microsoft-standard-WSL2", "4.19.0")),
        *({"file_system": name} for name in ("nfs4", "fuse.sshfs", "virtiofs", "overlay", "btrfs")),
        {"dirty_mb": 9},
        {"dirty_mb": 4, "writeback_mb": 5},
    ],
    ids=str,
)
def test_files_are_fsynced_where_syncfs_could_hide_an_error_or_stall(machine, facts):
    machine.describe(**facts)
    assert set(machine.flush()) == {None}
    assert set(machine.calls) == {"fsync"}


def test_files_are_fsynced_without_proc(machine):
    syncfs.VMSTAT.unlink()
    assert set(machine.flush()) == {None}
    assert set(machine.calls) == {"fsync"}


def test_files_on_two_file_systems_are_fsynced(machine):
    assert set(machine.flush(directories=["/proc"])) == {None}
    assert set(machine.calls) == {"fsync"}


def test_an_error_of_another_programs_file_fails_nothing(machine):
    machine.failing.add("syncfs")
    assert set(machine.flush()) == {None}
    assert set(machine.calls) == {"syncfs", "fsync"}


@pytest.mark.parametrize("call", ["sync_file_range", "fsync"])
def test_an_error_of_one_file_fails_all_files(machine, call):
    machine.failing.add(call)
    assert {(type(error), error.errno) for error in machine.flush()} == {(FsyncError, errno.EIO)}


def test_a_syncfs_that_another_program_holds_up_is_abandoned_and_only_a_few_pile_up(machine, monkeypatch):
    released, stalled = threading.Event(), SimpleQueue()

    def stall(descriptor):
        stalled.put(threading.current_thread())
        released.wait(60)
        return 0

    monkeypatch.setattr(syncfs, "TIMEOUT_S", 0.001)
    monkeypatch.setattr(syncfs._libc, "syncfs", stall)
    for _ in range(12):
        assert set(machine.flush()) == {None}
    assert set(machine.calls) == {"fsync"}
    machine.failing.add("fsync")
    assert set(map(type, machine.flush())) == {FsyncError}
    released.set()
    for _ in range(8):
        stalled.get(timeout=30).join()
    assert stalled.empty()
