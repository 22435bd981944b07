"""Tests the ShareAcknowledge handler with a fake share coordinator whose writes can be delayed or made to fail.

The conformance tests cover the rejection of invalid requests.

A `Member` consumes the topic t in the share group g (KIP-932) over its own connection. Its `fetch` and `acknowledge` take
acknowledgements as (first offset, last offset, type), `wait` starts a fetch that finds nothing yet, `woken` returns that fetch's
response, and `go` disconnects. `acquired` lists the records that a response locks for the member as (first offset, last offset,
delivery count). `configure` sets the group's `share.*` settings. The fake `Coordinator` keeps the writes in `written` and the
start offsets in `starts`.

While the coordinator `is_slow`, its responses wait for `answer(error)`. A 2 after a request is its API version.
"""

import pytest
from tinykraft.server.connections import transfer
from tinykraft.server.handler_support import share_requests
from tinykraft.share.ports import IN_FLIGHT_MAX
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.share_acknowledge import FINAL_EPOCH, AcknowledgePartition, ShareAcknowledgeRequest

from ..world import Node, codes
from .sharing import ACCEPT, REJECT, RELEASE, RENEW, Coordinator, Member, acquired, configure, partitions


@pytest.fixture
def coordinator(node: Node) -> Coordinator:
    configure(node, auto_offset_reset="earliest")
    node.produce(node.topic("t"), b"0", b"1", b"2")
    return Coordinator(node)


@pytest.fixture
def holder(node: Node, coordinator: Coordinator) -> Member:
    """A member that has acquired the three records."""
    member = Member(node)
    assert acquired(member.fetch()) == [(0, 2, 1)]
    return member


def outcome(member: Member) -> list[str]:
    """Wait for the member's ShareAcknowledge response, and return its partitions' error names."""
    return codes(partitions(member.answer(ShareAcknowledgeRequest(), 2)))


def test_response_waits_until_the_acknowledgement_is_stored(node: Node, coordinator: Coordinator, holder: Member) -> None:
    coordinator.is_slow = True
    holder.send(holder.acknowledge_request((0, 1, ACCEPT)), 2)
    node.pass_time(1000)
    assert not holder.transport.written
    coordinator.answer()
    assert (outcome(holder), coordinator.written[-1].start_offset) == (["NONE"], 2)
    assert node.services.share_partitions.metrics.acknowledged == {ACCEPT: 2}


def test_after_a_failed_write_the_member_can_try_again(coordinator: Coordinator, holder: Member) -> None:
    coordinator.is_slow = True
    holder.send(holder.acknowledge_request((0, 2, ACCEPT)), 2)
    coordinator.answer(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    assert outcome(holder) == ["COORDINATOR_NOT_AVAILABLE"]
    assert holder.acknowledge((0, 2, ACCEPT)) == "NONE"


@pytest.mark.parametrize(("error", "again"), [(ErrorCode.NONE, None), (ErrorCode.COORDINATOR_NOT_AVAILABLE, [(0, 1, 2)])])
def test_disconnect_during_the_write_releases_the_records_only_if_it_fails(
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


def test_fenced_leader_returns_an_error_and_reloads_its_state(node: Node, coordinator: Coordinator, holder: Member) -> None:
    coordinator.is_slow = True
    holder.send(holder.acknowledge_request((0, 2, ACCEPT)), 2)
    coordinator.answer(ErrorCode.FENCED_STATE_EPOCH)
    response = holder.answer(ShareAcknowledgeRequest(), 2)
    assert codes(partitions(response)) == ["NOT_LEADER_OR_FOLLOWER"]
    assert (partitions(response)[0].current_leader.leader_id, response.node_endpoints[0].host) == (1, "broker.example")
    assert acquired(holder.fetch()) == [(0, 2, 1)]


def test_renewal_restarts_the_lock_timeout_without_a_write(node: Node, coordinator: Coordinator, holder: Member) -> None:
    other, written = Member(node, "b"), len(coordinator.written)
    other.wait()
    node.pass_time(20_000)
    assert holder.acknowledge((1, 1, RENEW), is_renew_ack=True) == "NONE"
    assert len(coordinator.written) == written
    # Locks last 30 seconds, so now only the renewed one is still held.
    node.pass_time(10_000)
    assert acquired(other.woken()) == [(0, 0, 2), (2, 2, 2)]
    other.wait()
    node.pass_time(20_000)
    assert acquired(other.woken()) == [(1, 1, 2)]
    assert holder.acknowledge((1, 1, ACCEPT)) == "INVALID_RECORD_STATE"
    assert node.services.share_partitions.metrics.lock_timeouts == 3


@pytest.mark.parametrize("kind", [ACCEPT, RENEW])
@pytest.mark.parametrize(
    ("error", "code", "start"),
    [("NONE", "NONE", 3), ("COORDINATOR_NOT_AVAILABLE", "NONE", 3), ("FENCED_LEADER_EPOCH", "NOT_LEADER_OR_FOLLOWER", 0)],
)
def test_a_late_acknowledgement_of_the_last_delivery_is_confirmed_only_once_the_record_is_stored_as_finished(
    node: Node, coordinator: Coordinator, holder: Member, kind: int, error: str, code: str, start: int
) -> None:
    configure(node, auto_offset_reset="earliest", delivery_count_limit="2")
    assert acquired(holder.fetch((0, 2, RELEASE))) == [(0, 2, 2)]
    coordinator.is_slow = True
    node.pass_time(30_000)  # The locks expire, and the write that archives the records gets no response yet.
    holder.send(holder.acknowledge_request((0, 2, kind), is_renew_ack=kind == RENEW), 2)
    node.pass_time(1000)
    assert not holder.transport.written
    coordinator.answer(ErrorCode[error])  # Any further write succeeds.
    assert (outcome(holder), coordinator.written[-1].start_offset) == ([code], start)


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
    # Stored ranges are (first offset, last offset, state, delivery count); state 2 is acknowledged and 0 available.
    assert [change.batches for change in coordinator.written[-2:]] == [[(0, 0, 2, 1)], [(1, 2, 0, 1)]]


def test_only_the_last_entry_of_a_repeated_partition_counts(coordinator: Coordinator, holder: Member) -> None:
    request = holder.acknowledge_request((1, 2, ACCEPT))
    request.topics = [*request.topics, *holder.acknowledge_request((0, 0, ACCEPT)).topics]
    assert (codes(partitions(holder.ask(request, 2))), coordinator.written[-1].start_offset) == (["NONE"], 1)


@pytest.mark.ci
def test_a_batch_of_any_size_can_be_acknowledged_record_by_record(node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    """With the real share coordinator, which refuses a write of too many ranges."""
    monkeypatch.setattr(transfer, "COPIED_BYTES_MAX", transfer.PIECE_BYTES)
    configure(node, auto_offset_reset="earliest")
    count = IN_FLIGHT_MAX + 100
    node.produce(node.topic("t"), *[b""] * count)
    initialized: list[object] = []
    node.services.persister.initialize("g", 1, {(node.topic_id("t"), 0): -1}, initialized.append)
    node.until(lambda: bool(initialized))
    member, given = Member(node), 0
    while given < count:
        ((first, last, _),) = acquired(member.fetch())
        assert (first, member.acknowledge((first, last, *[ACCEPT, REJECT] * ((last + 1 - first) // 2)))) == (given, "NONE")
        given = last + 1


@pytest.mark.parametrize("comes_back", [False, True])
def test_many_acknowledgements_are_taken_in_steps(node: Node, monkeypatch: pytest.MonkeyPatch, comes_back: bool) -> None:
    """Between two steps the member may open another session, which the last request of the old one must not end."""
    monkeypatch.setattr(share_requests, "WORK_PER_STEP", 1)
    configure(node, auto_offset_reset="earliest")
    node.topic("t", 2)
    coordinator, member = Coordinator(node), Member(node, indexes=(0, 1))
    member.fetch()
    for index in (0, 1):
        node.produce("t", b"v", index=index)
    assert acquired(member.fetch()) == [(0, 0, 1)] * 2
    request = member.acknowledge_request((0, 0, ACCEPT), share_session_epoch=FINAL_EPOCH)
    (topic,) = request.topics
    batches = topic.partitions[0].acknowledgement_batches
    topic.partitions = [AcknowledgePartition(partition_index=index, acknowledgement_batches=batches) for index in (0, 1)]
    manager, steps = node.services.share_partitions, []
    # Hold back the request's remaining steps, which `slices` would run in the background, until `slices.add` below.
    with monkeypatch.context() as held:
        held.setattr(node.services.slices, "add", steps.append)
        member.send(request, 2)
    if comes_back:
        Member(node).fetch()
    assert sorted(coordinator.starts.values()) == ([0, 1] if comes_back else [0, 0])
    node.services.slices.add(*steps)
    assert (outcome(member), list(coordinator.starts.values())) == (["NONE"] * 2, [1, 1])
    assert manager.sessions.count == comes_back
