"""Tests of `NodeCoordinatorLog`, through which the group coordinator creates, writes and reads `__consumer_offsets`.

`ensure_topic()` asks the controller to create the topic, which has two partitions here. To simulate a full disk, tests remove the
reserve file (space that the broker keeps for emergencies) and set `capacity_bytes` to `used_bytes`.
"""

import pytest
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.log.disk_reserve import RESERVE_FILE
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.node.broker import Broker
from tinykraft.node.coordinator_log import READ_BYTES, NodeCoordinatorLog, offsets_topic
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.compression import NONE
from tinykraft_wire.record.records import iter_records

from .conftest import Machine


def offsets_log(broker: Broker) -> NodeCoordinatorLog:
    services = broker.services
    return NodeCoordinatorLog(
        offsets_topic(services.config), services.config.node_id, services.metadata, services.replicas, services.controller
    )


def started_with_topic(machine: Machine, **settings: str) -> tuple[Broker, NodeCoordinatorLog]:
    """Start a broker and ask for the topic; return the broker and the log under test."""
    broker = machine.start(**WITHOUT_FSYNC, **settings)
    log = offsets_log(broker)
    log.ensure_topic()
    machine.run()
    return broker, log


def test_failure_to_create_the_topic_is_logged_once(machine: Machine, caplog: pytest.LogCaptureFixture) -> None:
    _, log = started_with_topic(machine, offsets_topic_replication_factor="3")
    log.ensure_topic()
    machine.run()
    (line,) = [message for message in caplog.messages if CONSUMER_OFFSETS in message]
    assert "no group coordinator is available" in line
    assert "only 1 broker(s) are registered" in line
    assert line.endswith("(offsets.topic.replication.factor=3)")


def append(log: NodeCoordinatorLog, *records: tuple[bytes, bytes | None], partition: int = 0, epoch: int = 0) -> ErrorCode:
    """Append a batch and return the error code. With a single replica and without fsync it is committed at once."""
    try:
        log.append(partition, epoch, build_batch(records))
    except KafkaError as error:
        return error.code
    outcomes: list[ErrorCode] = []
    log.when_committed(partition, outcomes.append)
    (code,) = outcomes
    return code


def read(log: NodeCoordinatorLog, partition: int = 0) -> list[tuple[bytes | None, bytes | None]]:
    return [(record.key, record.value) for _, batch in log.read_batches(partition) for record in iter_records(batch)]


def test_the_topic_is_made_once_with_its_settings(machine: Machine) -> None:
    broker = machine.start(offsets_topic_num_partitions="3", offsets_topic_segment_bytes="2000000")
    log = offsets_log(broker)
    assert log.partition_count() == 0
    log.ensure_topic()
    log.ensure_topic()
    assert log.partition_count() == 0, "the topic does not exist until the controller has committed it"
    machine.run()
    assert log.partition_count() == 3
    topic = broker.metadata.image.topics[CONSUMER_OFFSETS]
    config = broker.services.replicas.topic_configs[CONSUMER_OFFSETS]
    assert (config.cleanup_policy, config.segment_bytes) == ("compact", 2_000_000)
    log.ensure_topic()
    machine.run()
    assert broker.metadata.image.topics[CONSUMER_OFFSETS] is topic


def test_an_existing_topic_without_a_compression_type_is_kept_and_not_recompressed(machine: Machine) -> None:
    broker = machine.start(**WITHOUT_FSYNC, compression_type="gzip")
    services = broker.services
    earlier = offsets_topic(services.config)._replace(settings={"cleanup.policy": "compact"})
    NodeCoordinatorLog(earlier, services.config.node_id, services.metadata, services.replicas, services.controller).ensure_topic()
    machine.run()
    log = offsets_log(broker)
    log.ensure_topic()
    machine.run()
    assert services.replicas.topic_configs[CONSUMER_OFFSETS].compression_type == "gzip"
    assert append(log, (b"k", b"v")) is ErrorCode.NONE
    assert [header.codec for header, _ in log.read_batches(0)] == [NONE]


def test_topic_creation_is_retried_after_a_failure(machine: Machine) -> None:
    broker = machine.start()
    log = offsets_log(broker)
    machine.storage.remove(f"/data/{RESERVE_FILE}")
    machine.storage.capacity_bytes = machine.storage.used_bytes
    log.ensure_topic()
    machine.run()
    assert log.partition_count() == 0
    machine.storage.capacity_bytes = None
    log.ensure_topic()
    machine.run()
    assert log.partition_count() == 2


def test_single_node_leads_all_partitions(machine: Machine) -> None:
    _, log = started_with_topic(machine)
    assert [log.leader_id(partition) for partition in (0, 1)] == [1, 1]
    assert log.is_leader(0)


def test_appended_records_are_read_in_order_also_after_a_restart(machine: Machine) -> None:
    broker, log = started_with_topic(machine)
    assert append(log, (b"k1", b"v1"), (b"k2", None)) is ErrorCode.NONE
    assert append(log, (b"k1", b"v2")) is ErrorCode.NONE
    assert append(log, (b"other", b"partition"), partition=1) is ErrorCode.NONE
    expected = [(b"k1", b"v1"), (b"k2", None), (b"k1", b"v2")]
    assert read(log) == expected
    assert broker.services.replicas.find(CONSUMER_OFFSETS, 0).high_watermark == 3
    machine.kill()
    again = offsets_log(machine.start())
    assert read(again) == expected
    assert read(again, 1) == [(b"other", b"partition")]


def test_log_larger_than_one_read_is_read_completely(machine: Machine) -> None:
    _, log = started_with_topic(machine)
    expected = []
    for number in range(8):
        record = (b"%d" % number, bytes(READ_BYTES // 3))
        expected.append(record)
        assert append(log, record) is ErrorCode.NONE
    assert read(log) == expected


def test_failed_append_returns_its_error_and_writes_nothing(machine: Machine) -> None:
    _, log = started_with_topic(machine)
    append(log, (b"k", b"v"))
    assert append(log, (b"k", bytes(2 * READ_BYTES))) is ErrorCode.MESSAGE_TOO_LARGE
    assert append(log, (b"k", b"v"), partition=7) is ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert append(log, (b"k", b"v"), epoch=1) is ErrorCode.NOT_LEADER_OR_FOLLOWER
    machine.storage.remove(f"/data/{RESERVE_FILE}")
    machine.storage.capacity_bytes = machine.storage.used_bytes
    assert append(log, (b"k", b"v2")) is ErrorCode.KAFKA_STORAGE_ERROR
    machine.storage.capacity_bytes = None
    assert append(log, (b"k", b"v3")) is ErrorCode.NONE
    assert read(log) == [(b"k", b"v"), (b"k", b"v3")]


def test_append_is_committed_at_once_on_a_single_node(machine: Machine) -> None:
    _, log = started_with_topic(machine)
    append(log, (b"k", b"v"))
    outcomes: list[bool] = []
    log.on_commit(0, lambda: outcomes.append(True))
    assert outcomes == [True]


def test_a_log_that_an_earlier_release_has_pruned_is_read_from_its_start(machine: Machine) -> None:
    broker, log = started_with_topic(machine)
    for number in range(5):
        append(log, (b"%d" % number, b"v"))
    replicas = broker.services.replicas
    replicas.delete_before(replicas.find(CONSUMER_OFFSETS, 0), 3)
    machine.run()
    assert read(log) == [(b"3", b"v"), (b"4", b"v")]


@pytest.mark.parametrize("place", [8, 80], ids=["length", "value"])
def test_damaged_log_still_yields_the_records_before_the_damage(machine: Machine, place: int) -> None:
    broker, log = started_with_topic(machine)
    for number in range(5):
        append(log, (b"k", b"%d" % number))
    partition = broker.services.replicas.find(CONSUMER_OFFSETS, 0)
    file = partition.log.active.log.get()
    file.inode.content[2 * file.size // 5 + place] ^= 0x40  # Flip a bit in the third of the five batches.
    assert read(log)[:2] == [(b"k", b"0"), (b"k", b"1")]
