"""Tests of `DiskWatch`, which fails the log directory when fsyncs hang, but not when they are merely slow.

The watch looks at the disk every `CHECK_MS`, and reports it when fsyncs are waiting and none has completed for `HANGS_MS`. A lane
is a separate fsync queue: the partitions have one, and the metadata quorum another.
"""

import errno

import pytest
from tinykraft.clock.simulated import NodeClock, SimulatedClock
from tinykraft.log.failure import LogDirFailure
from tinykraft.node.disk_watch import CHECK_MS, HANGS_MS, DiskWatch
from tinykraft.storage.port import Lane
from tinykraft.storage.simulated import SimulatedStorage


class World:
    """A simulated disk with one file and a running `DiskWatch`, whose reports are collected in `failures`."""

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.process = NodeClock(self.clock)
        self.storage = SimulatedStorage(self.process)
        self.storage.make_directory("/data")
        self.file = self.storage.open("/data/log")
        self.failures: list[LogDirFailure] = []
        self.watch = DiskWatch(self.storage, self.process, "/data", self.failures.append)
        self.watch.start()

    def run(self, milliseconds: int) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def fsync(self, delay_ms: int, lane: Lane = Lane.PARTITIONS) -> None:
        """Start an fsync that takes `delay_ms`."""
        self.storage.fsync_delay_ms = delay_ms
        self.storage.fsync_soon([self.file], lambda error: None, lane=lane)


@pytest.fixture
def world() -> World:
    return World()


def test_idle_disk_is_not_reported(world: World) -> None:
    world.run(10 * HANGS_MS)
    world.fsync(HANGS_MS - CHECK_MS)
    world.run(10 * HANGS_MS)
    assert world.failures == []


def test_hanging_fsync_is_reported_once(world: World) -> None:
    world.run(5 * HANGS_MS)
    world.fsync(100 * HANGS_MS)
    world.run(HANGS_MS - CHECK_MS)
    assert world.failures == []
    world.run(2 * CHECK_MS)
    (failure,) = world.failures
    assert failure.errno == errno.ETIMEDOUT
    assert str(failure.strerror).startswith("no fsync completed for 120 s: the disk hangs on /data")
    world.run(10 * HANGS_MS)
    assert len(world.failures) == 1


def test_queue_of_slow_fsyncs_is_not_reported(world: World) -> None:
    """Each fsync completes within the limit, although the whole queue takes much longer."""
    for _ in range(20):
        world.fsync(HANGS_MS // 2)
    world.run(11 * HANGS_MS)
    assert (world.failures, world.storage.fsyncs(Lane.PARTITIONS).waiting) == ([], 0)


def test_hanging_fsync_lane_is_reported_while_another_makes_progress(world: World) -> None:
    world.fsync(100 * HANGS_MS, Lane.QUORUM)
    for _ in range(HANGS_MS // CHECK_MS + 2):
        world.fsync(1)
        world.run(CHECK_MS)
    assert len(world.failures) == 1


def test_stopped_watch_reports_nothing(world: World) -> None:
    world.fsync(100 * HANGS_MS)
    world.watch.stop()
    world.run(10 * HANGS_MS)
    assert world.failures == []


@pytest.mark.parametrize(("fsync_ms", "failures"), [(2 * CHECK_MS, 0), (1000 * HANGS_MS, 1)])
def test_freeze_does_not_count_as_waiting_for_the_disk(world: World, fsync_ms: int, failures: int) -> None:
    world.fsync(fsync_ms)
    world.process.pause()
    world.run(100 * HANGS_MS)
    world.process.resume()
    world.run(HANGS_MS - 2 * CHECK_MS)
    assert world.failures == []
    world.run(CHECK_MS)
    assert len(world.failures) == failures
