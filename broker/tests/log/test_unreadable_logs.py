"""Tests of bad sectors under a log: only the reads that touch one fail, and an interrupted truncation is repaired later.

`fail_reads(path, start, stop)` makes those bytes unreadable until `heal_reads()`. `log.read` takes an offset, a byte limit and an
end offset. A stray is a partition directory that the cluster does not know, and is renamed. A log is "torn" if its truncation was
left half done; it must then be closed and reopened.
"""

import contextlib

import pytest
from tinykraft.log.file_names import PARTITION_METADATA
from tinykraft.log.partition_log import PartitionLog
from tinykraft.storage.port import ReadError
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .directory import ROOT, Node, create
from .disk import append, records

SEGMENT = f"{ROOT}/t-0/{0:020d}.log"


def refusal(read: object) -> ErrorCode:
    """Return the code of the KafkaError that calling `read` must raise."""
    with pytest.raises(KafkaError) as caught:
        read()  # type: ignore[operator]
    return caught.value.code


def make() -> tuple[Node, PartitionLog]:
    """A log with a batch of two records in each of the epochs 0 to 4."""
    node = Node()
    log = create(node.start())
    for epoch in range(5):
        append(log, 2, epoch=epoch, producer_id=7, producer_epoch=0, base_sequence=2 * epoch)
    return node, log


def test_read_of_a_bad_sector_fails_but_the_directory_does_not(caplog: pytest.LogCaptureFixture) -> None:
    node, log = make()
    size = log.size_bytes // 5  # The size of one batch.
    node.storage.fail_reads(SEGMENT, 2 * size, 2 * size + 1)
    assert len(log.read(0, 10 * size, 10)[0]) == len(log.read(2, 10 * size, 10)[0]) == size, (
        "batches before the bad one are served"
    )
    assert refusal(lambda: log.read(4, size, 10)) is ErrorCode.KAFKA_STORAGE_ERROR
    node.storage.fail_reads(SEGMENT, 0, size)
    assert refusal(lambda: log.offset_for_timestamp(0, 10)) is ErrorCode.KAFKA_STORAGE_ERROR
    assert refusal(lambda: log.max_timestamp_offset(10)) is ErrorCode.KAFKA_STORAGE_ERROR
    assert append(log, 1, epoch=5).first_offset == 10
    assert node.failures == []
    assert f"failed to read {SEGMENT}" in caplog.text


def test_unknown_partition_is_set_aside_even_if_unreadable() -> None:
    node, _ = make()
    node.crash()
    node.storage.fail_reads(f"{ROOT}/t-0/{PARTITION_METADATA}")
    node.start().set_strays_aside()
    assert node.partitions() == [f"t-0.{0:032x}-stray"]


def test_read_error_is_reported_to_on_unreadable() -> None:
    node = Node()
    logs = node.start()
    reported: list[tuple[str, int]] = []
    logs.on_unreadable = reported.append
    log = create(logs)
    append(log)
    node.storage.fail_reads(SEGMENT)
    refusal(lambda: log.read(0, 100, 1))
    assert reported == [("t", 0)]


@pytest.mark.parametrize("path", [SEGMENT, f"{ROOT}/t-0/{PARTITION_METADATA}"])
def test_stop_is_not_clean_if_a_log_could_not_be_opened(path: str) -> None:
    """The clean-shutdown marker would make the next start skip the recovery of that log."""
    node, _ = make()
    node.crash()
    node.storage.fail_reads(path)
    logs = node.start()
    with pytest.raises(ReadError):
        create(logs)
    logs.close(clean=True)
    assert not node.start().clean


@pytest.mark.parametrize("position", range(5))
def test_truncation_that_fails_halfway_is_repaired_by_reopening_the_log(position: int) -> None:
    node = Node()
    logs = node.start()
    torn: list[tuple[str, int]] = []
    logs.on_torn = torn.append
    log = create(logs)
    for epoch in range(5):
        append(log, 2, epoch=epoch)
    before = records(log)
    size = log.size_bytes // 5
    node.storage.fail_reads(SEGMENT, position * size, position * size + 1)
    with contextlib.suppress(KafkaError):
        log.truncate_to(6)
    if torn:  # Only some positions of the bad byte interrupt the truncation.
        logs.close_torn(("t", 0), 4)  # 4 is the high watermark.
        with pytest.raises(ReadError):
            create(logs)
        node.storage.heal_reads()
        log = create(logs)
        assert records(log) == before[: log.log_end_offset]
        log.truncate_to(6)
    node.storage.heal_reads()
    assert records(log) == before[:6]
    assert log.epochs.entries == [(epoch, 2 * epoch) for epoch in range(3)]
    assert node.failures == []
    node.settle()
    node.crash()
    assert records(create(node.start())) == before[:6]
