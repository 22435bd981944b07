"""Tests of finding out which parts of a real file are in the page cache: with RWF_NOWAIT reads, or else with mincore(2).

`cached_bytes(length, position)` counts the cached bytes from a position on, and `pread_cached` reads only those. The broker uses
them so that its event loop never waits for the disk.
"""

import errno
import mmap
import os
import random
from collections.abc import Iterator
from pathlib import Path

import pytest
from tinykraft.storage import page_cache
from tinykraft.storage.port import FsyncError
from tinykraft.storage.real import RealFile

PAGES = 40
SIZE = PAGES * mmap.PAGESIZE


@pytest.fixture
def file(tmp_path: Path) -> Iterator[RealFile]:
    """A file of which only pages 10 to 19 are cached."""
    if not hasattr(os, "posix_fadvise"):
        pytest.skip("this system cannot evict a file from the page cache")
    made = RealFile(str(tmp_path / "log"))
    made.append([random.randbytes(SIZE)])
    made.fsync()
    os.posix_fadvise(made.fileno(), 0, 0, os.POSIX_FADV_RANDOM)  # no read-ahead
    os.posix_fadvise(made.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    if made.cached_bytes(1, 0):
        pytest.skip("this file system is in memory itself")
    made.pread(10 * mmap.PAGESIZE, 10 * mmap.PAGESIZE)
    yield made
    made.close()


@pytest.mark.parametrize("nowait", [page_cache.NOWAIT, 0], ids=["RWF_NOWAIT", "mincore"])
def test_cached_bytes_counts_up_to_the_first_missing_page(file: RealFile, nowait: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(page_cache, "NOWAIT", nowait)
    # `expected` is the number of cached pages from `page` on. Each probe starts 7 bytes into its page.
    for page, expected in ((9, 0), (10, 10), (15, 5), (19, 1), (20, 0)):
        position, length = page * mmap.PAGESIZE + 7, SIZE
        found = max(0, expected * mmap.PAGESIZE - 7)
        assert file.cached_bytes(length, position) == found
    assert file.pread_cached(100, 12 * mmap.PAGESIZE) == file.pread(100, 12 * mmap.PAGESIZE)
    # A non-blocking read makes the kernel start loading the missing pages, so it may return more than the five cached ones.
    data = file.pread_cached(SIZE, 15 * mmap.PAGESIZE)
    assert len(data) >= 5 * mmap.PAGESIZE
    assert data == file.pread(len(data), 15 * mmap.PAGESIZE)


def test_everything_counts_as_cached_if_the_system_cannot_tell(file: RealFile) -> None:
    assert page_cache.cached_bytes(-1, 1000, 0) == 1000  # -1 is an invalid file descriptor


def test_one_probe_covers_a_limited_number_of_bytes(tmp_path: Path) -> None:
    made = RealFile(str(tmp_path / "large"))
    made.append([bytes(2 * page_cache.PROBE_BYTES_MAX)])
    assert made.cached_bytes(2 * page_cache.PROBE_BYTES_MAX, 5) == page_cache.PROBE_BYTES_MAX
    made.close()


def test_a_file_whose_fsync_failed_is_read_from_the_disk_again(file: RealFile, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its cached pages may hold records that never reached the disk."""

    def refuse(descriptor: int) -> None:
        raise OSError(errno.EIO, "Input/output error")

    assert file.cached_bytes(1, 10 * mmap.PAGESIZE) == 1
    monkeypatch.setattr(os, "fsync", refuse)
    with pytest.raises(FsyncError):
        file.fsync()
    assert file.cached_bytes(1, 10 * mmap.PAGESIZE) == 0
