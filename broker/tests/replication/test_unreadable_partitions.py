"""Tests of partitions that cannot be opened because of read errors: they can be deleted, and opening is retried until a stop.

The periodic task `checkpoint_high_watermarks` is also what retries the opening. `fail_reads` makes a file unreadable until
`heal_reads`.
"""

import pytest
from tinykraft.log.file_names import PARTITION_METADATA
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from .node import ROOT, Node, batch, topic_id

SEGMENT = f"{0:020d}.log"


def unreadable(name: str = SEGMENT) -> Node:
    """Return a node that has restarted after a crash and cannot open its partition."""
    node = Node()
    node.create()
    node.replicas.append(node.replicas.find("t", 0), batch(), 1)
    node.storage.fail_reads(f"{ROOT}/t-0/{name}")
    node.crash()
    with pytest.raises(KafkaError) as caught:
        node.replicas.find("t", 0)
    assert caught.value.code is ErrorCode.KAFKA_STORAGE_ERROR
    return node


@pytest.mark.parametrize("name", [SEGMENT, PARTITION_METADATA])
def test_the_files_of_a_deleted_topic_are_removed(name: str) -> None:
    node = unreadable(name)
    node.remove()
    assert node.names() == [f"t-0.{topic_id(1).hex}-delete"]
    node.settle(60_000)
    assert node.names() == []
    node.logs.close(clean=True)
    node.start()
    assert node.logs.clean, "with the unopened partition deleted, the shutdown must count as clean"


def test_stopped_node_does_not_retry_opening_the_partition() -> None:
    node = unreadable()
    node.settle()
    node.replicas.stop()
    node.storage.heal_reads()
    node.replicas.checkpoint_high_watermarks()
    assert node.replicas.partitions == {}


def test_a_partition_that_fails_to_open_is_logged_once_and_opened_when_it_can_be(caplog: pytest.LogCaptureFixture) -> None:
    node = unreadable()
    node.settle()
    node.replicas.checkpoint_high_watermarks()
    (line,) = [line for line in caplog.messages if line.startswith("failed to open")]
    assert line.startswith("failed to open t-0, will retry: [Errno 5]")
    node.storage.heal_reads()
    node.replicas.checkpoint_high_watermarks()
    node.settle()
    assert node.replicas.find("t", 0).log.log_end_offset == 1
