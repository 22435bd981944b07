"""Tests that an empty follower can replicate a compacted partition, whose offsets have gaps."""

from tinykraft_wire.protocol.messages.metadata_records import ConfigRecord, PartitionRecord, TopicRecord

from .cluster import Cluster
from .node import batch, topic_id

# The offsets that compaction has left. The last gap does not fit into 32 bits.
OFFSETS = (3, 4, 9, 30, 31, 2**31 + 40)


def test_partition_with_offset_gaps_is_replicated_completely() -> None:
    cluster = Cluster((1, 2))
    cluster.agree(
        TopicRecord(name="t", topic_id=topic_id(1)),
        ConfigRecord(resource_type=2, resource_name="t", name="cleanup.policy", value="compact"),
        PartitionRecord(
            partition_id=0,
            topic_id=topic_id(1),
            replicas=[1, 2],
            isr=[1],
            leader=1,
            leader_epoch=0,
            partition_epoch=0,
        ),
    )
    log = cluster[1].partition().log
    # Fill the leader's log with `append_as_follower`, which keeps the offsets of the batches.
    for offset in OFFSETS:
        log.append_as_follower(batch(base_offset=offset, leader_epoch=0))
    cluster.catch_up(2)
    copy = cluster[2].partition().log
    assert (copy.log_start_offset, copy.log_end_offset) == (0, OFFSETS[-1] + 1)
    assert [bytes(copy.read(offset, 1, copy.log_end_offset)[0]) for offset in range(32)] == [
        bytes(log.read(offset, 1, log.log_end_offset)[0]) for offset in range(32)
    ]
    image = cluster[1].partition().image
    assert image is not None
    assert list(image.isr) == [1, 2]
