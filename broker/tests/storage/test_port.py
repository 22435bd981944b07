"""Contract tests of the `Storage` interface. Each runs on the real and on the simulated disk, which must behave alike.

Methods named `*_soon` work in the background, and later call back with an error or None. A `Lane` is a queue of such fsyncs;
`fsyncs(lane)` returns (waiting, done). `pread` takes (length, position).
"""

import errno
import os
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from queue import SimpleQueue

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.storage.port import File, Lane, Storage
from tinykraft.storage.real import RealStorage
from tinykraft.storage.simulated import SimulatedStorage

DONE_TIMEOUT_S = 30


class Implementation:
    """A storage, a directory to work in, and `run_one`, which waits for the next background callback and runs it."""

    def __init__(self, storage: Storage, root: str, run_one: Callable[[], None]) -> None:
        self.storage = storage
        self.root = root
        self.run_one = run_one

    def run_until(self, responses: list, count: int = 1) -> None:
        while len(responses) < count:
            self.run_one()

    def evict(self, file: File) -> None:
        """Evict a file from the page cache. On macOS, a real file stays there."""
        file.fsync()
        if isinstance(self.storage, SimulatedStorage):
            self.storage.drop_caches()
        elif hasattr(os, "posix_fadvise"):
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def path(self, name: str) -> str:
        return f"{self.root}/{name}"


@pytest.fixture(params=["real", "simulated"])
def implementation(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Implementation]:
    if request.param == "real":
        calls: SimpleQueue[Callable[[], None]] = SimpleQueue()
        real = RealStorage(calls.put)

        def run_one() -> None:
            call = calls.get(timeout=DONE_TIMEOUT_S)
            call()

        yield Implementation(real, str(tmp_path), run_one)
        real.close()
    else:
        clock = SimulatedClock()
        simulated = SimulatedStorage(clock)
        simulated.make_directory("/disk")
        yield Implementation(simulated, "/disk", lambda: None if clock.step() else pytest.fail("nothing is due"))


def test_a_file_is_appended_to_and_read_at_positions(implementation: Implementation) -> None:
    file = implementation.storage.open(implementation.path("log"))
    assert file.path == implementation.path("log")
    assert file.size == 0
    assert file.append([b"abc", bytearray(b"de"), memoryview(b"f")]) == 0
    assert file.append([b"gh"]) == 6
    assert file.append([]) == 8
    assert file.size == 8
    assert file.pread(3, 2) == b"cde"
    assert file.pread(100, 6) == b"gh"
    assert file.pread(1, 8) == b""
    assert file.pread(5, 100) == b""
    assert file.pread(0, 0) == b""
    assert type(file.pread(1, 0)) is bytes
    file.close()
    assert implementation.storage.read(implementation.path("log")) == b"abcdefgh"


def test_reopened_file_is_appended_to_at_its_end(implementation: Implementation) -> None:
    file = implementation.storage.open(implementation.path("log"))
    file.append([b"one"])
    file.close()
    again = implementation.storage.open(implementation.path("log"))
    assert again.size == 3
    assert again.append([b"two"]) == 3
    assert implementation.storage.size(implementation.path("log")) == 6
    again.close()
    again.close()


def test_append_accepts_more_buffers_than_one_system_call(implementation: Implementation) -> None:
    file = implementation.storage.open(implementation.path("log"))
    buffers = [b"%05d" % number for number in range(3000)]
    assert file.append(buffers) == 0
    assert file.pread(20_000, 0) == b"".join(buffers)
    file.close()


def test_append_continues_at_the_truncated_size(implementation: Implementation) -> None:
    file = implementation.storage.open(implementation.path("log"))
    file.append([b"0123456789"])
    file.truncate(4)
    assert file.size == 4
    assert file.append([b"x"]) == 4
    assert file.pread(10, 0) == b"0123x"
    file.close()


def test_a_closed_file_is_an_error(implementation: Implementation) -> None:
    file = implementation.storage.open(implementation.path("log"))
    file.append([b"x"])
    file.close()
    for use in (lambda: file.append([b"x"]), lambda: file.pread(1, 0), file.fsync, lambda: file.truncate(0)):
        with pytest.raises((OSError, ValueError)):
            use()


def test_a_small_file_is_replaced_as_a_whole(implementation: Implementation) -> None:
    path = implementation.path("checkpoint")
    for data, durable in ((b"first", True), (b"second", False), (b"", True)):
        implementation.storage.write_atomically(path, data, durable=durable)
        assert implementation.storage.read(path) == data
    assert implementation.storage.list_directory(implementation.root) == ["checkpoint"]


def test_a_closed_file_can_replace_another_and_be_removed_during_its_fsync(implementation: Implementation) -> None:
    storage, results = implementation.storage, []
    storage.write_atomically(implementation.path("log.deleted"), b"old")
    file = storage.open(implementation.path("log"))
    file.append([b"data"])
    storage.fsync_soon([file], results.append)
    file.close()
    storage.rename(implementation.path("log"), implementation.path("log.deleted"))
    assert storage.read(implementation.path("log.deleted")) == b"data"
    storage.remove(implementation.path("log.deleted"))
    implementation.run_until(results)
    assert (results, storage.list_directory(implementation.root)) == ([None], [])


@pytest.mark.skipif(sys.platform == "win32", reason="Windows refuses it")
def test_without_windows_rules_an_open_file_outlives_its_name(implementation: Implementation) -> None:
    implementation.storage.has_windows_rules = False
    file = implementation.storage.open(implementation.path("log"))
    file.append([b"data"])
    implementation.storage.rename(implementation.path("log"), implementation.path("log.deleted"))
    assert file.pread(4, 0) == b"data"
    implementation.storage.remove(implementation.path("log.deleted"))
    assert file.pread(4, 0) == b"data"
    file.close()
    assert implementation.storage.list_directory(implementation.root) == []


def test_directories_are_created_listed_renamed_and_removed(implementation: Implementation) -> None:
    storage = implementation.storage
    storage.make_directory(implementation.path("a/b/c"))
    storage.make_directory(implementation.path("a/b/c"))
    storage.open(implementation.path("a/z")).close()
    storage.open(implementation.path("a/y")).close()
    assert storage.list_directory(implementation.path("a")) == ["b", "y", "z"]
    assert storage.exists(implementation.path("a/b"))
    assert not storage.exists(implementation.path("a/x"))
    storage.rename(implementation.path("a"), implementation.path("d"))
    assert storage.list_directory(implementation.root) == ["d"]
    storage.fsync_directory(implementation.path("d"))
    storage.remove_tree(implementation.path("d"))
    storage.remove_tree(implementation.path("d"))
    assert storage.list_directory(implementation.root) == []


def test_remove_soon_deletes_files_and_trees_in_the_background(implementation: Implementation) -> None:
    storage, responses = implementation.storage, list[OSError | None]()
    storage.make_directory(implementation.path("tree/inner"))
    for name in ("file", "tree/one", "tree/inner/two", "other"):
        storage.open(implementation.path(name)).close()
    storage.remove_soon([implementation.path(name) for name in ("file", "tree", "absent")], responses.append)
    implementation.run_one()
    assert responses == [None]
    assert storage.list_directory(implementation.root) == ["other"]


def test_missing_path_raises_file_not_found(implementation: Implementation) -> None:
    storage, absent = implementation.storage, implementation.path("absent")
    for use in (storage.read, storage.size, storage.modified_ms, storage.list_directory, storage.remove, storage.fsync_directory):
        with pytest.raises(FileNotFoundError):
            use(absent)
    with pytest.raises(FileNotFoundError):
        storage.rename(absent, implementation.path("other"))
    with pytest.raises(FileNotFoundError):
        storage.open(implementation.path("absent/log"))
    with pytest.raises(FileNotFoundError):
        storage.write_atomically(implementation.path("absent/checkpoint"), b"x")


def test_directory_and_file_cannot_take_each_others_place(implementation: Implementation) -> None:
    implementation.storage.make_directory(implementation.path("d"))
    with pytest.raises((IsADirectoryError, PermissionError)):  # The second is what Windows reports.
        implementation.storage.open(implementation.path("d"))
    implementation.storage.open(implementation.path("f")).close()
    with pytest.raises(FileExistsError):
        implementation.storage.make_directory(implementation.path("f"))


def test_rename_replaces_the_target(implementation: Implementation) -> None:
    for name in ("old", "new"):
        file = implementation.storage.open(implementation.path(name))
        file.append([name.encode()])
        file.close()
    implementation.storage.rename(implementation.path("new"), implementation.path("old"))
    assert implementation.storage.list_directory(implementation.root) == ["old"]
    assert implementation.storage.read(implementation.path("old")) == b"new"


def test_lock_is_exclusive_until_released(implementation: Implementation) -> None:
    lock = implementation.storage.lock(implementation.path(".lock"))
    with pytest.raises(BlockingIOError):
        implementation.storage.lock(implementation.path(".lock"))
    lock.release()
    lock.release()
    second = implementation.storage.lock(implementation.path(".lock"))
    second.release()
    assert implementation.storage.exists(implementation.path(".lock"))


def test_background_fsyncs_complete_later_and_once_each(implementation: Implementation) -> None:
    responses: list[tuple[str, OSError | None]] = []
    file = implementation.storage.open(implementation.path("log"))
    file.append([b"x"])
    implementation.storage.fsync_soon([file], lambda error: responses.append(("file", error)))
    implementation.storage.fsync_soon([], lambda error: responses.append(("directory", error)), [implementation.root])
    implementation.storage.fsync_soon([], lambda error: responses.append(("nothing", error)))
    assert responses == []
    implementation.run_until(responses, 3)
    assert sorted(responses) == [("directory", None), ("file", None), ("nothing", None)]
    file.close()


def test_completed_fsyncs_are_counted_per_lane(implementation: Implementation) -> None:
    file = implementation.storage.open(implementation.path("log"))
    file.append([b"a"])
    assert implementation.storage.fsyncs(Lane.PARTITIONS) == (0, 0)
    responses: list[OSError | None] = []
    implementation.storage.fsync_soon([file, file], responses.append, [implementation.root])
    implementation.storage.fsync_soon([], responses.append)
    implementation.run_until(responses, 2)
    assert responses == [None, None]
    assert implementation.storage.fsyncs(Lane.PARTITIONS) == (0, 3)
    assert implementation.storage.fsyncs(Lane.QUORUM) == (0, 0)
    file.close()


def test_a_file_may_be_closed_while_it_is_fsynced(implementation: Implementation) -> None:
    responses: list[OSError | None] = []
    file = implementation.storage.open(implementation.path("log"))
    file.append([b"x"])
    implementation.storage.fsync_soon([file], responses.append)
    file.close()
    implementation.run_until(responses)
    assert responses == [None]


def test_only_files_of_this_storage_are_fsynced(implementation: Implementation) -> None:
    class Foreign:
        path = "foreign"
        size = 0

    with pytest.raises(TypeError, match="not opened by this storage"):
        implementation.storage.fsync_soon([Foreign()], lambda error: None)  # type: ignore[list-item]


def preadv_of_a_slow_disk(descriptor: int, buffers: list[bytearray], position: int, flags: int = 0) -> int:
    """Replace `os.preadv` with one that finds nothing cached.

    A real non-blocking read starts the disk, and a fast virtual disk may deliver before the call returns.
    """
    assert flags & os.RWF_NOWAIT, "this read would wait for the disk"
    raise BlockingIOError


def test_cached_data_is_read_without_waiting(implementation: Implementation, monkeypatch: pytest.MonkeyPatch) -> None:
    """Data is cached after it was written, and after a worker has read it."""
    content = bytes(range(256)) * 1024
    file = implementation.storage.open(implementation.path("log"))
    file.append([content])
    assert file.cached_bytes(len(content), 0) == len(content)
    assert file.cached_bytes(2 * len(content), 1000) == len(content) - 1000
    assert file.cached_bytes(10, len(content)) == file.cached_bytes(0, 0) == 0
    assert file.pread_cached(300, 1000) == content[1000:1300]
    assert file.pread_cached(300, len(content) - 10) == content[-10:]
    implementation.evict(file)
    if file.cached_bytes(1, 0):
        pytest.skip("the file cannot be evicted from the page cache")
    monkeypatch.setattr(os, "preadv", preadv_of_a_slow_disk, raising=False)
    assert file.pread_cached(300, 1000) == b""
    monkeypatch.undo()
    responses: list[OSError | None] = []
    implementation.storage.read_soon(file, 100_000, 50_000, responses.append)
    implementation.run_one()
    assert responses == [None]
    assert file.cached_bytes(100_000, 50_000) == 100_000
    assert file.pread_cached(100_000, 50_000) == content[50_000:150_000]
    file.close()


def test_a_file_may_be_closed_while_it_is_read(implementation: Implementation) -> None:
    responses: list[OSError | None] = []
    file = implementation.storage.open(implementation.path("log"))
    file.append([b"x" * 1000])
    implementation.evict(file)
    implementation.storage.read_soon(file, 1000, 0, responses.append)
    file.close()
    implementation.run_until(responses)
    assert responses == [None]


def test_modification_time_and_free_space_are_reported(implementation: Implementation) -> None:
    implementation.storage.write_atomically(implementation.path("f"), b"x")
    assert implementation.storage.modified_ms(implementation.path("f")) > 1_600_000_000_000
    total, usable = implementation.storage.space(implementation.root)
    assert 0 < usable <= total


def test_closing_twice_is_harmless(implementation: Implementation) -> None:
    implementation.storage.close()
    implementation.storage.close()


def test_errors_carry_an_errno(implementation: Implementation) -> None:
    with pytest.raises(OSError, match="absent") as caught:
        implementation.storage.read(implementation.path("absent"))
    assert caught.value.errno == errno.ENOENT
