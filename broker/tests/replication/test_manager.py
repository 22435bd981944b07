"""Tests of `ReplicaManager`, which creates, changes and deletes a node's partitions as the metadata says, and wakes readers.

`agreed` is the committed metadata that a restart replays; tests edit it to simulate changes while the node was down. A
partition's directory is renamed to `*-delete` before it is deleted, and to `*-stray` if it is unknown and kept. The last argument
of `replicas.append` is acks. `partition.consumers` is an ordered set of callbacks, one for each waiting fetch.
"""

import errno
import random

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import BUDGET_MS
from tinykraft.log.file_names import DELETE_DIRECTORY, PARTITION_METADATA
from tinykraft.log.log_manager import LogManager
from tinykraft.log.transactions import TxnMarker
from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.records import encode_record
from tinykraft.replication.local_partitions import dynamic_broker_settings
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.metadata_records import (
    ConfigRecord,
    PartitionChangeRecord,
    ProducerIdsRecord,
    RemoveTopicRecord,
    TopicRecord,
)

from .node import ROOT, Node, batch, partition_record, topic_id


def code(node: Node, topic: str = "t", index: int = 0) -> ErrorCode:
    """Return the error code with which the lookup of a partition fails."""
    with pytest.raises(KafkaError) as caught:
        node.replicas.find(topic, index)
    return caught.value.code


def test_new_topic_gets_a_log_per_partition() -> None:
    node = Node()
    node.create(partitions=2)
    assert node.names() == ["t-0", "t-1"]
    assert [node.replicas.find("t", index).index for index in (0, 1)] == [0, 1]
    assert node.replicas.name_of(topic_id(1)) == "t"
    assert code(node, "t", 2) is code(node, "u") is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert node.replicas.name_of(topic_id(2)) is None


def test_added_partition_leaves_the_existing_ones_untouched() -> None:
    node = Node()
    node.create()
    first = node.replicas.find("t", 0)
    node.agree(partition_record(1, 1))
    assert node.replicas.find("t", 0) is first
    assert node.replicas.find("t", 1).log.log_end_offset == 0


MANY, AT_ONCE, DELETED_AT_ONCE = 15, 5, 10


class SlowDisk(SimulatedStorage):
    """A disk on which the time budget of one turn is enough to create `AT_ONCE` directories, or delete `DELETED_AT_ONCE`."""

    def __init__(self, clock: SimulatedClock) -> None:
        super().__init__(clock)
        self._time = clock

    def make_directory(self, path: str, *, private: bool = False) -> None:
        super().make_directory(path, private=private)
        self._time.now_ms += BUDGET_MS // AT_ONCE

    def rename(self, path: str, target: str) -> None:
        super().rename(path, target)
        if target.endswith(DELETE_DIRECTORY):
            self._time.now_ms += BUDGET_MS // DELETED_AT_ONCE


def many(topic: str) -> Node:
    """Return a node that has just learned of a topic with `MANY` partitions, more than it can create in one turn."""
    node = Node(SlowDisk)
    node.create()
    node.turn()
    node.agree(TopicRecord(name=topic, topic_id=topic_id(2)), *(partition_record(2, index) for index in range(MANY)))
    return node


def test_many_partitions_are_created_over_several_turns() -> None:
    node = many("many")
    assert len(node.replicas.partitions) == 1 + AT_ONCE
    assert code(node, "many", AT_ONCE) is ErrorCode.NOT_LEADER_OR_FOLLOWER, (
        "a partition not created yet must give a retriable error"
    )
    assert node.clock.step()
    assert len(node.replicas.partitions) == 1 + 2 * AT_ONCE
    node.settle(100)
    assert len(node.replicas.partitions) == 1 + MANY
    assert node.replicas.find("many", MANY - 1).is_leader


def test_coordinator_partitions_and_those_at_startup_are_created_at_once() -> None:
    node = many("__consumer_offsets")
    assert len(node.replicas.partitions) == 1 + MANY
    node.crash()
    assert len(node.replicas.partitions) == 1 + MANY


def test_topic_deleted_while_its_partitions_are_being_created_leaves_none() -> None:
    node = many("many")
    node.remove(2)
    node.settle(100)
    assert [key for key in node.replicas.partitions if key[0] == "many"] == []


def deleted(node: Node) -> int:
    """How many directories are renamed to be deleted."""
    return sum(name.endswith(DELETE_DIRECTORY) for name in node.storage.list_directory(ROOT))


def test_many_partitions_are_deleted_over_several_turns() -> None:
    node = many("many")
    node.settle(100)
    node.turn()
    node.remove(2)
    assert [key for key in node.replicas.partitions if key[0] == "many"] == []
    assert deleted(node) == DELETED_AT_ONCE
    node.settle(100)
    assert deleted(node) == MANY


def test_topic_can_be_recreated_while_its_old_directories_are_being_deleted() -> None:
    node = many("many")
    node.settle(100)
    node.remove(2)
    node.agree(TopicRecord(name="many", topic_id=topic_id(3)), partition_record(3, MANY - 1))
    node.settle(100)
    assert node.replicas.find("many", MANY - 1).topic_id == topic_id(3)
    assert f"many-{MANY - 1}.{topic_id(2).hex}-delete" in node.names()


def test_a_stop_leaves_no_partition_of_a_deleted_topic_in_its_place() -> None:
    node = many("many")
    node.settle(100)
    node.remove(2)
    node.replicas.stop()
    assert deleted(node) == MANY


def test_no_partition_is_created_after_a_stop() -> None:
    node = many("many")
    node.replicas.stop()
    node.settle(100)
    assert len(node.replicas.partitions) == 1 + AT_ONCE


def test_partition_assigned_elsewhere_has_no_local_log() -> None:
    node = Node()
    node.create(replicas=[2], isr=[2], leader=2)
    assert node.names() == []
    assert code(node) is ErrorCode.NOT_LEADER_OR_FOLLOWER


def move(node: Node, to: int) -> None:
    """Move t-0 to another broker in one record, as Apache Kafka's controller does at the end of a reassignment."""
    node.agree(PartitionChangeRecord(partition_id=0, topic_id=topic_id(1), replicas=[to], isr=[to], leader=to))


def test_a_replica_that_is_moved_away_is_deleted_and_returns_empty() -> None:
    node = Node()
    node.create(partitions=2)
    node.replicas.append(node.replicas.find("t", 0), batch(), 1)
    move(node, 2)
    assert code(node) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert node.names() == [f"t-0.{topic_id(1).hex}-delete", "t-1"]
    node.settle(60_000)
    assert node.names() == ["t-1"]
    move(node, 1)
    assert node.replicas.find("t", 0).log.log_end_offset == 0


def test_replica_can_be_moved_away_again_before_its_first_log_is_deleted() -> None:
    node = Node()
    node.create()
    for to in (2, 1, 2):
        move(node, to)
    assert (len(node.names()), node.failures) == (2, [])
    node.settle(61_000)
    assert node.names() == []


def test_a_replica_that_was_moved_away_while_the_node_was_down_is_deleted() -> None:
    node = Node()
    node.create()
    node.replicas.append(node.replicas.find("t", 0), batch(), 1)
    node.agreed.append(
        encode_record(PartitionChangeRecord(partition_id=0, topic_id=topic_id(1), replicas=[2], isr=[2], leader=2))
    )
    node.crash()
    node.settle()
    assert node.names() == []
    move(node, 1)
    assert node.replicas.find("t", 0).log.log_end_offset == 0


def test_the_log_of_another_topic_is_kept_though_its_name_is_assigned_elsewhere() -> None:
    node = Node()
    node.create()
    node.agreed.clear()
    node.metadata = MetadataPublisher()
    node.create(number=2, replicas=[2], isr=[2], leader=2)
    node.crash()
    node.settle()
    assert node.names() == [f"t-0.{topic_id(1).hex}-stray"]


def test_a_replica_that_is_moved_away_before_its_turn_is_not_opened() -> None:
    node = many("many")
    node.agree(PartitionChangeRecord(partition_id=MANY - 1, topic_id=topic_id(2), replicas=[2], isr=[2], leader=2))
    node.settle(100)
    assert sorted(index for topic, index in node.replicas.partitions if topic == "many") == list(range(MANY - 1))


def test_records_survive_a_restart() -> None:
    node = Node()
    node.create()
    node.replicas.append(node.replicas.find("t", 0), batch(3), 1)
    node.crash()
    partition = node.replicas.find("t", 0)
    assert (partition.log.log_end_offset, partition.high_watermark) == (3, 3)


def test_a_deleted_topic_is_gone_at_once_and_from_the_disk_later() -> None:
    node = Node()
    node.create()
    node.remove()
    assert code(node) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert node.replicas.name_of(topic_id(1)) is None
    assert node.names() == [f"t-0.{topic_id(1).hex}-delete"]
    node.settle(60_000)
    assert node.names() == []


def test_deletion_uses_the_topics_file_delete_delay() -> None:
    node = Node()
    node.create()
    node.set("file.delete.delay.ms", "5")
    node.remove()
    node.settle(5)
    assert node.names() == []


@pytest.mark.parametrize("together", [True, False])
def test_recreated_topic_gets_a_new_empty_log(together: bool) -> None:
    node = Node()
    node.create()
    old = node.replicas.find("t", 0)
    node.replicas.append(old, batch(3), 1)
    steps = [RemoveTopicRecord(topic_id=topic_id(1))], [TopicRecord(name="t", topic_id=topic_id(2)), partition_record(2)]
    if together:
        node.agree(*steps[0], *steps[1])
    else:
        node.agree(*steps[0])
        node.agree(*steps[1])
    new = node.replicas.find("t", 0)
    assert new is not old
    assert (new.topic_id, new.log.log_end_offset, new.high_watermark) == (topic_id(2), 0, 0)
    assert sorted(node.names()) == ["t-0", f"t-0.{topic_id(1).hex}-delete"]
    node.crash()
    assert node.replicas.find("t", 0).log.log_end_offset == 0
    assert node.names() == ["t-0"]


def test_log_of_a_topic_missing_from_the_metadata_is_set_aside_at_startup() -> None:
    """The topic was deleted while the node was down."""
    node = Node()
    node.create()
    node.replicas.append(node.replicas.find("t", 0), batch(), 1)
    node.agreed.clear()
    node.crash()
    assert node.names() == [f"t-0.{topic_id(1).hex}-stray"]


def test_old_log_is_set_aside_if_the_topic_was_recreated_while_the_node_was_down() -> None:
    node = Node()
    node.create()
    node.replicas.append(node.replicas.find("t", 0), batch(), 1)
    node.agreed = [encode_record(record) for record in (TopicRecord(name="t", topic_id=topic_id(2)), partition_record(2))]
    node.crash()
    assert node.replicas.find("t", 0).log.log_end_offset == 0
    assert sorted(node.names()) == ["t-0", f"t-0.{topic_id(1).hex}-stray"]


def test_settings_reach_the_logs() -> None:
    node = Node()
    node.create()
    log = node.replicas.find("t", 0).log
    assert log.config.retention_ms == 7 * 86_400_000
    node.set("retention.ms", "5")
    assert log.config.retention_ms == 5
    node.set("retention.ms", None)
    assert log.config.retention_ms == 7 * 86_400_000


def test_settings_of_brokers_reach_the_logs() -> None:
    """A topic's value overrides this broker's, which overrides the cluster's."""
    node = Node()
    node.create()
    log = node.replicas.find("t", 0).log

    def set_broker(name: str, value: str | None) -> None:
        node.agree(ConfigRecord(resource_type=BROKER_RESOURCE, resource_name=name, name="log.retention.ms", value=value))

    for name, value in (("", "10"), ("1", "20"), ("2", "99")):
        set_broker(name, value)
    assert log.config.retention_ms == 20
    assert dynamic_broker_settings(node.metadata.image, 3) == {"log.retention.ms": "10"}
    node.set("retention.ms", "30")
    set_broker("1", None)
    assert log.config.retention_ms == 30
    node.set("retention.ms", None)
    assert log.config.retention_ms == 10


def test_config_change_of_one_topic_does_not_rebuild_the_others() -> None:
    """With thousands of topics, a small metadata change must not visit them all."""
    node = Node()
    for number in (1, 2):
        node.create(f"t{number}", number)
    configs = dict(node.replicas.topic_configs)
    node.agree(ProducerIdsRecord(broker_id=1, broker_epoch=1, next_producer_id=1000))
    node.set("retention.ms", "5", "t1")
    assert node.replicas.topic_configs["t2"] is configs["t2"]
    assert node.replicas.topic_configs["t1"] is not configs["t1"]


def test_an_append_that_commits_nothing_wakes_no_consumer(monkeypatch: pytest.MonkeyPatch) -> None:
    node = Node()
    node.create()
    partition = node.replicas.find("t", 0)
    node.replicas.append(partition, batch(), 1)
    partition.consumers[pytest.fail] = None
    monkeypatch.setattr(partition, "advance", lambda now_ms: False)  # As if followers had yet to fetch the record.
    node.replicas.append(partition, batch(), 1)
    node.turn()
    assert len(partition.consumers) == 1


def test_waiters_are_woken_once_per_turn() -> None:
    node = Node()
    node.create()
    partition = node.replicas.find("t", 0)
    woken: list[int] = []
    partition.consumers[lambda: woken.append(partition.high_watermark)] = None
    for _ in range(3):
        node.replicas.append(partition, batch(), 1)
    assert woken == []
    node.turn()
    assert woken == [3]
    node.replicas.append(partition, batch(), 1)
    node.turn()
    assert woken == [3], "a waiter must be woken only once"


def test_a_waiter_may_wait_again() -> None:
    node = Node()
    node.create()
    partition = node.replicas.find("t", 0)
    woken: list[int] = []

    def wake() -> None:
        woken.append(partition.high_watermark)
        partition.consumers[wake] = None

    partition.consumers[wake] = None
    for _ in range(2):
        node.replicas.append_own(partition, batch())
        node.turn()
    assert woken == [1, 2]


def test_reader_waiting_on_a_deleted_topic_is_woken() -> None:
    node = Node()
    node.create()
    found: list[ErrorCode] = []
    node.replicas.find("t", 0).consumers[lambda: found.append(code(node))] = None
    node.remove()
    node.turn()
    assert found == [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION]


def test_high_watermarks_are_written_to_their_checkpoint() -> None:
    node = Node()
    node.create()
    node.replicas.append(node.replicas.find("t", 0), batch(4), 1)
    node.replicas.checkpoint_high_watermarks()
    node.settle()
    # Format version, entry count, "topic partition offset".
    assert node.storage.read(f"{ROOT}/replication-offset-checkpoint") == b"0\n1\nt 0 4\n"


def test_retention_goes_as_far_as_the_high_watermark() -> None:
    node = Node()
    node.create()
    node.set("retention.ms", "1")
    node.replicas.append(node.replicas.find("t", 0), batch(4), 1)
    node.settle(10_000)
    node.replicas.apply_retention()
    assert node.replicas.find("t", 0).log.log_start_offset == 4


def test_partition_is_created_once_a_full_disk_has_space() -> None:
    node = Node()
    node.storage.capacity_bytes = node.storage.used_bytes
    node.create()
    assert code(node) is ErrorCode.KAFKA_STORAGE_ERROR
    node.replicas.checkpoint_high_watermarks()  # this periodic task also retries missing partitions
    node.turn()
    assert code(node) is ErrorCode.KAFKA_STORAGE_ERROR
    node.storage.capacity_bytes = None
    node.replicas.checkpoint_high_watermarks()
    node.turn()
    assert node.replicas.append(node.replicas.find("t", 0), batch(), 1).first_offset == 0
    assert node.storage.exists(f"{ROOT}/t-0/{PARTITION_METADATA}")
    assert node.failures == []


def test_partition_that_a_full_disk_prevented_can_be_deleted() -> None:
    node = Node()
    node.storage.capacity_bytes = node.storage.used_bytes
    node.create()
    node.remove()
    node.storage.capacity_bytes = None
    node.replicas.checkpoint_high_watermarks()
    node.turn()
    assert code(node) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION


def test_write_error_while_creating_a_partition_fails_the_directory() -> None:
    node = Node()
    node.storage.fail_writes = True
    node.create()
    assert [failure.errno for failure in node.failures] == [errno.EIO]
    assert code(node) is ErrorCode.KAFKA_STORAGE_ERROR


def test_reelected_leader_starts_a_new_epoch_in_its_log() -> None:
    node = Node()
    node.create()
    partition = node.replicas.find("t", 0)
    node.replicas.append(partition, batch(2), 1)
    node.agree(PartitionChangeRecord(partition_id=0, topic_id=topic_id(1), leader=1))
    node.replicas.append(partition, batch(2), 1)
    assert partition.leader_epoch == 1
    assert partition.log.epochs.entries == [(0, 0), (1, 2)]  # (epoch, first offset)


@pytest.mark.ci
def test_many_leader_changes_touch_no_file() -> None:
    """New epochs are written with the next flush; after an earlier crash they are recovered from the batch headers."""
    count = 330
    node = Node()
    node.create(partitions=count)
    node.settle()
    for partition in node.replicas.partitions.values():
        node.replicas.append(partition, batch(2), 1)
    node.storage.die_after(0, random.Random(1))  # the next write to the disk would kill the process
    node.agree(*(PartitionChangeRecord(partition_id=index, topic_id=topic_id(1), leader=1) for index in range(count)))
    assert {partition.leader_epoch for partition in node.replicas.partitions.values()} == {1}
    node.storage.live_on()  # cancels that
    for partition in node.replicas.partitions.values():
        node.replicas.append(partition, batch(3), 1)
    node.crash()
    entries = [partition.log.epochs.entries for partition in node.replicas.partitions.values()]
    # A new incarnation of this node leads in the same epoch.
    assert entries == [[(0, 0), (1, 2)]] * count


def test_a_stop_fails_every_request_that_waits() -> None:
    node, codes = Node(), {}
    node.create(replicas=[1, 2], isr=[1, 2])
    node.set("flush.messages", "1")
    partition = node.replicas.find("t", 0)
    info = node.replicas.append(partition, batch(), 1)
    node.replicas.when_flushed(partition, info, 60_000, lambda code: codes.update(flushed=code))
    node.replicas.when_committed(partition, info, 60_000, lambda code: codes.update(committed=code))
    assert codes == {}
    node.replicas.stop()
    assert codes == dict.fromkeys(["flushed", "committed"], ErrorCode.NOT_LEADER_OR_FOLLOWER)


def test_an_fsync_that_cannot_start_is_repeated_before_the_records_are_acknowledged(monkeypatch: pytest.MonkeyPatch) -> None:
    node, codes = Node(), []
    node.create()
    node.set("flush.messages", "1")
    partition = node.replicas.find("t", 0)
    with monkeypatch.context() as patch:
        patch.setattr(partition.log.durability, "flush_soon", lambda done, urgent: done(OSError(errno.EMFILE, "no descriptor")))
        node.replicas.when_flushed(partition, node.replicas.append(partition, batch(), 1), 60_000, codes.append)
        node.settle(250)
    assert (codes, partition.high_watermark) == ([], 0)
    node.settle(150)
    assert (codes, partition.high_watermark) == ([ErrorCode.NONE], 1)


def test_the_transactions_of_a_log_that_is_loaded_in_advance_stay_open_up_to_its_high_watermark() -> None:
    node = Node()
    node.create(replicas=[1, 2], isr=[1, 2])
    partition = node.replicas.find("t", 0)
    node.replicas.append(partition, batch(producer_id=7, producer_epoch=0, base_sequence=0, transactional=True), 1)
    node.replicas.append_marker(partition, TxnMarker(7, 0, 0, committed=True))
    config = partition.log.config
    node.logs.close(clean=True)
    logs = LogManager(node.storage, node.clock, ROOT, node.failures.append)
    logs.claim()
    logs.open()
    list(logs.preload([(("t", 0), topic_id(1), config)], cluster_has_transactions=True))
    # The follower has the record, and still lacks the marker.
    assert logs.get_or_create("t", 0, topic_id(1), config).last_stable_offset(1) == 0
