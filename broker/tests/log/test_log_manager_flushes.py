"""Tests of flushing all logs of a directory when file descriptors are scarce or the disk is slow.

A log's `recovery_point` is the offset below which it is known to be on disk, so 1 means that the record was flushed.
"""

import contextlib

import pytest
from tinykraft.log.log_manager import METADATA_TOPIC
from tinykraft.log.open_files import FLUSHES_MIN

from .directory import Node, create
from .disk import append

# Five for each running flush (segment, epoch checkpoint, topic id, two directories), plus one that is open briefly.
DESCRIPTORS_OF_FLUSHES = 5 * FLUSHES_MIN + 1


@pytest.mark.ci
def test_a_thousand_logs_that_have_grown_need_few_descriptors_to_be_flushed() -> None:
    """Both opened and duplicated descriptors count against the process's limit."""
    node = Node()
    node.storage.open_files_max = 16  # The size of the cache of open log files.
    logs = node.start()
    # The simulated process limit; `descriptors` is the number in use.
    node.storage.descriptors_max = node.storage.descriptors + 16 + DESCRIPTORS_OF_FLUSHES
    made = [create(logs, "many", number) for number in range(1000)]
    for log in made:
        append(log)
    logs.flush_soon()
    node.settle(60_000)
    assert (node.failures, node.storage.event_counts["no descriptor"]) == ([], 0)
    assert all(log.recovery_point == 1 for log in made)


def test_lack_of_descriptors_does_not_fail_the_directory() -> None:
    node = Node()
    logs = node.start()
    log = create(logs)
    append(log)
    node.storage.on_exhausted = lambda: False  # No cached file is closed to free a descriptor.
    node.storage.descriptors_max = node.storage.descriptors
    for action in (logs.flush_soon, logs.write_recovery_points, lambda: log.roll(0)):
        with contextlib.suppress(OSError):
            action()
        node.settle()
    assert (node.failures, log.recovery_point) == ([], 0)
    node.storage.descriptors_max = None
    logs.flush_soon()
    node.settle()
    assert (node.failures, log.recovery_point) == ([], 1)


def test_metadata_flush_does_not_wait_for_other_partitions() -> None:
    node = Node()
    logs = node.start()
    metadata, partition = create(logs, METADATA_TOPIC), create(logs)
    append(metadata)
    append(partition)
    node.storage.delay_fsyncs(10_000)  # This delays the fsync queue of partitions; the metadata log has its own.
    logs.flush_soon()
    node.settle(1000)
    assert (metadata.recovery_point, partition.recovery_point) == (1, 0)
