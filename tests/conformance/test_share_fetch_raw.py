"""Conformance tests of ShareFetch and ShareAcknowledge (KIP-932) with raw requests, against tinykraft and Apache Kafka.

Acquired records are written as (first offset, last offset, delivery count).

`make_queue(**settings)` creates a share group with these `share.*` settings and a topic of one partition. Its `produce(*sizes)`
writes one batch of each size. `join()` returns a member. The member's `take` fetches until it acquires records, `fetch` sends one
request, and `finds_nothing` says that a fetch acquires none. `acknowledge` returns the name of the error code. An acknowledgement
is (first offset, last offset, *types), with one type for the whole range or one for each offset.
"""

import time
from collections.abc import Callable

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.delete_records import DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic
from tinykraft_wire.protocol.messages.share_acknowledge import FINAL_EPOCH
from tinykraft_wire.protocol.messages.share_fetch import FetchPartition, FetchTopic, ShareAcquireMode
from tinykraft_wire.record.batch import iter_batches
from transacting import Transacting

from . import sharing
from .sharing import ACCEPT, GAP, REJECT, RELEASE, RENEW, Member, Queue, acquired, partitions

make_queue = sharing.make_queue
MakeQueue = Callable[..., Queue]
# Makes `max_records` a strict limit. By default the broker rounds up to whole batches.
EXACT = {"share_acquire_mode": ShareAcquireMode.RECORD_LIMIT}
# The fields of a ShareFetch that only renews locks and acquires nothing.
ONLY_RENEWS = {"is_renew_ack": True, "max_wait_ms": 0, "min_bytes": 0, "max_bytes": 0, "max_records": 0}


def test_fetch_acquires_records_within_its_limits(make_queue: MakeQueue) -> None:
    member = make_queue().produce(*[4] * 10).join()
    assert member.take(max_records=18, batch_size=7) == [(0, 7, 1), (8, 15, 1), (16, 19, 1)]
    response = member.fetch(max_records=5, **EXACT)
    assert (acquired(response), response.acquisition_lock_timeout_ms) == ([(20, 24, 1)], 30_000)
    assert [header.base_offset for header, _ in iter_batches(partitions(response)[0].records)] == [20, 24]
    assert member.take(max_records=2, **EXACT) == [(25, 26, 1)]
    assert member.take(max_bytes=1) == [(27, 27, 1)]
    assert acquired(member.fetch(max_records=0)) == acquired(member.fetch(max_bytes=0)) == []
    assert acquired(member.ask(member.fetch_request(), 1)) == [(28, 39, 1)]


def test_only_released_records_are_delivered_again(make_queue: MakeQueue) -> None:
    member = make_queue().produce(5).join()
    assert member.take() == [(0, 4, 1)]
    assert member.acknowledge((0, 4, ACCEPT, RELEASE, REJECT, RELEASE, GAP)) == "NONE"
    assert member.take() == [(1, 1, 2), (3, 3, 2)]
    (data,) = partitions(member.fetch((1, 1, ACCEPT), (3, 3, ACCEPT), max_wait_ms=0))
    assert (data.error_code, data.acknowledge_error_code, data.acquired_records) == (0, 0, [])
    assert member.acknowledge((0, 4, RELEASE)) == "NONE"
    assert member.finds_nothing()


def test_invalid_acknowledgements_are_rejected(make_queue: MakeQueue) -> None:
    queue = make_queue().produce(5)
    member, other = queue.join(), queue.join()
    assert member.take() == [(0, 4, 1)]
    assert other.finds_nothing()
    assert member.acknowledge((3, 3, ACCEPT)) == "NONE"
    assert other.acknowledge((0, 0, ACCEPT)) == member.acknowledge((0, 0, ACCEPT), (3, 3, ACCEPT)) == "INVALID_RECORD_STATE"
    assert partitions(other.fetch((0, 0, ACCEPT), max_wait_ms=0))[0].acknowledge_error_code == ErrorCode.INVALID_RECORD_STATE
    malformed = [
        [(4, 5, ACCEPT)],  # Beyond the acquired records.
        [(1, 0, ACCEPT)],  # A reversed range.
        [(2, 2, ACCEPT), (0, 0, ACCEPT)],  # Out of order.
        [(0, 0)],  # No type.
        [(0, 2, ACCEPT, ACCEPT)],  # Two types for three offsets.
        [(0, 0, 5)],  # An unknown type.
    ]
    assert {member.acknowledge(*acks) for acks in malformed} == {"INVALID_REQUEST"}
    assert member.acknowledge((0, 0, RENEW)) == member.acknowledge((0, 0, RENEW), version=1) == "INVALID_REQUEST"
    assert member.acknowledge() == member.acknowledge((0, 2, ACCEPT), (4, 4, ACCEPT)) == "NONE"


def test_share_session_checks_its_epoch_and_releases_locks_when_closed(make_queue: MakeQueue) -> None:
    member = make_queue().produce(1).join()

    def refusal(*acks: tuple[int, ...], epoch: int = 0, **fields: object) -> str:
        return ErrorCode(member.fetch(*acks, share_session_epoch=epoch, **fields).error_code).name

    assert (
        refusal(epoch=1) == refusal(epoch=FINAL_EPOCH) == member.acknowledge(share_session_epoch=1) == "SHARE_SESSION_NOT_FOUND"
    )
    assert refusal((0, 0, ACCEPT)) == refusal(group_id=None) == refusal(is_renew_ack=True) == "INVALID_REQUEST"
    assert {refusal(member_id=member_id) for member_id in (None, "", "m" * 37)} == {"INVALID_REQUEST"}
    assert member.take() == [(0, 0, 1)]
    assert refusal(epoch=99) == member.acknowledge(share_session_epoch=0) == "INVALID_SHARE_SESSION_EPOCH"
    # A new session keeps the locks, and its end releases them.
    member.epoch = 0  # Epoch 0 opens a new share session.
    assert member.finds_nothing()
    assert member.acknowledge((0, 0, RENEW), is_renew_ack=True) == member.acknowledge(share_session_epoch=FINAL_EPOCH) == "NONE"
    assert refusal(epoch=member.epoch) == "SHARE_SESSION_NOT_FOUND"
    member.epoch = 0
    assert member.take() == [(0, 0, 2)]


def test_unknown_or_never_fetched_partition_gets_an_error(make_queue: MakeQueue) -> None:
    member = make_queue().join()
    response = member.fetch(topics=[FetchTopic(topic_id=member.queue.topic_id, partitions=[FetchPartition(partition_index=7)])])
    assert partitions(response)[0].error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    assert member.acknowledge((0, 0, ACCEPT)) == "UNKNOWN_TOPIC_OR_PARTITION"


def test_waiting_fetch_gets_the_records_that_a_closed_connection_held(make_queue: MakeQueue) -> None:
    queue = make_queue(record_lock_duration_ms=60_000).produce(3)
    holder, other = queue.join(), queue.join()
    assert holder.take() == [(0, 2, 1)]
    assert other.finds_nothing()
    other.send(other.fetch_request(max_wait_ms=1000))
    holder.disconnect()
    assert (acquired(other.receive()) or other.take()) == [(0, 2, 2)]


def test_record_is_delivered_again_when_its_lock_expires(make_queue: MakeQueue) -> None:
    member = make_queue(record_lock_duration_ms=1000, delivery_count_limit=2).produce(1).join()
    assert member.take() == [(0, 0, 1)]
    assert acquired(member.fetch()) == [(0, 0, 2)]


def test_a_fetch_may_renew_unless_the_group_forbids_it(make_queue: MakeQueue) -> None:
    for is_enabled, code in (("true", ErrorCode.NONE), ("false", ErrorCode.INVALID_RECORD_STATE)):
        member = make_queue(renew_acknowledge_enable=is_enabled).produce(1, 1).join()
        assert member.take(max_records=1) == [(0, 0, 1)]
        (data,) = partitions(member.fetch((0, 0, RENEW), **ONLY_RENEWS))
        assert (data.acknowledge_error_code, data.acquired_records) == (code, [])


def test_a_batch_that_fails_is_halved_until_each_record_has_had_its_last_attempt(make_queue: MakeQueue) -> None:
    """As records near the limit of 5 deliveries, fewer are acquired at once, so that one bad record cannot doom the rest."""
    member, given = make_queue().produce(4).join(), []
    while given[-1:] != [(3, 3, 5)]:
        given += member.take()
        assert member.acknowledge((*given[-1][:2], RELEASE)) == "NONE"
    assert given == [(0, 3, 1), (0, 3, 2), (0, 3, 3), (0, 1, 4), (0, 0, 5), (1, 1, 5), (2, 3, 4), (2, 2, 5), (3, 3, 5)]
    assert member.finds_nothing()


def test_unacknowledged_record_blocks_the_in_flight_window(make_queue: MakeQueue) -> None:
    member = make_queue(partition_max_record_locks=100).produce(60, 60, 60).join()
    assert member.take() == [(0, 119, 1)]
    assert member.acknowledge((1, 119, ACCEPT)) == "NONE"
    assert member.finds_nothing()
    assert member.take((0, 0, ACCEPT)) == [(120, 179, 1)]


def test_start_offset_follows_auto_offset_reset_and_deleted_records(make_queue: MakeQueue) -> None:
    now_ms = int(time.time() * 1000)
    queue = make_queue(auto_offset_reset="by_duration:PT1H").produce(2, timestamp=now_ms - 7_200_000).produce(1, timestamp=now_ms)
    assert queue.join().take() == [(2, 2, 1)]
    queue = make_queue().produce(3, 3)
    member = queue.join()
    assert member.take(max_records=1, **EXACT) == [(0, 0, 1)]
    member.ask(
        DeleteRecordsRequest(
            topics=[DeleteRecordsTopic(name=queue.topic, partitions=[DeleteRecordsPartition(offset=3)])], timeout_ms=30_000
        )
    )
    assert member.take() == [(3, 5, 1)]
    assert member.acknowledge((0, 0, ACCEPT)) == "NONE"


def offsets(member: Member) -> list[int]:
    return [offset for first, last, _ in member.take() for offset in range(first, last + 1)]


def test_read_committed_skips_aborted_records_and_waits_for_open_transactions(make_queue: MakeQueue) -> None:
    """Apache Kafka also acquires the markers, at 1, 4, 6 and 8; our broker skips them."""
    queue = make_queue(isolation_level="read_committed")
    writer = Transacting(queue.target.bootstrap_servers)
    writer.write(queue.topic, b"0").commit().write(queue.topic, b"2", b"3").abort().write(queue.topic, b"5").commit()
    writer.write(queue.topic, b"7")
    member = queue.join()
    assert offsets(member) in ([0, 5], [0, 1, 4, 5, 6])
    assert member.finds_nothing()
    writer.commit()
    assert offsets(member) in ([7], [7, 8])
