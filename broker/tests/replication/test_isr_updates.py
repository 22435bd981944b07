"""Tests of `IsrUpdates`, which sends a leader's ISR changes to the controller (AlterPartition).

Changes are batched, one request is in flight, and a change that may have been committed is never withdrawn.

A proposed ISR is "pending" until its outcome is known. After an error in `WITHDRAWN` it was definitely not applied. After one in
`ABANDONED` it may have been, so it stays pending until new metadata arrives. Any other error is retried.
"""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.metadata.image import PartitionImage
from tinykraft.replication.isr_updates import ABANDONED, RETRY_MS, WITHDRAWN, IsrUpdates
from tinykraft.replication.partition import Partition
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_partition import (
    AlterPartitionRequest,
    AlterPartitionResponse,
    ResponsePartitionData,
    ResponseTopicData,
)

from .node import Node, topic_id

EPOCH = 77  # the leader's broker epoch
UNKNOWN_ERROR_CODE: Any = 30_000  # as a later Kafka release might send it


class World:
    """Node 1 leads two partitions with three replicas and an ISR of only itself.

    This object is also the fake controller: `asked` has the request in flight, and `settled` the partitions whose proposal has
    ended.
    """

    def __init__(self) -> None:
        self.node = Node()
        self.node.create(partitions=2, replicas=[1, 2, 3], isr=[1], leader_epoch=4, partition_epoch=8)
        self.partitions = [self.node.replicas.find("t", index) for index in (0, 1)]
        self.clock = SimulatedClock()
        self.asked: list[tuple[AlterPartitionRequest, Callable[[Any], None]]] = []
        self.settled: list[Partition] = []
        self.updates = IsrUpdates(1, self.clock, self, lambda: EPOCH, self.settled.append)

    def submit(self, request: Any, version: int, on_done: Callable[[Any], None]) -> None:
        self.asked.append((request, on_done))

    def propose(self, index: int, isr: tuple[int, ...] = (1, 2)) -> None:
        self.updates.propose(self.partitions[index], isr)

    def turn(self, milliseconds: int = 0) -> None:
        """Let this much time pass, and run what is due. Without an argument it is one iteration of the event loop."""
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def answer(self, *answers: ResponsePartitionData, code: ErrorCode = ErrorCode.NONE) -> None:
        """Answer the request that is in flight."""
        ((_, on_done),) = self.asked
        self.asked.clear()
        topics = [ResponseTopicData(topic_id=topic_id(1), partitions=list(answers))] if answers else []
        on_done(AlterPartitionResponse(error_code=code, topics=topics))

    def pending(self, index: int = 0) -> tuple[int, ...] | None:
        leader = self.partitions[index].leader
        assert leader is not None
        return leader.pending_isr

    def isr(self, index: int = 0) -> tuple[int, ...]:
        leader = self.partitions[index].leader
        assert leader is not None
        return leader.isr


@pytest.fixture
def world() -> World:
    return World()


def decided(index: int, isr: tuple[int, ...] = (1, 2), partition_epoch: int = 9) -> ResponsePartitionData:
    """Build the controller's response that accepts this ISR."""
    return ResponsePartitionData(
        partition_index=index, leader_id=1, leader_epoch=4, isr=list(isr), partition_epoch=partition_epoch
    )


def refused(index: int, code: ErrorCode) -> ResponsePartitionData:
    return ResponsePartitionData(partition_index=index, error_code=code)


def test_changes_proposed_in_one_turn_share_a_request(world: World) -> None:
    leader = world.partitions[0].leader
    assert leader is not None
    leader.followers[2].observe_fetch(0, 0, 55, 0, 1)  # follower 2 fetches with broker epoch 55
    world.propose(0)
    world.propose(1, (1, 3))
    assert world.asked == []
    world.turn()
    ((request, _),) = world.asked
    assert (request.broker_id, request.broker_epoch) == (1, EPOCH)
    ((topic),) = request.topics
    assert topic.topic_id == topic_id(1)
    found = [
        (p.partition_index, p.leader_epoch, p.partition_epoch, [(m.broker_id, m.broker_epoch) for m in p.new_isr_with_epochs])
        for p in topic.partitions
    ]
    assert found == [(0, 4, 8, [(1, EPOCH), (2, 55)]), (1, 4, 8, [(1, EPOCH), (3, -1)])]


def test_only_one_request_is_in_flight(world: World) -> None:
    world.propose(0)
    world.turn()
    world.propose(1)
    world.turn(10_000)
    assert len(world.asked) == 1
    world.answer(decided(0))
    world.turn()
    assert [p.partition_index for topic in world.asked[0][0].topics for p in topic.partitions] == [1]


def test_accepted_change_takes_effect_at_once(world: World) -> None:
    world.propose(0)
    world.turn()
    world.answer(decided(0))
    assert (world.isr(), world.pending(), world.settled) == ((1, 2), None, [world.partitions[0]])
    world.turn(10_000)
    assert world.asked == []


@pytest.mark.parametrize("code", sorted(WITHDRAWN))
def test_definitely_rejected_change_is_withdrawn(world: World, code: ErrorCode) -> None:
    world.propose(0)
    world.turn()
    world.answer(refused(0, code))
    assert (world.isr(), world.pending()) == ((1,), None)
    assert world.settled == [world.partitions[0]], "the partition must learn that its proposal has ended"


def test_rejected_hand_over_is_not_repeated_in_the_same_epoch(world: World) -> None:
    """Apache Kafka's controller rejects an ISR without the leader. The leader must still be able to drop a stuck follower."""
    world.node.replicas._isr_updates = world.updates
    partition = world.partitions[0]
    assert partition.image is not None
    partition.lead(replace(partition.image, isr=(1, 2, 3), partition_epoch=9), 0)
    # A leader that cannot read its log hands the partition over, by proposing an ISR without itself.
    world.node.logs.on_unreadable(("t", 0))
    world.turn()
    assert world.pending() == (2, 3)
    world.answer(refused(0, ErrorCode.INVALID_REQUEST))
    assert (world.isr(), world.pending()) == ((1, 2, 3), None)
    world.node.logs.on_unreadable(("t", 0))
    world.turn(10_000)
    assert (world.asked, world.pending()) == ([], None)
    assert partition.leader is not None
    assert partition.leader.shrunk_isr(5, 10**9) == (1,)
    # In a new leader epoch it tries again.
    partition.lead(replace(partition.image, leader_epoch=5, partition_epoch=10), 0)
    world.node.logs.on_unreadable(("t", 0))
    world.turn()
    assert len(world.asked) == 1


@pytest.mark.parametrize("code", sorted(ABANDONED))
def test_possibly_committed_change_stays_pending(world: World, code: ErrorCode) -> None:
    world.propose(0)
    world.turn()
    world.answer(refused(0, code))
    world.turn(10_000)
    assert (world.isr(), world.pending(), world.asked, world.settled) == ((1,), (1, 2), [], [])


@pytest.mark.parametrize("code", [ErrorCode.NOT_CONTROLLER, UNKNOWN_ERROR_CODE])
@pytest.mark.parametrize("whole", [True, False])
def test_undecided_change_is_retried_after_a_delay(world: World, whole: bool, code: ErrorCode) -> None:
    """An immediate retry would loop forever with a controller in the same process."""
    world.propose(0)
    world.turn()
    if whole:
        world.answer(code=code)
    else:
        world.answer(refused(0, code))
    world.turn(RETRY_MS - 1)
    assert (world.asked, world.pending()) == ([], (1, 2))
    world.turn(1)
    assert len(world.asked) == 1
    world.answer(decided(0))
    assert world.isr() == (1, 2)


def test_partition_missing_from_the_response_is_retried(world: World) -> None:
    world.propose(0)
    world.propose(1)
    world.turn()
    world.answer(decided(0))
    world.turn(RETRY_MS)
    assert [p.partition_index for topic in world.asked[0][0].topics for p in topic.partitions] == [1]


def test_response_from_an_earlier_leader_epoch_is_ignored(world: World) -> None:
    world.propose(0)
    world.turn()
    partition = world.partitions[0]
    assert partition.image is not None
    partition.lead(replace(partition.image, leader_epoch=5, partition_epoch=9), 0)
    world.answer(decided(0, partition_epoch=10))
    assert (world.isr(), world.pending()) == ((1,), None)
    world.turn(10_000)
    assert world.asked == []


def test_response_older_than_the_metadata_is_ignored(world: World) -> None:
    world.propose(0)
    world.turn()
    partition = world.partitions[0]
    assert partition.image is not None
    partition.lead(replace(partition.image, isr=(1, 2, 3), partition_epoch=10), 0)
    world.answer(decided(0))
    assert world.isr() == (1, 2, 3)


def test_former_leader_sends_no_pending_change(world: World) -> None:
    world.propose(0)
    image = PartitionImage((1, 2, 3), (2,), 2, 5, 9)  # replicas, ISR, leader, leader epoch, partition epoch
    world.partitions[0].follow(image)
    world.turn(10_000)
    assert world.asked == []


def test_synchronous_error_response_is_retried_with_a_delay(world: World) -> None:
    """A response comes synchronously if this node is the controller, or if there is none."""

    def submit(request: AlterPartitionRequest, version: int, on_done: Callable[[Any], None]) -> None:
        world.asked.append((request, on_done))
        on_done(AlterPartitionResponse(error_code=ErrorCode.NOT_CONTROLLER))

    world.submit = submit  # type: ignore[method-assign]
    world.propose(0)
    world.turn(RETRY_MS * 4)
    assert len(world.asked) == 5
