"""Tests of how a newly elected group coordinator loads its log: in steps, rejecting requests meanwhile, and with retries.

`MemoryLog` stands in for `__consumer_offsets`. A load ends only when all that it read is committed (replicated), which the tests
trigger with `world.commit()`. `on_elected` and `on_resigned` tell the manager that this node gained or lost a partition.
"""

from collections.abc import Callable, Iterator

import pytest
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.coordinator.ports import KeyValue
from tinykraft.coordinator.runtime import LOAD_RETRY_MS, RECORDS_PER_STEP
from tinykraft.group.manager import GroupManager
from tinykraft.group.records import offset_record
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest
from tinykraft_wire.protocol.messages.offset_fetch import (
    OffsetFetchRequestGroup,
    OffsetFetchRequestTopics,
    OffsetFetchResponseGroup,
)
from tinykraft_wire.record.batch import BatchHeader

from ..coordinator.memory_log import NODE_ID, MemoryLog


def offset_commit(partition: int, offset: int) -> KeyValue:
    return offset_record("g", "t", partition, OffsetCommitValue(offset=offset, commit_timestamp=0))


class SlowLog(MemoryLog):
    """A log whose next `failures` reads fail, and which keeps commit callbacks in `waiting` until the test runs them."""

    failures = 0

    def __init__(self) -> None:
        super().__init__()
        self.waiting: list[Callable[[], None]] = []
        self.read = 0

    def read_batches(self, partition: int) -> Iterator[tuple[BatchHeader, bytes]]:
        for batch in super().read_batches(partition):
            if self.failures:
                self.failures -= 1
                raise KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, "there is no room for it")
            self.read += 1
            yield batch

    def on_commit(self, partition: int, committed: Callable[[], None]) -> None:
        self.waiting.append(committed)


class World:
    """A coordinator whose partition of `__consumer_offsets` holds `records` offset commits of the group `g`."""

    def __init__(self, records: int = 1) -> None:
        self.clock = SimulatedClock()
        self.log = SlowLog()
        for number in range(records):
            self.log.add([offset_commit(number % 7, number)])
        self.manager = GroupManager(self.clock, Slices(self.clock), Randomness(1), BrokerConfig(SHIPPED), self.log)

    def elect(self) -> None:
        self.manager.on_elected(0)

    def run(self, milliseconds: int = 0) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def commit(self) -> None:
        """Report the log as committed to the loads that wait for that."""
        waiting, self.log.waiting = self.log.waiting, []
        for done in waiting:
            done()

    def fetch(self) -> OffsetFetchResponseGroup:
        topics = [OffsetFetchRequestTopics(name="t", partition_indexes=[0])]
        return self.manager.offset_fetch(OffsetFetchRequestGroup(group_id="g", topics=topics))

    @property
    def listed(self) -> list[str] | ErrorCode:
        """The ids of all groups, or the error; never both."""
        response = self.manager.list_groups(ListGroupsRequest())
        if response.error_code:
            assert response.groups == []
            return ErrorCode(response.error_code)
        return sorted(group.group_id for group in response.groups)

    @property
    def answer(self) -> ErrorCode:
        """The error code that an OffsetFetch gets now."""
        return ErrorCode(self.fetch().error_code)


def test_requests_are_rejected_until_the_log_is_loaded_and_committed() -> None:
    world = World(3 * RECORDS_PER_STEP + 5)
    world.elect()
    assert world.answer is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    assert world.log.read == RECORDS_PER_STEP, "only one step is read before other work runs"
    world.run()
    assert world.log.read == 3 * RECORDS_PER_STEP + 5
    assert world.answer is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "a failover could still take back what was read"
    world.commit()
    (topic,) = world.fetch().topics
    # The records cycle through 7 partitions, so partition 0 has the last multiple of 7.
    assert topic.partitions[0].committed_offset == (3 * RECORDS_PER_STEP + 4) // 7 * 7


def test_list_groups_fails_while_any_partition_is_loading() -> None:
    """One partition is loaded while the other is read, fails and awaits its commit; no response has only half of the groups."""
    world = World(RECORDS_PER_STEP + 1)
    world.log.add([offset_record("other", "t", 0, OffsetCommitValue(offset=1, commit_timestamp=0))], partition=1)
    assert world.listed == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "neither partition has begun to load"
    world.manager.on_elected(1)
    world.commit()
    assert world.listed == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "partition 0 has not begun to load"
    world.elect()
    assert world.listed == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "partition 0 is being read"
    world.log.failures = 1
    world.run()
    assert (world.log.failures, world.listed) == (0, ErrorCode.COORDINATOR_LOAD_IN_PROGRESS), "reading has failed"
    world.run(LOAD_RETRY_MS)
    assert world.listed == ErrorCode.COORDINATOR_LOAD_IN_PROGRESS, "partition 0 is not committed yet"
    world.commit()
    assert world.listed == ["g", "other"]
    world.log.leaders[0] = NODE_ID + 1
    world.manager.on_resigned(0)
    assert world.listed == ["other"], "another node now leads partition 0"


@pytest.mark.parametrize("when", ["while it reads", "while it waits"])
def test_resigning_while_loading_gives_not_coordinator(when: str) -> None:
    world = World(2 * RECORDS_PER_STEP)
    world.elect()
    if when == "while it waits":
        world.run()
    world.manager.on_resigned(0)
    world.run()
    world.commit()
    assert world.answer is ErrorCode.NOT_COORDINATOR


def test_new_election_restarts_the_load() -> None:
    world = World()
    world.elect()
    old = world.log.waiting
    world.log.waiting = []
    world.log.add([offset_commit(0, 55)])
    world.elect()
    for done in old:
        done()
    assert world.answer is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    world.commit()
    assert world.fetch().topics[0].partitions[0].committed_offset == 55


def test_failed_load_is_retried() -> None:
    """On a full disk the partition's log may not exist yet."""
    world = World()
    world.log.failures = 2
    world.elect()
    assert world.answer is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    world.run(LOAD_RETRY_MS)
    assert world.log.waiting == []
    world.run(LOAD_RETRY_MS)
    world.commit()
    assert world.answer is ErrorCode.NONE


def test_failed_load_is_not_retried_after_resigning() -> None:
    world = World()
    world.log.failures = 1
    world.elect()
    world.manager.on_resigned(0)
    world.run(10 * LOAD_RETRY_MS)
    assert (world.log.waiting, world.answer) == ([], ErrorCode.NOT_COORDINATOR)
