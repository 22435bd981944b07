"""Tests of transaction markers in a log, and of how long a transaction holds back the last stable offset.

`stop()` is a clean stop, `die()` a kill, and `open()` a restart. `last_stable_offset` takes the high watermark. `version` is the
transaction version; in version 2 (KIP-890) a marker raises the producer epoch.
"""

from collections.abc import Callable

import pytest
from tinykraft.log.producer_state import EPOCH_MAX
from tinykraft.log.transactions import MARKER_BYTES, UNREPLICATED_MAX, AbortedTransaction, Transactions, TxnMarker
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import TimestampType
from tinykraft_wire.record.builder import build_batch

from .disk import Config
from .transactional import Node, batches


def outcome(call: Callable[[], object]) -> ErrorCode:
    """Return the code of the KafkaError that `call` raises, or NONE if it succeeds."""
    try:
        call()
    except KafkaError as error:
        return error.code
    return ErrorCode.NONE


def test_transaction_holds_the_last_stable_offset_until_its_marker_is_replicated() -> None:
    node = Node()
    node.write(-1)
    node.write(7)
    node.write(8)
    assert node.end(7, committed=True) == 3
    node.end(8, committed=False)
    assert [node.log.last_stable_offset(offset) for offset in range(6)] == [0, 1, 1, 1, 2, 5]


@pytest.mark.parametrize("stop", ["clean", "killed after a roll"])
def test_unreplicated_marker_still_holds_the_last_stable_offset_after_a_restart(stop: str) -> None:
    """The newest producer snapshot was taken after the marker, so it no longer shows the transaction as open."""
    node = Node()
    node.write(-1)
    node.write(7)
    node.end(7, committed=True)
    if stop == "clean":
        node.stop(high_watermark=2)
    else:
        node.log.roll(0)
        node.flush()
        node.die()
    node.open()
    assert [node.log.last_stable_offset(offset) for offset in (2, 3)] == [1, 3]


def test_a_marker_that_is_cut_off_leaves_its_transaction_open() -> None:
    node = Node()
    node.write(7)
    node.log.roll(0)
    node.write(-1)
    node.log.truncate_to(node.end(7, committed=False))
    assert (node.log.last_stable_offset(2), node.log.aborted_among(range(9))) == (0, [])
    node.end(7, committed=True)
    assert (node.log.last_stable_offset(3), node.log.aborted_among(range(9))) == (3, [])


def test_the_last_stable_offset_is_not_before_the_start_of_the_log() -> None:
    node = Node()
    for producer_id in (7, -1, -1):
        node.write(producer_id)
    node.log.advance_start(2)
    assert node.log.last_stable_offset(3) == 2


def test_unreplicated_transactions_beyond_the_limit_are_merged() -> None:
    transactions = Transactions()
    count = UNREPLICATED_MAX + 5
    for number in range(count):
        transactions.hold_until_replicated(2 * number, 2 * number + 1)  # A transaction's first offset, and its marker's.
    found = []
    for high_watermark in (2, 2 * count - 2, 2 * count):
        transactions.replicated(high_watermark)
        found.append(transactions.first_unstable_offset)
    assert found == [2, 2 * UNREPLICATED_MAX - 2, None]


def test_aborted_entry_records_the_start_of_the_oldest_open_transaction() -> None:
    node = Node()
    node.write(7)
    node.write(8)
    for producer_id in (8, 9, 7):
        node.end(producer_id, committed=False)
    # The fields are producer id, first offset, marker offset, and last stable offset after the marker.
    assert node.log.aborted_among(range(9)) == [AbortedTransaction(8, 1, 2, 0), AbortedTransaction(7, 0, 4, 5)]


@pytest.mark.parametrize(
    ("epoch", "is_open", "version", "expected"),
    [
        (4, True, 0, ErrorCode.INVALID_PRODUCER_EPOCH),
        (5, True, 1, ErrorCode.NONE),
        (6, True, 0, ErrorCode.NONE),
        (4, False, 2, ErrorCode.INVALID_PRODUCER_EPOCH),
        (5, True, 2, ErrorCode.INVALID_PRODUCER_EPOCH),
        (5, False, 2, ErrorCode.NONE),
        (6, True, 2, ErrorCode.NONE),
    ],
)
def test_producer_epoch_of_a_marker_is_validated(epoch: int, is_open: bool, version: int, expected: ErrorCode) -> None:
    """The producer is in epoch 5. `epoch` is the marker's, and `is_open` tells whether a transaction is still open."""
    node = Node()
    node.write(7, epoch=5)
    if not is_open:
        node.end(7, committed=True, epoch=5)
    end = node.log.log_end_offset
    assert outcome(lambda: node.end(7, committed=True, epoch=epoch, version=version)) is expected
    assert node.log.log_end_offset == end + (expected is ErrorCode.NONE)


def test_a_transaction_in_the_last_epoch_can_be_ended() -> None:
    node = Node()
    node.write(7, epoch=EPOCH_MAX)
    node.end(7, committed=False, epoch=EPOCH_MAX, version=2)
    assert node.log.last_stable_offset(2) == 2


def test_an_earlier_coordinator_is_fenced_also_after_a_restart() -> None:
    node = Node()
    node.end(7, committed=True, coordinator_epoch=3)
    node.stop()
    node.open()
    found = [outcome(lambda number=number: node.end(7, committed=True, coordinator_epoch=number)) for number in (2, 3)]
    assert found == [ErrorCode.TRANSACTION_COORDINATOR_FENCED, ErrorCode.NONE]


def test_a_marker_fences_the_epochs_before_its_own() -> None:
    node = Node()
    node.write(7)
    node.end(7, committed=False, epoch=1)
    own = build_batch([(b"k", b"v")], producer_id=7, producer_epoch=0, base_sequence=0, transactional=True)
    assert outcome(lambda: node.write(7)) is ErrorCode.INVALID_PRODUCER_EPOCH
    assert outcome(lambda: node.log.append_own(own, 0, 0)) is ErrorCode.INVALID_PRODUCER_EPOCH


def test_a_coordinators_batches_open_a_transaction_and_are_never_duplicates() -> None:
    node = Node()
    own = build_batch([(b"k", b"v")], producer_id=7, producer_epoch=0, base_sequence=0, transactional=True)
    assert [node.log.append_own(own, 0, 0).first_offset for _ in range(2)] == [0, 1]
    assert node.log.last_stable_offset(2) == 0


def test_a_marker_has_the_kind_of_timestamp_of_its_topic() -> None:
    node = Node(Config(message_timestamp_type="LogAppendTime"))
    node.write(7)
    node.end(7, committed=True)
    assert [header.timestamp_type for header, _ in batches(node.log)] == [TimestampType.LOG_APPEND_TIME] * 2
    assert node.log.last_stable_offset(2) == 2


def test_marker_size_matches_its_constant() -> None:
    assert len(TxnMarker(7, 0, 0, committed=True).batch(0)) == MARKER_BYTES


def test_a_snapshot_from_before_the_start_of_the_log_opens_no_transaction() -> None:
    """The transaction's marker was deleted with its segment, and a power cut has restored an older, deleted snapshot."""
    node = Node()
    node.write(7)
    node.log.roll(0)
    (old,) = node.files(".snapshot")
    content = node.storage.read(old)
    node.end(7, committed=True)
    node.log.roll(0)
    node.write(-1)
    node.log.advance_start(2)
    node.die()
    for path in node.files(".snapshot"):
        node.storage.remove(path)
    node.storage.write_atomically(old, content)
    node.open()
    assert node.log.last_stable_offset(3) == 3


def test_an_unreplicated_marker_counts_after_a_restart_although_its_producer_has_expired() -> None:
    node = Node()
    node.write(7)
    node.end(7, committed=True)
    node.settle()
    node.logs.expire_producers(1)
    node.stop(high_watermark=1)
    node.open()
    assert (len(node.log.producers), node.log.last_stable_offset(1)) == (0, 0)
