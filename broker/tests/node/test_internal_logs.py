"""Tests that compaction keeps `__consumer_offsets` short on every replica, and that a new coordinator loses no offsets.

`Three` is a simulated cluster of three brokers: `nodes` has its live brokers, and `wait(condition)` advances time.
`runtime.machines` are the group coordinators that a broker has loaded, one per partition. A marker is the record that commits or
aborts a transaction, and `Producer(7, 0)` is producer 7 in epoch 0.
"""

import pytest
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.coordinator.journal import NO_PRODUCER, Producer
from tinykraft.group.manager import Coordinator
from tinykraft.group.records import offset_record
from tinykraft.log.partition_log import PartitionLog
from tinykraft.log.transactions import TxnMarker
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.node.broker import Broker
from tinykraft.node.internal_logs import MARKER_FLUSH_MS
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue

from .conftest import Machine, Three

LIMIT = 10_000  # The size in bytes below which compaction must keep the log.
SETTINGS = {"offsets_topic_num_partitions": "1", "offsets_load_buffer_size": str(LIMIT)}
# Each commit has more than 100 bytes, and each marker 78.
COMMITS = 400
BETWEEN_COMMITS_MS = 500


def coordinator(broker: Broker) -> Coordinator:
    return broker.services.groups.runtime.machine_at(0)


def log_of(broker: Broker) -> PartitionLog:
    return broker.logs.logs[CONSUMER_OFFSETS, 0]


def is_open_everywhere(three: Three) -> bool:
    return all((CONSUMER_OFFSETS, 0) in node.logs.logs for node in three.nodes.values())


def offsets(broker: Broker) -> dict[int, int]:
    """Return the committed offsets of the group `g`, by partition of the topic `t`."""
    return {index: value.offset for (_, index), value in coordinator(broker).shard.committed_offsets("g").items()}


def markers(broker: Broker) -> list[int]:
    """Return the log offsets of the transaction markers that compaction has not removed or emptied."""
    batches = broker.services.groups.runtime.topic.read_batches(0)
    return [header.base_offset for header, _ in batches if header.is_control and header.records_count]


def commit(broker: Broker, index: int, offset: int | None, producer: Producer = NO_PRODUCER, metadata: str = "") -> None:
    """Commit an offset of the group `g` for partition `index`; None deletes it. With a producer it is transactional."""
    value = (
        None
        if offset is None
        else OffsetCommitValue(offset=offset, metadata=metadata, commit_timestamp=broker.world.clock.wall_ms())
    )
    assert coordinator(broker).shard.journal.write([offset_record("g", "t", index, value)], producer=producer) is ErrorCode.NONE


def end(broker: Broker, producer_id: int, *, committed: bool) -> None:
    """Commit or abort this producer's transaction."""
    replicas = broker.services.replicas
    broker.services.groups.complete_transaction(
        0,
        producer_id,
        committed=committed,
        append=lambda: replicas.append_marker(replicas.find(CONSUMER_OFFSETS, 0), TxnMarker(producer_id, 0, 0, committed)),
        done=lambda code: None,
    )


def transaction(broker: Broker, number: int) -> None:
    """Commit an offset in a transaction, which is aborted if `number` is odd."""
    commit(broker, 0, number, Producer(7, 0))
    end(broker, 7, committed=number % 2 == 0)


def ensure_topics(broker: Broker) -> None:
    """Create the offsets' topic, and `t`, because a coordinator removes the offsets of a topic that does not exist."""
    broker.services.groups.ensure_topic()
    topic = CreatableTopic(name="t", num_partitions=3, replication_factor=1)
    broker.channel.submit(CreateTopicsRequest(topics=[topic]), 7, lambda response: None)


def started(machine: Machine, **settings: str) -> Broker:
    broker = machine.start(**SETTINGS | settings)
    ensure_topics(broker)
    machine.run()
    return broker


@pytest.mark.ci
def test_plain_commits_are_compacted_without_waiting_for_the_cleaners_turn(machine: Machine) -> None:
    broker = started(machine, log_cleaner_backoff_ms="3600000")
    commit(broker, 1, 5)
    commit(broker, 2, 6)
    commit(broker, 2, None)
    for number in range(COMMITS):
        commit(broker, 0, number)
        machine.run(BETWEEN_COMMITS_MS)
        assert log_of(broker).size_bytes < LIMIT
    machine.kill()
    assert offsets(started(machine)) == {0: COMMITS - 1, 1: 5}


@pytest.mark.full
def test_markers_and_aborted_offsets_are_compacted_too(machine: Machine) -> None:
    broker = started(machine)
    for number in range(COMMITS):
        transaction(broker, number)
        machine.run(BETWEEN_COMMITS_MS)
        assert log_of(broker).size_bytes < LIMIT
    machine.kill()
    assert offsets(started(machine)) == {0: COMMITS - 2}


@pytest.mark.full
@pytest.mark.parametrize("committed", [True, False])
def test_an_open_transaction_outlives_any_number_of_commits(machine: Machine, *, committed: bool) -> None:
    broker = started(machine)
    commit(broker, 1, 5)
    commit(broker, 1, 6, Producer(8, 0))
    for number in range(COMMITS):
        if number == COMMITS // 4:
            machine.kill()
            broker = started(machine)
            assert list(coordinator(broker).shard.pending.of("g")) == [("t", 1)]
            end(broker, 8, committed=committed)
        commit(broker, 0, number)
        machine.run(BETWEEN_COMMITS_MS)
    assert log_of(broker).size_bytes < LIMIT
    machine.kill()
    assert offsets(started(machine)) == {0: COMMITS - 1, 1: 6 if committed else 5}


def test_a_log_with_one_large_segment_becomes_short(machine: Machine) -> None:
    """Apache Kafka leaves such logs behind."""
    broker = started(machine, offsets_load_buffer_size=str(2**30))
    for number in range(COMMITS):
        commit(broker, 0, number)
    assert (len(log_of(broker).segments), log_of(broker).size_bytes > 4 * LIMIT) == (1, True)
    machine.stop(broker)
    broker = started(machine)
    commit(broker, 1, 5, metadata="larger than a segment" * 100)
    machine.run()
    assert log_of(broker).size_bytes < LIMIT
    machine.kill()
    assert offsets(started(machine)) == {0: COMMITS - 1, 1: 5}


def test_idle_log_with_one_large_segment_is_compacted_too(machine: Machine) -> None:
    broker = started(machine, offsets_load_buffer_size=str(2**30))
    for number in range(COMMITS):
        commit(broker, 0, number)
    machine.stop(broker)
    broker = started(machine, log_cleaner_backoff_ms="500")
    machine.run()
    assert log_of(broker).size_bytes < LIMIT
    machine.kill()
    assert offsets(started(machine)) == {0: COMMITS - 1}


@pytest.mark.ci
def test_markers_with_a_delete_horizon_of_a_day_are_removed_early_too(machine: Machine) -> None:
    """Apache Kafka leaves such markers behind."""
    # Markers are kept for a time that follows the session timeout, so this gives them a horizon of a day.
    broker = started(machine, broker_session_timeout_ms=str(24 * 3600_000))
    for number in range(2 * COMMITS):
        transaction(broker, number)
    machine.run()
    machine.stop(broker)
    broker = started(machine)
    assert len(markers(broker)) == 2 * COMMITS
    for number in range(COMMITS // 4):
        commit(broker, 0, number)
        machine.run(BETWEEN_COMMITS_MS)
    assert log_of(broker).size_bytes < LIMIT


def test_a_marker_is_fsynced_within_seconds(machine: Machine) -> None:
    machine.settings |= WITHOUT_FSYNC
    broker = started(machine)
    transaction(broker, 0)
    assert log_of(broker).persisted_end_offset == 0
    machine.run(MARKER_FLUSH_MS + 1000)
    assert log_of(broker).persisted_end_offset == 2


@pytest.mark.full
def test_followers_compact_and_a_returning_one_still_gets_its_abort_marker() -> None:
    three = Three(offsets_topic_replication_factor="3", **SETTINGS)
    ensure_topics(three.nodes[1])

    def coordinating() -> list[int]:
        return [number for number, node in three.nodes.items() if node.services.groups.runtime.machines]

    def work(broker: Broker) -> list[list[int]]:
        """Return the sizes of the running replicas after each transaction."""
        sizes = []
        for number in range(COMMITS // 2):
            transaction(broker, number)
            three.time.run_until(three.time.now_ms + BETWEEN_COMMITS_MS)
            sizes.append([log_of(node).size_bytes for node in three.nodes.values()])
        return sizes

    three.wait(coordinating)
    (first,) = coordinating()
    leader = three.nodes[first]
    away = leader.metadata.image.topics[CONSUMER_OFFSETS].partitions[0].replicas[1]
    three.wait(lambda: is_open_everywhere(three))
    # A follower gets a transactional offset, and is down when it is aborted.
    commit(leader, 1, 6, Producer(7, 0))
    three.wait(lambda: all(log_of(node).log_end_offset for node in three.nodes.values()))
    three.kill(away)
    end(leader, 7, committed=False)
    work(leader)
    three.start(away)
    # Each replica grows until its markers expire, and then shrinks, at a time of its own.
    latest = work(leader)[-COMMITS // 8 :]
    assert [min(sizes) < LIMIT and max(sizes) < 2 * LIMIT for sizes in zip(*latest, strict=True)] == [True] * 3
    # As the new coordinator, that follower must not have the aborted offset.
    three.kill(first)
    three.wait(coordinating)
    assert coordinating() == [away]
    assert offsets(three.nodes[away]) == {0: COMMITS // 2 - 2}


def coordinated_by_three(**settings: str) -> tuple[Three, Broker, int]:
    """The cluster, its coordinator, and the replica that is elected after it."""
    three = Three(offsets_topic_replication_factor="3", log_cleaner_backoff_ms="100", **SETTINGS, **settings)
    ensure_topics(three.nodes[1])
    three.wait(lambda: any(node.services.groups.runtime.machines for node in three.nodes.values()))
    three.wait(lambda: is_open_everywhere(three))
    first, second, _ = three.nodes[1].metadata.image.topics[CONSUMER_OFFSETS].partitions[0].replicas
    return three, three.nodes[first], second


def is_in_sync(leader: Broker) -> bool:
    return not leader.services.replicas.is_under_replicated((CONSUMER_OFFSETS, 0))


@pytest.mark.full
def test_a_marker_stays_until_a_replica_that_has_returned_can_have_fsynced_it() -> None:
    """Otherwise a replica that loses the marker in a power cut would commit the aborted offset with the next transaction."""
    three, leader, away = coordinated_by_three(**WITHOUT_FSYNC)

    def work(pause_ms: int) -> None:
        for number in range(COMMITS // 8):
            commit(leader, 0, number)
            three.time.run_until(three.time.now_ms + pause_ms)

    commit(leader, 1, 6, Producer(7, 0))
    three.wait(lambda: log_of(three.nodes[away]).persisted_end_offset)
    three.kill(away)
    three.wait(lambda: not is_in_sync(leader))
    end(leader, 7, committed=False)
    transaction(leader, 0)
    work(BETWEEN_COMMITS_MS)
    three.start(away)
    disk = three.machines[away].storage
    three.wait(lambda: (CONSUMER_OFFSETS, 0) in three.nodes[away].logs.logs)
    disk.delay_fsyncs(MARKER_FLUSH_MS)
    three.wait(lambda: is_in_sync(leader))
    work(10)
    assert log_of(three.nodes[away]).persisted_end_offset <= 1
    assert 1 in markers(leader)  # The abort marker is at offset 1.
    work(BETWEEN_COMMITS_MS)
    assert 1 not in markers(leader)


@pytest.mark.full
def test_markers_kept_during_an_outage_are_removed_soon_after_it() -> None:
    """Compaction must not wait until as much has been written again."""
    three, leader, away = coordinated_by_three()
    three.kill(away)
    for number in range(2 * COMMITS):
        transaction(leader, number)
        three.time.run_until(three.time.now_ms + 10)
    assert len(markers(leader)) == 2 * COMMITS
    three.start(away)
    for number in range(COMMITS // 4):
        commit(leader, 0, number)
        three.time.run_until(three.time.now_ms + BETWEEN_COMMITS_MS)
    assert [log_of(node).size_bytes < LIMIT for node in three.nodes.values()] == [True] * 3
