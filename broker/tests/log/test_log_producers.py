"""Tests that long work on a log (rebuilding producer state, snapshots, expiry, retention) is done in small steps.

The steps are spread over iterations (turns) of the event loop, and no caller may see a half-finished state.

`Node` is one broker's replica manager (id `NODE`) on a simulated disk. `node.agree(record)` commits a metadata record,
`node.clock.step()` runs one callback, and `node.turn()` runs all that are due now, including further steps. Slices are the same
steps. A truncation rebuilds the producer state by replaying batches from a checkpoint, an earlier copy of that state.
"""

import errno
import random
from itertools import pairwise

import pytest
from tinykraft.clock.simulated import WALL_START_MS
from tinykraft.clock.slices import STEPS_PER_TURN
from tinykraft.log import local_log, producer_recovery, producer_snapshot, producer_state
from tinykraft.log.local_log import SEGMENTS_PER_STEP
from tinykraft.log.producer_state import ProducerState
from tinykraft.log.transactions import TxnMarker
from tinykraft.storage.port import ReadError
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord
from tinykraft_wire.record.batch import patch
from tinykraft_wire.record.builder import build_batch

from ..replication.node import NODE, Node, topic_id

BATCHES, PRODUCERS = 200, 10


@pytest.fixture(autouse=True)
def small_steps(monkeypatch):
    """Shrink the steps, so that a small log needs many of them."""
    monkeypatch.setattr(producer_recovery, "BATCHES_PER_STEP", 2)
    monkeypatch.setattr(producer_state, "PRODUCERS_PER_STEP", 2)
    monkeypatch.setattr(producer_snapshot, "PRODUCERS_PER_STEP", 2)
    monkeypatch.setattr(local_log, "SNAPSHOT_AT_ONCE_MAX", 3)


@pytest.fixture
def replayed(monkeypatch):
    """Collects the base offset of every batch that is applied to a producer state."""
    offsets, update = [], ProducerState.update

    def counted(state, header, batch=None):
        offsets.append(header.base_offset)
        return update(state, header, batch)

    monkeypatch.setattr(ProducerState, "update", counted)
    return offsets


def produced(producer_id, sequence, timestamp=WALL_START_MS, **options):
    """Return a batch of one record from this idempotent producer."""
    return build_batch([(b"k", b"v")], timestamp, producer_id=producer_id, producer_epoch=0, base_sequence=sequence, **options)


def filled(batches=BATCHES, producers=PRODUCERS):
    """Return a node and its leaderless partition, which holds batches of `producers` producers in round-robin order."""
    node = Node()
    node.create(replicas=[NODE, 2], isr=[NODE], leader=-1)
    partition = node.replicas.find("t", 0)
    for number in range(batches):
        partition.log.append_as_leader(produced(number % producers, number // producers), 0, WALL_START_MS)
    node.turn()
    return node, partition


def elect(node):
    """Make the node the leader of its partition."""
    node.agree(PartitionChangeRecord(partition_id=0, topic_id=topic_id(1), leader=NODE))


def comparable(state):
    """Return the producer state in a form that can be compared."""
    entries = {
        producer_id: (entry.epoch, list(entry.batches), entry.coordinator_epoch, entry.txn_first_offset)
        for producer_id, entry in state.items()
    }
    return entries, state.transactions.open


def test_a_truncation_replays_a_bounded_number_of_batches_in_each_turn(replayed):
    node, partition = filled()
    replayed.clear()
    partition.truncate_to(BATCHES - 3)
    counts = [0, len(replayed)]
    while partition.log.is_rebuilding_producers:
        assert node.clock.step()
        counts.append(len(replayed))
    assert max(after - before for before, after in pairwise(counts)) <= 2 * STEPS_PER_TURN
    assert comparable(partition.log.producers) == comparable(filled(BATCHES - 3)[1].log.producers)


def test_a_truncation_replays_only_from_the_last_checkpoint_before_it(monkeypatch, replayed):
    monkeypatch.setattr(producer_state, "CHECKPOINT_OFFSETS", 30)
    node, partition = filled()
    replayed.clear()
    partition.truncate_to(170)
    node.turn()
    assert replayed == list(range(150, 170))
    assert comparable(partition.log.producers) == comparable(filled(170)[1].log.producers)


def test_cutting_off_batches_without_a_producer_replays_nothing(replayed):
    _, partition = filled()
    partition.log.append_as_leader(build_batch([(b"k", b"v")], WALL_START_MS), 0, WALL_START_MS)
    replayed.clear()
    partition.truncate_to(BATCHES)
    assert (partition.log.is_rebuilding_producers, replayed, len(partition.log.producers)) == (False, [], PRODUCERS)


def test_a_leader_refuses_clients_until_its_producers_are_rebuilt():
    node, partition = filled()
    partition.truncate_to(BATCHES - 1)
    elect(node)
    # Retries of the last two batches: the truncation has kept the first, and removed the second.
    kept, cut = (produced(number, BATCHES // PRODUCERS - 1) for number in (PRODUCERS - 2, PRODUCERS - 1))
    with pytest.raises(KafkaError) as refusal:
        node.replicas.append(partition, cut, 1)
    assert refusal.value.code is ErrorCode.NOT_LEADER_OR_FOLLOWER
    assert (partition.last_stable_offset, partition.log.is_rebuilding_producers) == (0, True)
    assert partition.leading(for_follower=True) is partition.leader  # Followers are served during the rebuild.
    node.turn()
    assert [node.replicas.append(partition, batch, 1).duplicate for batch in (kept, cut)] == [True, False]
    assert partition.last_stable_offset == BATCHES


def test_reading_producers_during_a_rebuild_completes_it_first():
    _, partition = filled()
    partition.truncate_to(BATCHES - 3)
    assert partition.log.is_rebuilding_producers
    assert comparable(partition.log.producers) == comparable(filled(BATCHES - 3)[1].log.producers)


def test_append_during_a_rebuild_is_not_replayed_a_second_time():
    """The rebuild has not reached the active segment yet. If it met the marker, the abort would never be indexed."""
    _, partition = filled()
    log = partition.log
    log.append_as_leader(produced(PRODUCERS, 0, transactional=True), 0, WALL_START_MS)
    log.roll(WALL_START_MS)
    log.append_as_leader(produced(0, BATCHES // PRODUCERS), 0, WALL_START_MS)
    log.roll(WALL_START_MS)
    partition.truncate_to(BATCHES + 1)
    assert log.is_rebuilding_producers
    marker = TxnMarker(PRODUCERS, 0, 0, committed=False).batch(WALL_START_MS)
    log.append_as_follower(b"".join(patch(marker, BATCHES + 1, 0)))
    assert [aborted.first_offset for aborted in log.aborted_among(range(BATCHES + 2))] == [BATCHES]


def test_a_clean_stop_does_not_wait_for_the_rebuild_and_leaves_no_wrong_snapshot(replayed):
    node, partition = filled()
    partition.truncate_to(BATCHES - 3)
    replayed.clear()
    node.logs.close(clean=True)
    node.turn()
    assert replayed == []
    node.start()
    assert node.logs.clean
    assert comparable(node.replicas.find("t", 0).log.producers) == comparable(filled(BATCHES - 3)[1].log.producers)


def test_a_read_error_during_the_rebuild_takes_the_partition_offline(monkeypatch):
    node, partition = filled()
    partition.truncate_to(BATCHES - 3)

    def unreadable(*arguments):
        raise ReadError(errno.EIO, "bad sector", "t-0")

    monkeypatch.setattr(ProducerState, "update", unreadable)
    node.turn()
    assert (node.replicas.partitions, node.failures) == ({}, [])


@pytest.mark.parametrize("seed", range(5))
def test_producer_state_after_random_truncations_equals_the_state_at_that_offset(monkeypatch, seed):
    monkeypatch.setattr(producer_state, "CHECKPOINT_OFFSETS", 7)
    rng = random.Random(seed)
    node, partition = filled(0)
    log = partition.log

    def now():
        entries, open_transactions = comparable(log.producers)
        # A snapshot on disk has only the last batch of each producer.
        return {key: (epoch, last[-1:], *rest) for key, (epoch, last, *rest) in entries.items()}, dict(open_transactions)

    history = [now()]  # `history[n]` is the expected state at the log end offset n.
    for _ in range(25):
        for _ in range(rng.randrange(30)):
            producer_id = rng.randrange(6)
            entry = log.producers.producers.get(producer_id)
            if producer_id in log.producers.transactions.open and rng.random() < 0.4:
                log.append_marker(TxnMarker(producer_id, 0, 0, committed=rng.random() < 0.5), 0, WALL_START_MS)
            else:
                batch = produced(producer_id, entry.last_sequence + 1 if entry else 0, transactional=producer_id < 3)
                log.append_as_leader(batch, 0, WALL_START_MS)
            history.append(now())
            if rng.random() < 0.03:
                log.roll(WALL_START_MS)
        for _ in range(rng.randint(1, 2)):
            log.truncate_to(max(0, log.log_end_offset - rng.randrange(15)))
            for _ in range(rng.randrange(3)):
                node.clock.step()
        node.turn()
        del history[log.log_end_offset + 1 :]
        assert now() == history[-1]


def snapshots(node):
    return [name for name in node.storage.list_directory("/data/t-0") if name.endswith(".snapshot")]


def test_the_snapshot_of_a_roll_is_written_in_slices_as_of_the_roll():
    node, partition = filled(producers=BATCHES)
    expected = producer_snapshot.encode(partition.log.producers)
    partition.log.roll(WALL_START_MS)
    assert snapshots(node) == []
    for producer_id, sequence in ((BATCHES - 1, 1), (BATCHES, 0)):
        partition.log.append_as_leader(produced(producer_id, sequence), 0, WALL_START_MS)
    node.turn()
    assert node.storage.read(f"/data/t-0/{BATCHES:020}.snapshot") == expected


def test_a_snapshot_is_not_written_when_a_truncation_has_overtaken_it():
    node, partition = filled(producers=BATCHES)
    partition.log.roll(WALL_START_MS)
    partition.truncate_to(BATCHES - 1)
    node.turn()
    assert (snapshots(node), len(partition.log.producers)) == ([], BATCHES - 1)


def test_producers_expire_in_slices_and_one_that_writes_meanwhile_stays():
    node, partition = filled(producers=BATCHES)
    node.settle(5000)
    node.logs.expire_producers(1000)
    node.clock.step()
    assert len(partition.log.producers) >= BATCHES - 2 * (STEPS_PER_TURN + 1)
    partition.log.append_as_leader(produced(BATCHES - 1, 1, node.clock.wall_ms()), 0, node.clock.wall_ms())
    node.turn()
    assert list(partition.log.producers.producers) == [BATCHES - 1]


def many_segments():
    node, partition = filled(0)
    elect(node)
    for number in range(3 * SEGMENTS_PER_STEP):
        node.replicas.append(partition, produced(0, number), 1)
        partition.log.roll(WALL_START_MS)
    node.settle()
    return node, partition


def test_retention_drops_a_bounded_number_of_segments_in_one_step():
    node, partition = many_segments()
    node.set("retention.ms", "1")
    node.replicas.apply_retention()
    assert partition.log.log_start_offset == SEGMENTS_PER_STEP
    node.turn()
    assert partition.log.log_start_offset == 3 * SEGMENTS_PER_STEP


@pytest.mark.parametrize("is_interrupted", [False, True])
def test_deleted_records_are_gone_at_once_and_their_segments_in_slices(is_interrupted):
    node, partition = many_segments()
    start = 3 * SEGMENTS_PER_STEP - 1
    node.replicas.delete_before(partition, start)
    assert (partition.log.log_start_offset, partition.log.segments[0].base_offset) == (start, SEGMENTS_PER_STEP)
    if is_interrupted:
        node.logs.close(clean=True)
        node.start()
        node.replicas.apply_retention()
    node.turn()
    log = node.replicas.find("t", 0).log
    assert (log.log_start_offset, log.segments[0].base_offset) == (start, start)
