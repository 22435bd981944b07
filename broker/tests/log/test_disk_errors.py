"""Tests of rare disk errors: the logs stay intact, and each error fails only the operation, partition or directory affected.

A log is "torn" if an operation on it was left half done, so that it must be reopened. The disk reserve is a file that is shrunk
on a full disk to make room; its last `ESSENTIAL_BYTES` are kept for metadata.
"""

import errno
from unittest.mock import Mock

import pytest
from tinykraft.log.disk_reserve import ESSENTIAL_BYTES, MIN_BYTES, RESERVE_FILE
from tinykraft.log.log_manager import CLEAN_SHUTDOWN, METADATA_TOPIC, RECOVERY_POINTS
from tinykraft.log.segment import Segment
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .directory import ONE, ROOT, Node, create
from .disk import Config, append, records

BROKEN = OSError(errno.EIO, "Input/output error")
NO_DESCRIPTOR = OSError(errno.EMFILE, "Too many open files")
NO_SPACE = OSError(errno.ENOSPC, "No space left on device")
FIRST_SEGMENT = f"{ROOT}/t-0/{0:020}.log"


@pytest.fixture
def node() -> Node:
    return Node()


@pytest.mark.parametrize("content", [b"", b"{}", b"[]", b'{"brokerEpoch": "x"}'])
def test_damaged_clean_shutdown_marker_gives_no_previous_broker_epoch(node: Node, content: bytes) -> None:
    node.start().close(clean=True, broker_epoch=7)
    node.storage.write_atomically(f"{ROOT}/{CLEAN_SHUTDOWN}", content)
    assert node.start().previous_broker_epoch == -1


def test_a_stop_whose_fsync_fails_is_not_clean(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    logs = node.start()
    append(create(logs))
    node.storage.fail_fsync = True
    logs.close(clean=True)
    assert caplog.messages[-1].startswith(f"failed to close {ROOT} cleanly: [Errno {errno.EIO}]")
    assert CLEAN_SHUTDOWN not in node.names()


def test_a_partition_that_cannot_be_renamed_for_its_deletion_fails_the_directory(node: Node) -> None:
    logs = node.start()
    create(logs)
    node.storage.rename = Mock(side_effect=BROKEN)
    node.storage.remove_soon = Mock()
    logs.delete("t", 0, delay_ms=0)
    node.settle()
    assert [(failure.errno, failure.path) for failure in node.failures] == [(errno.EIO, f"{ROOT}/t-0")]
    node.storage.remove_soon.assert_not_called()


def test_files_that_cannot_be_removed_are_left_to_the_next_start(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    logs = node.start()
    append(create(logs))
    create(logs, "u")
    node.storage.remove_soon = lambda paths, done: done(BROKEN)
    create(logs).truncate_fully(5)  # Delete all records, and restart the log at offset 5.
    logs.delete("u", 0, delay_ms=0)
    node.settle()
    assert caplog.messages == [
        f"{ROOT}/t-0: failed to delete the files of old segments, will retry at the next start: {BROKEN}",
        f"failed to delete {ROOT}/u-0.{ONE.hex}-delete, will retry at the next start: {BROKEN}",
    ]
    logs.close(clean=True)
    create(node.start())
    assert node.partitions() == ["t-0"]
    assert not [name for name in node.storage.list_directory(f"{ROOT}/t-0") if name.endswith(".deleted")]


def test_a_roll_that_fails_leaves_no_new_segment(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    log = create(node.start())
    append(log)
    create_files = Segment.create

    def create_and_fail(segment: Segment) -> None:
        create_files(segment)
        raise NO_DESCRIPTOR

    monkeypatch.setattr(Segment, "create", create_and_fail)
    with pytest.raises(OSError, match="Too many open files"):
        log.roll(0)
    assert not node.storage.exists(f"{ROOT}/t-0/{1:020}.log")
    append(log)
    assert (len(log.segments), len(records(log))) == (1, 2)


@pytest.mark.parametrize(
    ("topic", "error", "is_fatal"), [("t", NO_DESCRIPTOR, False), ("t", BROKEN, True), (METADATA_TOPIC, NO_DESCRIPTOR, True)]
)
def test_a_half_done_truncation_reopens_a_partition_unless_the_node_must_stop(
    node: Node, topic: str, error: OSError, is_fatal: bool
) -> None:
    logs, torn = node.start(), []
    logs.on_torn = torn.append
    log = create(logs, topic)
    append(log)
    node.storage.rename = Mock(side_effect=error)
    with pytest.raises(KafkaError) as refusal:
        log.truncate_fully(5)
    assert (refusal.value.code, refusal.value.message) == (ErrorCode.KAFKA_STORAGE_ERROR, f"{log.directory}: {error.strerror}")
    failures = [(failure.errno, failure.path) for failure in node.failures]
    # A fatal error fails the directory; any other only reports the partition as torn.
    assert (failures, torn) == (([(error.errno, f"{topic}-0")], []) if is_fatal else ([], [("t", 0)]))


def test_the_recovery_point_waits_for_indexes_that_cannot_be_written(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    logs = node.start()
    log = create(logs)
    append(log)
    log.flush_soon(Mock())  # The flush of the roll waits behind this one.
    log.roll(0)
    append(log)
    with monkeypatch.context() as patch:
        patch.setattr(Segment, "flush_indexes", Mock(side_effect=NO_SPACE))
        logs.flush_soon()
        node.settle()
    assert (log.persisted_end_offset, log.recovery_point, node.failures) == (2, 0, [])
    logs.flush_soon()
    node.settle()
    assert log.recovery_point == 2


def test_a_flush_of_a_closed_log_calls_back_once_without_an_fsync(node: Node) -> None:
    log, outcomes = create(node.start()), []
    append(log)
    log.close(clean=False)
    log.flush_soon(outcomes.append)
    node.settle()
    assert (outcomes, log.persisted_end_offset) == ([None], 0)


def test_failed_writes_and_reads_log_what_still_works(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    log = create(node.start())
    append(log)
    node.storage.capacity_bytes = node.storage.used_bytes
    node.storage.fail_reads(FIRST_SEGMENT)
    for operation in (append, records):
        with pytest.raises(KafkaError):
            operation(log)
    written, read = caplog.messages
    assert written == f"{ROOT}: no space left on the simulated disk; writes are rejected until this is resolved, reads continue"
    assert read.startswith(f"failed to read {FIRST_SEGMENT}: ")
    assert read.endswith("; other partitions are not affected")


def test_a_full_disk_is_logged_when_it_begins_and_when_it_ends(node: Node, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("INFO", "tinykraft.log")
    node.start().reserve.start()
    for capacity in (node.storage.used_bytes, None):
        node.storage.capacity_bytes = capacity
        node.settle(2000)
    assert caplog.messages == [
        f"the disk of {ROOT} is full: replicas with space take over its partitions, and the others reject writes. "
        "Delete topics or records, move replicas away, or enlarge the disk",
        f"the disk of {ROOT} has space again",
    ]


def test_a_write_that_fails_for_another_reason_than_space_does_not_make_the_disk_full(node: Node) -> None:
    reserve = node.start().reserve
    reserve.start()
    reserve.refused(NO_DESCRIPTOR)
    assert not reserve.is_full
    reserve.refused(NO_SPACE)
    assert reserve.is_full


@pytest.mark.parametrize(("reserve_bytes", "is_written"), [(MIN_BYTES, True), (ESSENTIAL_BYTES, False)])
def test_checkpoints_do_not_use_the_disk_reserve_kept_for_metadata(node: Node, reserve_bytes: int, is_written: bool) -> None:
    logs = node.start()
    logs.reserve.start()
    create(logs)
    node.storage.open(f"{ROOT}/{RESERVE_FILE}").truncate(reserve_bytes)
    node.storage.capacity_bytes = node.storage.used_bytes
    logs.reserve.refused(NO_SPACE)  # Tell the reserve that a write has failed for lack of space.
    logs.write_recovery_points()
    node.settle()
    assert (RECOVERY_POINTS in node.names(), node.failures) == (is_written, [])


def test_preloaded_but_unopened_logs_do_not_prevent_a_clean_stop(node: Node) -> None:
    logs = node.start()
    append(create(logs))
    logs.close(clean=True)
    logs = node.start()
    # Startup loads the log in advance, but then never asks for it. `ONE` is its topic id.
    list(logs.preload([(("t", 0), ONE, Config())], cluster_has_transactions=False))
    with logs.first_opening(cluster_has_transactions=False):
        pass
    logs.close(clean=True)
    assert (node.storage.descriptors, CLEAN_SHUTDOWN in node.names()) == (0, True)
