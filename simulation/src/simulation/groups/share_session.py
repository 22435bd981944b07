"""The client side of one simulated share session (KIP-932): sends ShareFetch and ShareAcknowledge requests, one at a time.

It reports each delivered record (a `Hold`) and each acknowledgement type (a "verdict") to `deliveries`, which checks them. The
session ends with the first request that gets no response. As in Java's client, pending acknowledgements are then dropped.
"""

import math
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any
from uuid import UUID

from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.share_acknowledge import (
    FINAL_EPOCH,
    INITIAL_EPOCH,
    AcknowledgementBatch,
    AcknowledgePartition,
    AcknowledgeTopic,
    AcknowledgeType,
    ShareAcknowledgeRequest,
)
from tinykraft_wire.protocol.messages.share_fetch import (
    FetchPartition,
    FetchTopic,
    ForgottenTopic,
    ShareAcquireMode,
    ShareFetchRequest,
)
from tinykraft_wire.record.batch import check_crc, iter_batches
from tinykraft_wire.record.records import Record, iter_records

from simulation.groups.deliveries import Deliveries, Fetch, Hold
from simulation.groups.kinds import LOCK_MS
from simulation.groups.process import Process
from simulation.oracle import InvariantBroken
from simulation.script import RETRY_MS, CheckedClient, Script  # a Script is a generator; `yield` waits like `await`

GROUP, JOBS = "workers", "jobs"  # the names of the group and of its topic
WAIT_MS = 500  # a fetch's `max_wait_ms`
RECORDS_MAX = (1, 3, 500)  # each fetch draws one of these limits, and one of BYTES_MAX
BYTES_MAX = (100, 1 << 20, 1 << 20)
# These errors mean that an acknowledgement names a record that the member does not hold.
NOT_HELD = frozenset({ErrorCode.INVALID_RECORD_STATE, ErrorCode.INVALID_REQUEST})


@dataclass
class ShareContext:
    """The state and callbacks that all members of a share group share.

    `epoch_at(host, index)` returns a partition's leader epoch as that broker knows it, or None while it is down.
    `on_record(member, index, record)` is called for every delivery, and `on_delicate()` may inject a fault before an ack.
    """

    team: CheckedClient  # the workload that runs the members
    topic_id: UUID
    deliveries: Deliveries
    event_counts: Counter[str]
    epoch_at: Callable[[str, int], int | None]
    on_record: Callable[[str, int, Record], None]
    on_delicate: Callable[[], None]
    hosts: Sequence[str] = ()

    def is_replaced(self, hold: Hold) -> bool:
        """Return whether any broker knows of a later leader than the one that delivered the record."""
        return hold.epoch is not None and any((self.epoch_at(host, hold.index) or 0) > hold.epoch for host in self.hosts)


class ShareSession:
    """One member's session with one broker. `held` is by partition and offset, and `verdicts` go with the next request."""

    def __init__(
        self, member: Process, context: ShareContext, host: str, *, member_id: str, version: int, mode: ShareAcquireMode
    ) -> None:
        self._member = member
        self._context = context
        self._host = host
        self._member_id = member_id
        self._version = version
        self._mode = mode
        self._epoch = INITIAL_EPOCH
        self._indexes: set[int] = set()  # the partitions in the session
        self.is_open = True
        self.held: dict[tuple[int, int], Hold] = {}
        self.verdicts: dict[Hold, AcknowledgeType] = {}

    def fetch(self, indexes: Sequence[int]) -> Script:
        """Send the pending acknowledgements and fetch. Returns whether any records were acquired."""
        member, context, rng = self._member, self._context, self._member.rng
        records_max = rng.choice(RECORDS_MAX)
        request = self._fetch_request(set(indexes))
        request.max_wait_ms, request.min_bytes, request.max_bytes = WAIT_MS, 1, rng.choice(BYTES_MAX)
        request.max_records, request.batch_size, request.share_acquire_mode = records_max, records_max, self._mode
        epochs = {index: context.epoch_at(self._host, index) for index in self._indexes}
        fetch = Fetch(frozenset(self._indexes), member.now_ms)
        context.deliveries.unanswered.append(fetch)
        response = yield from self._exchange(request)
        if response is None:
            # The fetch stays `unanswered`, as it may have acquired records, unless the broker was down before and after it.
            if all(epoch is None for epoch in epochs.values()) and context.epoch_at(self._host, indexes[0]) is None:
                context.deliveries.unanswered.remove(fetch)
            return False
        partitions = [data for topic in response.responses for data in topic.partitions]
        acquired_count = sum(self._record_deliveries(data, fetch, epochs.get(data.partition_index)) for data in partitions)
        context.deliveries.unanswered.remove(fetch)
        if acquired_count and response.acquisition_lock_timeout_ms != LOCK_MS:
            raise InvariantBroken(f"{member.name} is told that locks last {response.acquisition_lock_timeout_ms} ms")
        if self._mode is ShareAcquireMode.RECORD_LIMIT and acquired_count > records_max:
            raise InvariantBroken(f"{member.name} has asked for at most {records_max} records, and has got {acquired_count}")
        if not acquired_count and any(data.error_code for data in partitions):
            yield member.sleep(*RETRY_MS)
        return acquired_count > 0

    def _fetch_request(self, wanted: set[int]) -> ShareFetchRequest:
        """Build a ShareFetch request. A partition stays in the session while it has something to acknowledge."""
        batches, topic_id = self._batches(), self._context.topic_id
        wanted |= batches.keys()
        partitions = [
            FetchPartition(partition_index=index, acknowledgement_batches=batches.get(index, []))
            for index in sorted((wanted - self._indexes) | batches.keys())
        ]
        forgotten, self._indexes = sorted(self._indexes - wanted), wanted
        return ShareFetchRequest(
            max_bytes=0,
            topics=[FetchTopic(topic_id=topic_id, partitions=partitions)] if partitions else [],
            forgotten_topics_data=[ForgottenTopic(topic_id=topic_id, partitions=forgotten)] if forgotten else [],
        )

    def _record_deliveries(self, data: Any, fetch: Fetch, epoch: int | None) -> int:
        """Record the deliveries of one partition, and return how many offsets were acquired."""
        member, context, index = self._member, self._context, data.partition_index
        if data.error_code:
            self._handle_error("ShareFetch", index, error_of(data.error_code))
        records: dict[int, Record] = {}
        for header, batch in iter_batches(data.records or b""):
            check_crc(batch, header)
            if not header.is_control:
                records |= {record.offset: record for record in iter_records(batch, header)}
        epoch = epoch if context.epoch_at(self._host, index) in (epoch, None) else None  # None if the leader epoch has changed
        start_ms = member.wall_ms - member.now_ms  # the wall time at which the simulation began
        for run in data.acquired_records:
            member.note(f"{JOBS}-{index}: holds {run.first_offset} to {run.last_offset}, delivery {run.delivery_count}")
            for offset in range(run.first_offset, run.last_offset + 1):
                record = records.get(offset)
                hold = self.held[index, offset] = Hold(
                    member.name,
                    index,
                    offset,
                    run.delivery_count,
                    epoch,
                    asked_ms=fetch.asked_ms,
                    since_ms=member.now_ms,
                    until_ms=member.now_ms,
                    locked_until_ms=fetch.asked_ms + LOCK_MS,
                    written_ms=record.timestamp - start_ms if record is not None else None,
                )
                context.deliveries.delivered(hold)
                if record is not None:
                    context.on_record(member.name, index, record)
        return sum(run.last_offset - run.first_offset + 1 for run in data.acquired_records)

    def _handle_error(self, what: str, index: int, code: ErrorCode) -> None:
        self._member.note(f"{what} of {JOBS}-{index}: {code.name}")
        self._context.event_counts[f"{what}: {code.name}"] += 1
        if code not in RETRIABLE:
            raise InvariantBroken(f"{self._member.name}: {what} of {JOBS}-{index} ended in {code.name}")
        self._member.routes.doubt(self._context.topic_id, index)  # marks the cached leader as stale

    def acknowledge(self, *, is_renewal: bool = False) -> Script:
        if not self.is_open or not (self.verdicts or self._epoch == FINAL_EPOCH):  # FINAL_EPOCH closes the session
            return
        partitions = [
            AcknowledgePartition(partition_index=index, acknowledgement_batches=batches)
            for index, batches in self._batches().items()
        ]
        topics = [AcknowledgeTopic(topic_id=self._context.topic_id, partitions=partitions)] if partitions else []
        yield from self._exchange(ShareAcknowledgeRequest(is_renew_ack=is_renewal, topics=topics))

    def renew(self) -> Script:
        """Renew all locks, with ShareAcknowledge or ShareFetch at random."""
        self.verdicts = dict.fromkeys(self.held.values(), AcknowledgeType.RENEW)
        if self._member.rng.randrange(2):
            yield from self.acknowledge(is_renewal=True)
            return
        request = self._fetch_request(set(self._indexes))
        request.is_renew_ack = True
        yield from self._exchange(request)

    def close(self) -> Script:
        """Send the pending acknowledgements and close the session, so that the broker releases the other records."""
        if self._epoch != INITIAL_EPOCH:
            self._epoch = FINAL_EPOCH
            yield from self.acknowledge()
        self._drop()

    def hang_up(self) -> None:
        self._member.note(f"closes its connection to {self._host}")
        self._member.disconnect(self._host, "sharing")
        self._drop()

    def forget_the_rest(self) -> None:  # drops the held records that have no verdict, without telling the broker
        self.held = {place: hold for place, hold in self.held.items() if hold in self.verdicts}

    def _drop(self) -> None:
        self.is_open, self.held, self.verdicts = False, {}, {}

    def _batches(self) -> dict[int, list[AcknowledgementBatch]]:
        """Group the verdicts by partition into batches of consecutive offsets. A batch with only one type lists it once."""
        batches: dict[int, list[AcknowledgementBatch]] = {}
        for hold, verdict in sorted(self.verdicts.items(), key=lambda pair: (pair[0].index, pair[0].offset)):
            runs = batches.setdefault(hold.index, [])
            if not runs or runs[-1].last_offset != hold.offset - 1:
                runs.append(AcknowledgementBatch(first_offset=hold.offset, acknowledge_types=[]))
            runs[-1].last_offset = hold.offset
            runs[-1].acknowledge_types.append(int(verdict))
        for batch in (batch for runs in batches.values() for batch in runs if len(set(batch.acknowledge_types)) == 1):
            del batch.acknowledge_types[1:]
        return batches

    def _exchange(self, request: ShareFetchRequest | ShareAcknowledgeRequest) -> Script:
        """Send a request and record its acknowledgements. Returns the response, or None if the session has ended."""
        member, deliveries = self._member, self._context.deliveries
        request.group_id, request.member_id, request.share_session_epoch = GROUP, self._member_id, self._epoch
        held = list(self.held.values())
        verdicts, self.verdicts = self.verdicts, {}
        sent_ms = member.now_ms
        for hold, verdict in verdicts.items():
            deliveries.sent(hold, verdict)
            if verdict is not AcknowledgeType.RENEW:
                del self.held[hold.index, hold.offset]
        if verdicts:
            member.note(", ".join(f"{verdict.name} {hold.index}@{hold.offset}" for hold, verdict in verdicts.items()))
        response = yield member.send_request(request, version_max=self._version, host=self._host, purpose="sharing")
        if isinstance(response, Exception) or response.error_code:
            self._fail(None if isinstance(response, Exception) else error_of(response.error_code))
            return None
        self._epoch += 1
        # The response proves that the session still held its records at `sent_ms`, except those whose leader epoch has changed.
        in_epoch = [hold for hold in held if self._context.epoch_at(self._host, hold.index) in (hold.epoch, None)]
        for hold in in_epoch:
            deliveries.goes_on(hold, sent_ms)
        codes = {
            data.partition_index: error_of(
                data.acknowledge_error_code if isinstance(request, ShareFetchRequest) else data.error_code
            )
            for topic in response.responses
            for data in topic.partitions
        }
        for index in sorted({hold.index for hold in verdicts}):
            if index not in codes:
                raise InvariantBroken(f"{member.name}: the acknowledgements of {JOBS}-{index} have no answer")
            self._record_outcome(
                index,
                codes[index],
                {hold: verdict for hold, verdict in verdicts.items() if hold.index == index},
                in_epoch,
                sent_ms,
            )
        return response

    def _fail(self, code: ErrorCode | None) -> None:  # ends the session after an error, or with None after no response
        if code is not None:
            self._context.event_counts[code.name] += 1
        if code is not None and code is not ErrorCode.SHARE_SESSION_NOT_FOUND and code not in RETRIABLE:
            raise InvariantBroken(
                f"{self._member.name}: epoch {self._epoch} of its session with {self._host} ended in {code.name}"
            )
        for index in self._indexes:
            self._member.routes.doubt(self._context.topic_id, index)
        self._drop()

    def _record_outcome(
        self, index: int, code: ErrorCode, verdicts: Mapping[Hold, AcknowledgeType], in_epoch: Sequence[Hold], sent_ms: int
    ) -> None:
        deliveries, now_ms = self._context.deliveries, self._member.now_ms
        has_same_leader = all(hold in in_epoch and not self._context.is_replaced(hold) for hold in verdicts)
        if code is ErrorCode.NONE:
            for hold, verdict in verdicts.items():
                if hold in in_epoch:
                    deliveries.confirmed(hold, verdict, sent_ms=sent_ms, now_ms=now_ms)
        elif code in NOT_HELD:
            self._member.note(f"the acknowledgements of {JOBS}-{index} are refused")
            self._context.event_counts["acknowledgement refused"] += 1
            # A refusal after a leader change is no error. Passing infinity as the time makes all locks count as expired.
            deliveries.refused(verdicts, now_ms if has_same_leader else math.inf)
        else:
            self._handle_error("an acknowledgement", index, code)
