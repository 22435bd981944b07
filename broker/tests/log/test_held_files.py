"""Tests of the logs under Windows' rules: an open file cannot be removed, renamed or replaced, nor a directory above it.

The broker must close its own files first, and survive those that another program holds (`hold_files`).
"""

import ntpath
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from tinykraft.clock.slices import Slices
from tinykraft.log import cleaner, log_manager
from tinykraft.log.cleaner import LogCleaner
from tinykraft.log.file_slice import FileSlice, StaleSlice
from tinykraft.log.log_manager import CLEAN_SHUTDOWN, DELETE_AGAIN_MS, LOG_STARTS, LogManager
from tinykraft.log.partition_log import PartitionLog
from tinykraft.storage.port import InUseError, ReadError
from tinykraft.storage.simulated import STILL_OPEN
from tinykraft_wire.protocol.errors import KafkaError

from .directory import ONE, ROOT, TWO, Node, create
from .disk import Config, append, records

KEY = ("t", 0)
FIRST = f"{ROOT}/t-0/{0:020}"


@pytest.fixture
def node() -> Iterator[Node]:
    node = Node()
    yield node
    assert (node.failures, node.storage.event_counts[STILL_OPEN]) == ([], 0)


def three_segments(node: Node, logs: LogManager, **settings: object) -> PartitionLog:
    """Return a durable log with the offsets 0 to 5, two in each segment. Each segment has the keys 0 and 1."""
    log = logs.get_or_create(*KEY, ONE, Config(**settings))
    for number in range(3):
        if number:
            log.roll(node.clock.wall_ms())
        append(log, 2)
    logs.flush_soon()
    node.settle()
    return log


def offsets(log: PartitionLog) -> list[int]:
    return [record.offset for record in records(log)]


def compact(node: Node, logs: LogManager) -> LogCleaner:
    compactor = LogCleaner(logs, Slices(node.clock), set(), lambda key: False)
    compactor.clean(lambda key: 6)
    return compactor


def run_until(node: Node, condition: Callable[[], object]) -> None:
    while not condition():
        assert node.clock.next_ms() is not None
        node.clock.step()


# The broker's own files.


@pytest.mark.parametrize("how", ["retention", "compaction"])
def test_a_partition_is_deleted_while_a_slow_client_reads_a_deleted_segment(node: Node, how: str) -> None:
    logs = node.start()
    log = three_segments(node, logs, cleanup_policy="compact,delete")
    sending = log.slice(0, 1000, 6)
    assert isinstance(sending, FileSlice)
    before = sending.read()
    log.advance_start(2) if how == "retention" else compact(node, logs)
    node.settle()
    assert (sending.read(), sending.file().path.endswith(".deleted")) == (before, True)
    logs.delete(*KEY, delay_ms=0)
    node.settle()
    assert node.partitions() == []
    with pytest.raises(StaleSlice):
        sending.read()


def test_a_delayed_deletion_does_not_touch_a_later_partition_of_the_same_name(node: Node) -> None:
    logs = node.start()
    three_segments(node, logs, file_delete_delay_ms=5000).advance_start(2)
    logs.delete(*KEY, delay_ms=0)
    log = three_segments(node, logs)
    sending = log.slice(0, 1000, 6)
    assert isinstance(sending, FileSlice)
    log.advance_start(2)
    before = sending.read()
    node.settle(10_000)
    assert sending.read() == before


def test_a_partition_is_deleted_during_its_compaction(node: Node) -> None:
    logs = node.start()
    log = three_segments(node, logs, cleanup_policy="compact")
    compact(node, logs)
    run_until(node, lambda: log.cleaned)
    logs.delete(*KEY, delay_ms=0)
    node.settle()
    assert node.partitions() == []


@pytest.mark.parametrize("preloads", [False, True])
def test_a_partition_that_failed_to_open_can_be_deleted(node: Node, preloads: bool) -> None:
    three_segments(node, node.start())
    node.crash()
    node.storage.fail_reads(f"{ROOT}/t-0/{4:020}.log")
    logs = node.start()
    if preloads:
        list(logs.preload([(KEY, ONE, Config())], cluster_has_transactions=False))
    else:
        with pytest.raises(ReadError):
            create(logs)
    logs.delete_reassigned({KEY: ONE}, 0)
    node.settle()
    assert node.partitions() == []


# Files that another program holds.


@pytest.mark.parametrize("suffix", [".log", ".index", ".timeindex", ".txnindex"])
def test_retention_keeps_a_held_segment_readable_and_deletes_it_later(node: Node, suffix: str) -> None:
    log = three_segments(node, node.start(), retention_bytes=0, file_delete_delay_ms=0)
    node.storage.open(f"{FIRST}.txnindex").close()
    node.storage.hold_files([FIRST + suffix])
    assert log.apply_retention(0, 2) == 0
    node.settle()
    assert offsets(log) == [0, 1, 2, 3, 4, 5]
    node.storage.hold_files(())
    assert log.apply_retention(0, 2) == 1
    node.settle()
    assert (offsets(log), [path for path in node.storage.files() if path.startswith(FIRST)]) == ([2, 3, 4, 5], [])


def test_a_held_producer_snapshot_does_not_delay_retention(node: Node) -> None:
    log = three_segments(node, node.start(), retention_bytes=0, file_delete_delay_ms=0)
    node.storage.hold_files([f"{ROOT}/t-0/{2:020}.snapshot"])
    assert (log.apply_retention(0, 4), offsets(log)) == (2, [4, 5])


def test_a_refused_truncation_has_the_log_reopened(node: Node) -> None:
    logs = node.start()
    logs.on_torn = lambda key: logs.close_torn(key, 0)
    log = three_segments(node, logs)
    node.storage.hold_files([f"{ROOT}/t-0/{4:020}.index"])
    with pytest.raises(KafkaError):
        log.truncate_to(2)
    with pytest.raises(InUseError):  # The index must be gone before another segment gets its name.
        create(logs)
    node.storage.hold_files(())
    log = create(logs)
    log.truncate_to(2)
    assert offsets(log) == [0, 1]


@pytest.mark.parametrize("held", [f"{0:020}.log", f"{2:020}.index", f"{0:020}.index.cleaned"])
def test_a_refused_swap_loses_no_key(node: Node, held: str) -> None:
    logs = node.start()
    logs.on_torn = lambda key: logs.close_torn(key, 0)
    log = three_segments(node, logs, cleanup_policy="compact")
    compact(node, logs)
    run_until(node, lambda: log.cleaned)
    node.storage.hold_files([f"{ROOT}/t-0/{held}"])
    node.settle()
    assert KEY not in logs.logs
    node.storage.hold_files(())
    assert offsets(logs.get_or_create(*KEY, ONE, log.config))[-4:] == [2, 3, 4, 5]


def test_compaction_does_not_append_to_an_unfinished_segment_that_was_held(node: Node) -> None:
    logs = node.start()
    log = three_segments(node, logs, cleanup_policy="compact")
    compactor = compact(node, logs)
    run_until(node, lambda: log.cleaned and log.cleaned.size)
    node.storage.hold_files([f"{FIRST}.log.cleaned"])
    log.truncate_to(4)  # This ends the round.
    node.settle()
    assert node.storage.size(f"{FIRST}.log.cleaned")
    node.storage.hold_files(())
    node.settle(cleaner.RETRY_MS)
    compactor.clean(lambda key: 4)
    node.settle()
    assert (offsets(log), log.segments[0].size) == ([2, 3], len(node.storage.read(f"{FIRST}.log")))
    assert len(log.read(0, 1000, 4)[0]) == log.segments[0].size < 250  # One batch, written once.


def test_a_refused_deletion_is_retried_before_the_name_is_used_again(node: Node) -> None:
    logs = node.start()
    three_segments(node, logs)
    node.storage.hold_files([f"{FIRST}.log"])
    for _ in range(2):
        logs.delete(*KEY, delay_ms=0)
        node.settle(DELETE_AGAIN_MS)
        with pytest.raises(InUseError):
            create(logs, topic_id=TWO)
    node.storage.hold_files(())
    node.settle(DELETE_AGAIN_MS)
    assert (offsets(create(logs, topic_id=TWO)), node.partitions()) == ([], ["t-0"])


def test_a_deleted_topic_does_not_come_back_if_the_broker_stops_before_the_retry(node: Node) -> None:
    logs = node.start()
    three_segments(node, logs)
    node.storage.hold_files([f"{FIRST}.log"])
    logs.delete(*KEY, delay_ms=0)
    logs.close(clean=True)
    assert CLEAN_SHUTDOWN not in node.names()
    logs = node.start()
    logs.set_strays_aside()
    with pytest.raises(InUseError):
        create(logs, topic_id=TWO)
    node.storage.hold_files(())
    assert offsets(create(logs, topic_id=TWO)) == []


def test_held_remains_of_deletions_do_not_prevent_a_start(node: Node) -> None:
    logs = node.start()
    three_segments(node, logs).advance_start(2)
    create(logs, "u")
    logs.delete("u", 0, delay_ms=60_000)
    node.crash()
    remains = {path for path in node.storage.files() if "delete" in path}
    node.storage.hold_files(remains)
    assert offsets(create(node.start())) == [2, 3, 4, 5]
    node.crash()
    node.storage.hold_files(())
    create(node.start())
    assert remains and not remains & node.storage.files().keys()


def test_a_refused_checkpoint_is_written_by_the_next_flush_of_an_idle_broker(node: Node) -> None:
    logs = node.start()
    three_segments(node, logs).advance_start(1)
    for held in ([f"{ROOT}/{LOG_STARTS}"], []):
        node.storage.hold_files(held)
        logs.flush_soon()
        node.settle()
    node.crash()
    assert create(node.start()).log_start_offset == 1


def test_a_log_directory_may_be_a_path_of_windows(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(log_manager, "os", SimpleNamespace(path=ntpath))
    node.storage.fsync_directory = fsync = Mock(wraps=node.storage.fsync_directory)
    logs = LogManager(node.storage, node.clock, r"C:\data\logs", node.failures.append)
    logs.claim()
    fsync.assert_called_once_with(r"C:\data")
    three_segments(node, logs)
    logs.close(clean=True)
    # The same files open under the name that they would have on Linux.
    logs = LogManager(node.storage, node.clock, "/C:/data/logs", node.failures.append)
    logs.claim()
    logs.open()
    assert (logs.clean, offsets(create(logs))) == (True, [0, 1, 2, 3, 4, 5])
