"""Flushing all logs of a directory: few descriptors, none at all, and a queue at the disk."""

import contextlib

import pytest
from tinykraft.log.log_manager import METADATA_TOPIC
from tinykraft.log.open_files import FLUSHES_AT_ONCE

from .directory import Node, create
from .disk import append

# Log, checkpoint of the epochs, topic id and two directories, for each log whose turn it is; and one that is opened for a moment.
DESCRIPTORS_OF_FLUSHES = 5 * FLUSHES_AT_ONCE + 1


@pytest.mark.full
def test_a_thousand_logs_that_have_grown_need_few_descriptors_to_be_flushed() -> None:
    """As many as the process has room for, whether they are opened or duplicated."""
    node = Node()
    node.storage.open_files_max = 16
    logs = node.start()
    node.storage.descriptors_max = node.storage.descriptors + 16 + DESCRIPTORS_OF_FLUSHES
    made = [create(logs, "many", number) for number in range(1000)]
    for log in made:
        append(log)
    logs.flush_soon()
    node.settle(60_000)
    assert (node.failures, node.storage.occurred["no descriptor"]) == ([], 0)
    assert all(log.recovery_point == 1 for log in made)


def test_without_a_descriptor_the_directory_has_not_failed() -> None:
    node = Node()
    logs = node.start()
    log = create(logs)
    append(log)
    node.storage.on_exhausted = lambda: False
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


def test_the_metadata_waits_for_no_partition() -> None:
    node = Node()
    logs = node.start()
    metadata, partition = create(logs, METADATA_TOPIC), create(logs)
    append(metadata)
    append(partition)
    node.storage.delay_fsyncs(10_000)
    logs.flush_soon()
    node.settle(1000)
    assert (metadata.recovery_point, partition.recovery_point) == (1, 0)
