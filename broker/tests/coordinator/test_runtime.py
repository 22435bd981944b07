"""The runtime with a machine that notes what it is told. Loading in steps is tested with groups (`group/test_loading.py`)."""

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


class Notes:
    """A state machine."""

    def __init__(self, journal: Journal) -> None:
        self.journal = journal
        self.told: list[object] = []

    def replay(self, record: Record, producer_id: int) -> None:
        self.told.append((record.offset, record.key, record.value, producer_id))

    def replay_marker(self, producer_id: int, *, committed: bool) -> None:
        self.told.append((producer_id, committed))

    def on_loaded(self) -> Iterator[None]:
        yield
        self.told.append("loaded")

    def on_unloaded(self) -> None:
        self.told.append("unloaded")


class World:
    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.log = MemoryLog()
        self.runtime = CoordinatorRuntime(self.log, Slices(self.clock), Notes)

    def elect(self, epoch: int = 0) -> Notes:
        self.runtime.on_elected(0, epoch)
        self.clock.run_until(self.clock.now_ms)
        return self.runtime.find("any")


@pytest.fixture
def world() -> World:
    return World()


def test_a_load_replays_what_the_writes_have_replayed(world: World) -> None:
    first = world.elect()
    first.journal.write([(b"a", b"1"), (b"b", None)])
    first.journal.write([(b"a", b"2")], producer=Producer(7, 0))
    first.journal.write_marker(7, lambda: world.log.add_marker(7, committed=False), lambda code: None, committed=False)
    replayed = [(0, b"a", b"1", -1), (1, b"b", None, -1), (2, b"a", b"2", 7), (7, False)]
    second = world.elect(epoch=3)
    assert first.told == ["loaded", *replayed, "unloaded"]
    assert (second.told, second.journal.epoch) == ([*replayed, "loaded"], 3)


def test_batches_that_compaction_has_emptied_say_nothing(world: World) -> None:
    world.log.add([(b"a", b"1")], producer=Producer(7, 0))
    world.log.add_marker(7, committed=True)
    world.log.partitions[0] = [(header._replace(records_count=0), empty_batch(header)) for header, _ in world.log.partitions[0]]
    assert world.elect().told == ["loaded"]


def test_nobody_is_served_before_the_machine_is_ready(world: World) -> None:
    world.runtime.on_elected(0, 0)
    with pytest.raises(KafkaError, match="COORDINATOR_LOAD_IN_PROGRESS"):
        world.runtime.find("any")
    assert (world.runtime.loads(0), world.runtime.is_loading) == (True, True)
    world.clock.run_until(0)
    assert (world.runtime.loads(0), world.runtime.is_loading) == (False, False)


def test_a_refused_write_changes_nothing(world: World) -> None:
    machine = world.elect()
    world.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
    code = machine.journal.write([(b"a", b"1")], machine.told.append, apply=lambda: machine.told.append("applied"))
    assert machine.told == ["loaded", code]
    assert code is ErrorCode.COORDINATOR_NOT_AVAILABLE


def test_a_write_that_takes_too_long_stays_and_reads_wait_for_it(world: World) -> None:
    machine = world.elect()
    world.log.hold = True
    machine.journal.write([(b"a", b"1")], machine.told.append)
    machine.journal.on_commit(lambda: machine.told.append("committed"))
    world.log.release(ErrorCode.REQUEST_TIMED_OUT)
    machine.journal.write([], machine.told.append)
    assert machine.told[1:] == [(0, b"a", b"1", -1), ErrorCode.COORDINATOR_NOT_AVAILABLE]
    world.log.release()
    assert machine.told[3:] == ["committed", ErrorCode.NONE]


def test_nobody_is_called_between_an_append_and_its_replay(world: World) -> None:
    """An append can move the high watermark, and whoever waited for that may decide and write."""
    machine = world.elect()
    world.log.hold = True
    machine.journal.write([(b"a", b"1")], machine.told.append)
    machine.journal.on_commit(lambda: machine.told.append("committed"))
    world.log.hold = False
    machine.journal.write([(b"a", b"2")])
    world.clock.run_until(0)
    assert machine.told[2:] == [(1, b"a", b"2", -1), "committed", ErrorCode.NONE]


def test_a_machine_of_an_earlier_epoch_does_nothing_more(world: World) -> None:
    machine = world.elect()
    journal, told = machine.journal, machine.told
    world.log.hold = True
    journal.write([(b"a", b"1")], told.append)
    journal.on_commit(lambda: told.append("committed"))
    journal.after(10, lambda: told.append("set before"))
    world.runtime.on_elected(0, 1)
    journal.after(10, lambda: told.append("set after"))
    world.log.release()
    journal.write([(b"a", b"2")], told.append)
    world.clock.run_until(100)
    assert told[2:] == ["unloaded", ErrorCode.NOT_COORDINATOR, ErrorCode.NOT_COORDINATOR]
    assert world.log.batches == [[(b"a", b"1")]]


def test_a_timer_fires_once_unless_it_is_cancelled(world: World) -> None:
    machine = world.elect()
    fired, cancelled = (machine.journal.after(10, lambda: machine.told.append(world.clock.now_ms)) for _ in range(2))
    cancelled.cancel()
    world.clock.run_until(100)
    fired.cancel()
    assert machine.told == ["loaded", 10]
