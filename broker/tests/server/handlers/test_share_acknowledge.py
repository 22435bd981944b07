"""ShareAcknowledge: when it is answered, and what happens while it is being stored. The conformance tests have its refusals."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.share_acknowledge import FINAL_EPOCH, ShareAcknowledgeRequest

from ..world import Node, codes
from .sharing import ACCEPT, RELEASE, RENEW, Coordinator, Member, acquired, configure, partitions


@pytest.fixture
def coordinator(node: Node) -> Coordinator:
    configure(node, auto_offset_reset="earliest")
    node.produce(node.topic("t"), b"0", b"1", b"2")
    return Coordinator(node)


@pytest.fixture
def holder(node: Node, coordinator: Coordinator) -> Member:
    member = Member(node)
    assert acquired(member.fetch()) == [(0, 2, 1)]
    return member


def outcome(member: Member) -> list[str]:
    return codes(partitions(member.answer(ShareAcknowledgeRequest(), 2)))


def test_the_answer_waits_until_it_is_stored(node: Node, coordinator: Coordinator, holder: Member) -> None:
    coordinator.is_slow = True
    holder.send(holder.acknowledge_request((0, 1, ACCEPT)), 2)
    node.pass_time(1000)
    assert not holder.transport.written
    coordinator.answer()
    assert (outcome(holder), coordinator.written[-1].start_offset) == (["NONE"], 2)
    assert node.services.share_partitions.figures.acknowledged == {ACCEPT: 2}


def test_after_a_failed_write_the_member_can_try_again(coordinator: Coordinator, holder: Member) -> None:
    coordinator.is_slow = True
    holder.send(holder.acknowledge_request((0, 2, ACCEPT)), 2)
    coordinator.answer(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    assert outcome(holder) == ["COORDINATOR_NOT_AVAILABLE"]
    assert holder.acknowledge((0, 2, ACCEPT)) == "NONE"


@pytest.mark.parametrize(("error", "again"), [(ErrorCode.NONE, None), (ErrorCode.COORDINATOR_NOT_AVAILABLE, [(0, 1, 2)])])
def test_a_connection_that_closes_meanwhile(
    node: Node, coordinator: Coordinator, holder: Member, error: ErrorCode, again: object
) -> None:
    other = Member(node, "b")
    other.wait()
    coordinator.is_slow = True
    holder.send(holder.acknowledge_request((0, 1, ACCEPT)), 2)
    holder.go()
    assert acquired(other.woken()) == [(2, 2, 2)]
    other.wait()
    coordinator.answer(error)
    node.pass_time(5)
    assert (acquired(other.woken()) if other.transport.written else None) == again


def test_a_fenced_leader_says_so_and_loads_again(node: Node, coordinator: Coordinator, holder: Member) -> None:
    coordinator.is_slow = True
    holder.send(holder.acknowledge_request((0, 2, ACCEPT)), 2)
    coordinator.answer(ErrorCode.FENCED_STATE_EPOCH)
    response = holder.answer(ShareAcknowledgeRequest(), 2)
    assert codes(partitions(response)) == ["NOT_LEADER_OR_FOLLOWER"]
    assert (partitions(response)[0].current_leader.leader_id, response.node_endpoints[0].host) == (1, "broker.example")
    assert acquired(holder.fetch()) == [(0, 2, 1)]


def test_a_renewed_lock_begins_anew_and_nothing_is_written(node: Node, coordinator: Coordinator, holder: Member) -> None:
    other, written = Member(node, "b"), len(coordinator.written)
    other.wait()
    node.pass_time(20_000)
    assert holder.acknowledge((1, 1, RENEW), is_renew_ack=True) == "NONE"
    assert len(coordinator.written) == written
    node.pass_time(10_000)
    assert acquired(other.woken()) == [(0, 0, 2), (2, 2, 2)]
    other.wait()
    node.pass_time(20_000)
    assert acquired(other.woken()) == [(1, 1, 2)]
    assert holder.acknowledge((1, 1, ACCEPT)) == "INVALID_RECORD_STATE"
    assert node.services.share_partitions.figures.lock_timeouts == 3


def test_a_fetch_goes_on_waiting_while_another_connection_acknowledges(node: Node, holder: Member) -> None:
    holder.wait()
    second = Member(node)
    second.epoch = holder.epoch
    assert second.acknowledge((0, 1, ACCEPT, RELEASE)) == "NONE"
    second.go()
    assert acquired(holder.woken()) == [(1, 1, 2)]


def test_the_last_session_leaves_nothing_in_memory_and_everything_stored(
    node: Node, coordinator: Coordinator, holder: Member
) -> None:
    assert holder.acknowledge((0, 0, ACCEPT), share_session_epoch=FINAL_EPOCH) == "NONE"
    node.pass_time(5)
    manager = node.services.share_partitions
    assert (list(manager.leaders()), manager.sessions.count, manager.sessions.partition_count) == ([], 0, 0)
    assert [change.batches for change in coordinator.written[-2:]] == [[(0, 0, 2, 1)], [(1, 2, 0, 1)]]
