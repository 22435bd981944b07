"""Tests of `CoordinatorRuntime`, which replays an internal topic into a state machine and writes that machine's records.

Incremental loading is tested in `group/test_loading.py`.

When this node is elected leader of a partition, the runtime creates a state machine and replays the partition into it. The
machine writes through its `Journal`: `write(records, done)` appends and replays them at once, and calls `done(error_code)` after
the commit. `on_commit` waits for all writes so far, and `after` sets a timer. A marker ends a producer's transaction. `MemoryLog`
stands in for the topic: `refuse` fails the next append, and `hold` delays commits until `release(code)`.
"""

from collections.abc import Iterator

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.coordinator.journal import Journal, Producer
from tinykraft.coordinator.runtime import CoordinatorRuntime
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.builder import empty_batch
from tinykraft_wire.record.records import Record

from .memory_log import MemoryLog


class RecordingMachine:
    """A state machine that records every call in `events`.

    A record becomes (offset, key, value, producer id or -1), and a marker (producer id, committed). Tests also append the
    outcomes of their writes there.
    """

    def __init__(self, journal: Journal) -> None:
        self.journal = journal
        self.events: list[object] = []

    def replay(self, record: Record, producer_id: int) -> None:
        self.events.append((record.offset, record.key, record.value, producer_id))

    def replay_marker(self, producer_id: int, *, committed: bool) -> None:
        self.events.append((producer_id, committed))

    def on_loaded(self) -> Iterator[None]:
        yield
        self.events.append("loaded")

    def on_unloaded(self) -> None:
        self.events.append("unloaded")


class World:
    """A runtime on an in-memory log with one partition, and a simulated clock."""

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.log = MemoryLog()
        self.runtime = CoordinatorRuntime(self.log, Slices(self.clock), RecordingMachine)

    def elect(self, epoch: int = 0) -> RecordingMachine:
        """Make this node the partition's leader, finish the load, and return the new state machine."""
        self.runtime.on_elected(0, epoch)
        self.clock.run_until(self.clock.now_ms)
        return self.runtime.find("any")


@pytest.fixture
def world() -> World:
    return World()


def test_loading_replays_the_same_events_as_the_original_writes(world: World) -> None:
    first = world.elect()
    first.journal.write([(b"a", b"1"), (b"b", None)])
    first.journal.write([(b"a", b"2")], producer=Producer(7, 0))
    first.journal.write_marker(7, lambda: world.log.add_marker(7, committed=False), lambda code: None, committed=False)
    replayed = [(0, b"a", b"1", -1), (1, b"b", None, -1), (2, b"a", b"2", 7), (7, False)]
    second = world.elect(epoch=3)
    assert first.events == ["loaded", *replayed, "unloaded"]
    assert (second.events, second.journal.epoch) == ([*replayed, "loaded"], 3)


def test_batches_emptied_by_compaction_are_skipped(world: World) -> None:
    world.log.add([(b"a", b"1")], producer=Producer(7, 0))
    world.log.add_marker(7, committed=True)
    world.log.partitions[0] = [(header._replace(records_count=0), empty_batch(header)) for header, _ in world.log.partitions[0]]
    assert world.elect().events == ["loaded"]


def test_requests_are_rejected_while_loading(world: World) -> None:
    world.runtime.on_elected(0, 0)
    with pytest.raises(KafkaError, match="COORDINATOR_LOAD_IN_PROGRESS"):
        world.runtime.find("any")
    assert (world.runtime.loads(0), world.runtime.is_loading) == (True, True)
    world.clock.run_until(0)
    assert (world.runtime.loads(0), world.runtime.is_loading) == (False, False)


def test_a_refused_write_changes_nothing(world: World) -> None:
    machine = world.elect()
    world.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
    code = machine.journal.write([(b"a", b"1")], machine.events.append, apply=lambda: machine.events.append("applied"))
    assert machine.events == ["loaded", code]
    assert code is ErrorCode.COORDINATOR_NOT_AVAILABLE


def test_timed_out_write_stays_in_the_log_and_reads_wait_for_its_commit(world: World) -> None:
    machine = world.elect()
    world.log.hold = True
    machine.journal.write([(b"a", b"1")], machine.events.append)
    machine.journal.on_commit(lambda: machine.events.append("committed"))
    world.log.release(ErrorCode.REQUEST_TIMED_OUT)
    machine.journal.write([], machine.events.append)
    assert machine.events[1:] == [(0, b"a", b"1", -1), ErrorCode.COORDINATOR_NOT_AVAILABLE]
    world.log.release()
    assert machine.events[3:] == ["committed", ErrorCode.NONE]


def test_no_callback_runs_between_an_append_and_its_replay(world: World) -> None:
    """An append can advance the high watermark, and the callbacks that wait for it may read the state and write."""
    machine = world.elect()
    world.log.hold = True
    machine.journal.write([(b"a", b"1")], machine.events.append)
    machine.journal.on_commit(lambda: machine.events.append("committed"))
    world.log.hold = False
    machine.journal.write([(b"a", b"2")])
    world.clock.run_until(0)
    assert machine.events[2:] == [(1, b"a", b"2", -1), "committed", ErrorCode.NONE]


def test_machine_of_an_earlier_epoch_can_neither_write_nor_run_timers(world: World) -> None:
    machine = world.elect()
    journal, events = machine.journal, machine.events
    world.log.hold = True
    journal.write([(b"a", b"1")], events.append)
    journal.on_commit(lambda: events.append("committed"))
    journal.after(10, lambda: events.append("set before"))
    world.runtime.on_elected(0, 1)
    journal.after(10, lambda: events.append("set after"))
    world.log.release()
    journal.write([(b"a", b"2")], events.append)
    world.clock.run_until(100)
    assert events[2:] == ["unloaded", ErrorCode.NOT_COORDINATOR, ErrorCode.NOT_COORDINATOR]
    assert world.log.batches == [[(b"a", b"1")]]


def test_a_timer_fires_once_unless_it_is_cancelled(world: World) -> None:
    machine = world.elect()
    fired, cancelled = (machine.journal.after(10, lambda: machine.events.append(world.clock.now_ms)) for _ in range(2))
    cancelled.cancel()
    world.clock.run_until(100)
    fired.cancel()
    assert machine.events == ["loaded", 10]
