"""Tests of removing many committed offsets after a topic's deletion, a group's deletion or expiry.

The work is spread over many iterations (turns) of the event loop, and must respect commits that arrive in between.

One step of that work removes `PER_STEP` offsets, and one turn runs at most `STEPS_PER_TURN` steps, which is called a slice.
`MemoryLog` stands in for `__consumer_offsets`: `uncommitted(0).stop` is its end offset, `refuse` fails the next append, and
`hold` delays commits until `release()`. A shard is the state in memory of one partition of that topic.
"""

import uuid
from dataclasses import replace
from types import SimpleNamespace

import pytest
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import WALL_START_MS, SimulatedClock
from tinykraft.clock.slices import STEPS_PER_TURN, Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.coordinator.journal import NO_PRODUCER, Producer
from tinykraft.group import cleanup, manager
from tinykraft.group.manager import GroupManager
from tinykraft.group.records import offset_record
from tinykraft.metadata.image import MetadataImage
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_groups import DeleteGroupsRequest
from tinykraft_wire.protocol.messages.group_records import OffsetCommitValue
from tinykraft_wire.protocol.messages.list_groups import ListGroupsRequest
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
)
from tinykraft_wire.protocol.messages.offset_fetch import OffsetFetchRequestGroup, OffsetFetchRequestTopics

from ..coordinator.memory_log import MemoryLog

OFFSETS, PER_STEP = 300, 3
OLD, NEW, KEPT = (uuid.UUID(int=number) for number in (1, 2, 3))  # Topic ids: "t", "t" created again, and the others.
CHECK_MS, MONTH_MS = 600_000, 30 * 86_400_000  # The interval of the expiry check, and an age beyond the retention.
ONE_OR_MANY_GROUPS = pytest.mark.parametrize("groups", [1, OFFSETS // 2])


@pytest.fixture(autouse=True)
def small_steps(monkeypatch):
    """Make every step handle only `PER_STEP` offsets, so that the work takes many turns."""
    monkeypatch.setattr(cleanup, "STEP_COST", PER_STEP * cleanup.TOMBSTONE_COST)
    monkeypatch.setattr(manager, "DELETED_AT_ONCE_MAX", PER_STEP)
    monkeypatch.setattr(manager, "DELETED_PER_STEP", PER_STEP)


class World:
    """A coordinator with `OFFSETS` offsets of the topic `t`. `last` is the (group, partition) that work reaches last."""

    def __init__(self, groups=1, age_ms=0):
        self.clock, self.log = SimulatedClock(), MemoryLog()
        self.topics = {"__consumer_offsets": KEPT, "t": OLD, "kept": KEPT}
        self.groups = [f"g{number}" for number in range(groups)]
        value = OffsetCommitValue(offset=1, commit_timestamp=WALL_START_MS - age_ms, topic_id=OLD)
        self.log.add([offset_record(group, "t", index, value) for group in self.groups for index in range(OFFSETS // groups)])
        self.last = self.groups[-1], OFFSETS // groups - 1
        self.manager = GroupManager(
            self.clock, Slices(self.clock), Randomness(1), BrokerConfig(SHIPPED), self.log, image=self.image
        )
        self.manager.start()
        self.elect()

    def image(self):
        return replace(
            MetadataImage(), topics={name: SimpleNamespace(topic_id=topic_id) for name, topic_id in self.topics.items()}
        )

    def elect(self):
        """Make the coordinator load its log, as after a failover."""
        self.manager.on_elected(0)
        self.run()

    def run(self, milliseconds=0):
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def most_written_in_a_turn(self, begin):
        """Call `begin`, run the background work, and return the most records that one turn appended."""
        ends = [self.log.uncommitted(0).stop]
        begin()
        most = 0
        while True:
            ends.append(self.log.uncommitted(0).stop)
            most = max(most, ends[-1] - ends[-2])
            if self.clock.next_ms() != self.clock.now_ms:
                return most
            self.clock.step()

    def delete_topic(self):
        del self.topics["t"]
        self.manager.forget_topic("t")

    def commit(self, group, index, offset, topic="t", producer=NO_PRODUCER, topic_id=None):
        partitions = [OffsetCommitRequestPartition(partition_index=index, committed_offset=offset)]
        topics = [OffsetCommitRequestTopic(name=topic, topic_id=topic_id or self.topics[topic], partitions=partitions)]
        responses = []
        self.manager.offset_commit(OffsetCommitRequest(group_id=group, topics=topics), 9, responses.append, producer)
        return ErrorCode(responses[0].topics[0].partitions[0].error_code)

    def end_transaction(self, producer_id, *, committed):
        def append():
            self.log.add_marker(producer_id, committed=committed)

        self.manager.complete_transaction(0, producer_id, committed=committed, append=append, done=lambda code: None)

    def fetched(self):
        """Return the offsets that clients see, by (group, topic, partition)."""
        return {
            (group, topic.name, partition.partition_index): partition.committed_offset
            for group in self.groups
            for topic in self.manager.offset_fetch(OffsetFetchRequestGroup(group_id=group, topics=None)).topics
            for partition in topic.partitions
        }

    def fetched_by_name(self, index):
        """Return the offset of "g0" in a partition of "t" as before OffsetFetch 10, with and without `require_stable`."""
        request = OffsetFetchRequestGroup(group_id="g0", topics=[OffsetFetchRequestTopics(name="t", partition_indexes=[index])])
        responses = []
        self.manager.offset_fetch_stable(request, responses.append)
        responses.append(self.manager.offset_fetch(request))
        return [response.topics[0].partitions[0].committed_offset for response in responses]

    def stored(self):
        """Return the offsets in the log, including hidden ones.

        It reloads the coordinator without any topic metadata, so that no offset is hidden as that of a deleted topic.
        """
        self.topics = {}
        self.elect()
        return self.fetched()

    def listed(self):
        return [group.group_id for group in self.manager.list_groups(ListGroupsRequest()).groups]


@ONE_OR_MANY_GROUPS
def test_the_offsets_of_a_deleted_topic_are_hidden_at_once_and_removed_in_slices(groups):
    world = World(groups)
    world.commit("g0", 0, 5, "kept")
    world.run()

    def delete():
        world.delete_topic()
        assert world.fetched() == {("g0", "kept", 0): 5}

    assert world.most_written_in_a_turn(delete) <= PER_STEP * STEPS_PER_TURN
    assert world.stored() == {("g0", "kept", 0): 5}


@ONE_OR_MANY_GROUPS
def test_a_topic_that_is_created_again_keeps_its_new_offsets(groups):
    world = World(groups)
    world.delete_topic()
    world.topics["t"] = NEW
    group, index = world.last
    assert world.commit(group, index, 7) is ErrorCode.NONE
    assert world.fetched() == {(group, "t", index): 7}
    world.run()
    assert world.stored() == {(group, "t", index): 7}


def test_second_topic_deletion_removes_offsets_committed_after_the_first():
    world = World()
    world.delete_topic()
    world.topics["t"] = NEW
    world.commit("g0", 0, 7)
    world.commit(*world.last, 7)
    world.delete_topic()
    world.run()
    assert world.stored() == {}


@pytest.mark.parametrize("committed", [True, False])
def test_transactions_around_a_deletion_bring_no_old_offset_back(committed):
    world = World()
    world.commit("g0", OFFSETS, 3, producer=Producer(1, 0))
    world.delete_topic()
    world.topics["t"] = NEW
    world.commit(*world.last, 7, producer=Producer(2, 0))
    world.end_transaction(1, committed=True)
    assert world.fetched() == {}
    world.run()
    world.end_transaction(2, committed=committed)
    assert world.stored() == ({("g0", "t", OFFSETS - 1): 7} if committed else {})


@pytest.mark.parametrize("is_created_again", [False, True])
def test_the_next_coordinator_completes_a_deletion(is_created_again):
    world = World()
    world.delete_topic()
    expected = {}
    if is_created_again:
        world.topics["t"] = NEW
        world.commit("g0", 100, 7)
        expected = {("g0", "t", 100): 7}
    world.manager.on_resigned(0)
    written = world.log.uncommitted(0).stop
    world.run()
    assert world.log.uncommitted(0).stop == written < 2 * OFFSETS
    world.elect()
    assert world.stored() == expected


def test_the_next_coordinator_removes_a_deleted_topics_offsets_that_have_no_topic_id():
    world = World()
    world.delete_topic()
    world.run()
    # The record of an offset with its own retention time has no topic id. These were written before their topic's deletion.
    value = OffsetCommitValue(offset=5, commit_timestamp=WALL_START_MS, expire_timestamp=WALL_START_MS + MONTH_MS)
    world.log.add([offset_record("g0", topic, 0, value) for topic in ("t", "kept")])
    world.elect()
    world.topics["t"] = NEW
    assert world.fetched() == world.stored() == {("g0", "kept", 0): 5}


def test_a_transaction_that_outlasts_a_failover_gives_the_new_topic_no_old_offset():
    world = World()
    world.commit("g0", OFFSETS, 3, producer=Producer(1, 0))
    world.manager.on_resigned(0)
    world.topics["t"] = NEW
    world.elect()
    world.end_transaction(1, committed=True)
    assert world.fetched_by_name(OFFSETS) == [-1, -1]
    assert world.fetched() == {}


def test_a_commit_that_is_written_after_its_topics_deletion_gives_the_new_topic_no_offset():
    """A TxnOffsetCommit looks up its topic, and then waits for the transaction coordinator before it is written."""
    world = World()
    world.delete_topic()
    world.run()
    world.commit("g0", 0, 3, producer=Producer(1, 0), topic_id=OLD)
    world.end_transaction(1, committed=True)
    assert world.fetched_by_name(0) == [-1, -1]
    world.topics["t"] = NEW
    assert world.fetched_by_name(0) == [-1, -1]
    assert world.fetched() == {}
    world.commit("g0", 0, 7)
    assert world.fetched_by_name(0) == [7, 7]


def test_tombstones_that_the_log_refuses_are_written_later():
    world = World()
    world.log.refuse = ErrorCode.NOT_ENOUGH_REPLICAS
    world.delete_topic()
    world.run()
    assert (world.fetched(), world.log.uncommitted(0).stop) == ({}, OFFSETS)
    world.run(cleanup.RETRY_MS)
    assert world.stored() == {}


def test_the_removal_waits_for_followers(monkeypatch):
    monkeypatch.setattr(cleanup, "UNCOMMITTED_MAX", 10)
    world = World()
    world.log.hold = True
    world.delete_topic()
    world.run()
    assert 10 < len(world.log.uncommitted(0)) <= 10 + PER_STEP
    world.log.release()
    world.run()
    assert world.stored() == {}


@ONE_OR_MANY_GROUPS
def test_offsets_expire_in_slices_and_one_that_is_committed_meanwhile_stays(groups):
    world = World(groups, MONTH_MS)
    group, index = world.last

    def check():
        world.clock.step()
        assert world.clock.now_ms == CHECK_MS
        world.commit(group, index, 7)

    assert world.most_written_in_a_turn(check) <= PER_STEP * STEPS_PER_TURN
    assert world.listed() == [group]
    assert world.stored() == {(group, "t", index): 7}


@ONE_OR_MANY_GROUPS
def test_groups_are_deleted_in_slices(groups):
    world, responses = World(groups), []
    request = DeleteGroupsRequest(groups_names=world.groups)
    assert (
        world.most_written_in_a_turn(lambda: world.manager.delete_groups(request, responses.append)) <= PER_STEP * STEPS_PER_TURN
    )
    assert [result.error_code for result in responses[0].results] == [ErrorCode.NONE] * groups
    assert (world.listed(), world.stored()) == ([], {})


def test_a_group_that_is_half_deleted_asks_clients_to_retry():
    world = World()
    world.manager.delete_groups(DeleteGroupsRequest(groups_names=["g0"]), lambda response: None)
    assert world.commit("g0", 0, 7) is ErrorCode.COORDINATOR_LOAD_IN_PROGRESS
    world.run()
    assert world.commit("g0", 0, 7) is ErrorCode.NONE
    assert world.stored() == {("g0", "t", 0): 7}


def test_the_deletion_of_a_group_fails_when_the_leadership_is_lost():
    world, responses = World(), []
    world.manager.delete_groups(DeleteGroupsRequest(groups_names=["g0"]), responses.append)
    world.manager.on_resigned(0)
    world.run()
    assert responses[0].results[0].error_code == ErrorCode.NOT_COORDINATOR


def test_an_unloaded_shard_is_freed_in_slices(monkeypatch):
    for module in ("clock.slices", "group.shard", "group.manager"):
        monkeypatch.setattr(f"tinykraft.{module}.FREED_PER_STEP", PER_STEP)
    world = World(OFFSETS // 2)
    shard = world.manager.runtime.machine_at(0).shard
    world.manager.on_resigned(0)
    assert shard.stored_items > OFFSETS
    world.run()
    assert shard.stored_items == 0


def test_groups_are_listed_in_steps(monkeypatch):
    monkeypatch.setattr(manager, "LISTED_PER_STEP", PER_STEP)
    steps = World(OFFSETS // 2).manager.list_groups_in_steps(ListGroupsRequest())
    assert len(list(steps)) == OFFSETS // 2 // PER_STEP
