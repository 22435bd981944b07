"""ShareFetch (API key 78), versions 1-2: store a share consumer's acknowledgements, then acquire records for it or wait for some.

A fetch waits until min_bytes are available, max_wait_ms has passed, or its client sends another request. Records are acquired
only when the response is sent, so none are locked for a client that is gone or over its quota. Partitions are served round-robin.
A partition's error ends the wait only if its leader has moved or no other partition is left. To acquire a record is to lock it
for one member; a `ShareLeader` keeps those locks for one partition and group. `asked` is the validated request, and `asked.named`
has the acknowledgements for each partition that it lists. Kafka's counterparts: ``KafkaApis``, ``DelayedShareFetch``.
"""

from collections.abc import Iterator

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import FINAL_EPOCH, INITIAL_EPOCH
from tinykraft_wire.protocol.messages.share_fetch import (
    PartitionData,
    ShareAcquireMode,
    ShareFetchableTopicResponse,
    ShareFetchRequest,
    ShareFetchResponse,
)
from tinykraft_wire.protocol.types import UUID

from tinykraft.clock.port import Timer
from tinykraft.metadata.quotas import CONSUMER_BYTE_RATE
from tinykraft.server.handler_support.share_requests import Outcomes, ShareRequest
from tinykraft.server.handlers.fetch import FILLED_PER_TURN, MAX_WAIT_MS, RESPONSE_BYTES_MAX
from tinykraft.server.services import DEFERRED, PARTITIONS_AT_ONCE, BrokerServices, Deferred, RequestContext
from tinykraft.share.leader import ShareLeader
from tinykraft.share.partition import Demand
from tinykraft.share.ports import SharePartitionKey
from tinykraft.share.reading import Read, read_log
from tinykraft.share.sessions import PARTITIONS_MAX, ShareSession

# The most batches of the log that one fetch examines in one iteration of the event loop.
BATCHES_PER_TURN = 2_000
Reads = list[tuple[ShareLeader, Read | KafkaError]]


def handle(request: ShareFetchRequest, context: RequestContext, broker: BrokerServices) -> ShareFetchResponse | Deferred:
    try:
        asked = ShareRequest(request, context, broker)
        _validate(request, asked)
        session = _session(request, asked, context, broker)
    except KafkaError as error:
        refusal = ShareFetchResponse(error_code=error.code, error_message=error.message)
        if error.code is not ErrorCode.SHARE_SESSION_LIMIT_REACHED:
            return refusal
        # Delay the error, because clients retry at once.
        deadline_ms = broker.clock.monotonic_ms() + min(request.max_wait_ms, MAX_WAIT_MS)
        context.abandon = broker.clock.call_at(deadline_ms, lambda: context.respond(refusal)).cancel
        return DEFERRED
    pending = PendingShareFetch(request, context, broker, asked, session)
    asked.acknowledge(session, asked.named if any(asked.named.values()) else {}, pending.begin)
    return DEFERRED


def _is_fetching(request: ShareFetchRequest) -> bool:
    """Whether the request concerns the session's partitions, and does not only close the session or renew locks."""
    return request.share_session_epoch != FINAL_EPOCH and not request.is_renew_ack


def _validate(request: ShareFetchRequest, asked: ShareRequest) -> None:
    if request.is_renew_ack and (request.max_bytes or request.min_bytes or request.max_records or request.max_wait_ms):
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, "maxBytes, minBytes, maxRecords and maxWaitMs must be 0 if isRenewAck is true."
        )
    if _is_fetching(request) and request.share_acquire_mode not in tuple(ShareAcquireMode):
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"the acquire mode is 0 or 1, not {request.share_acquire_mode}")
    if request.share_session_epoch == INITIAL_EPOCH and any(asked.named.values()):
        raise KafkaError(ErrorCode.INVALID_REQUEST, "the request that opens a share session cannot acknowledge records")
    if request.share_session_epoch == INITIAL_EPOCH and len(asked.named) < sum(len(topic.partitions) for topic in request.topics):
        raise KafkaError(ErrorCode.INVALID_REQUEST, "the request that opens a share session must name each partition once")
    if sum(len(topic.partitions) for topic in request.forgotten_topics_data) > PARTITIONS_MAX:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"a request forgets at most {PARTITIONS_MAX} partitions")


def _session(request: ShareFetchRequest, asked: ShareRequest, context: RequestContext, broker: BrokerServices) -> ShareSession:
    """Open or resume the share session and update its partitions. A session that would get too many is ended."""
    manager, epoch = broker.share_partitions, request.share_session_epoch
    if epoch == INITIAL_EPOCH:
        session, forgotten = manager.sessions.open(asked.group_id, asked.member_id, context.on_close), []
    else:
        session, forgotten = manager.sessions.resume(asked.group_id, asked.member_id, epoch), request.forgotten_topics_data
    if epoch != FINAL_EPOCH:
        keys = (SharePartitionKey(asked.group_id, topic.topic_id, index) for topic in forgotten for index in topic.partitions)
        try:
            manager.sessions.update(session, asked.named, keys)
        except KafkaError:
            manager.end_session(session)
            raise
    return session


class PendingShareFetch:
    """A share fetch request from its arrival until its response."""

    def __init__(
        self,
        request: ShareFetchRequest,
        context: RequestContext,
        broker: BrokerServices,
        asked: ShareRequest,
        session: ShareSession,
    ) -> None:
        self._request, self._context, self._broker, self._asked, self._session = request, context, broker, asked, session
        limits = broker.metadata.image.quotas
        self._quota = broker.quotas.find(limits, CONSUMER_BYTE_RATE, context) if limits else None
        self._max_bytes = min(request.max_bytes, broker.config.fetch_max_bytes, RESPONSE_BYTES_MAX)
        if self._quota is not None:
            self._max_bytes = min(self._max_bytes, max(self._quota.burst_bytes, 1))
        self._is_strict: bool = broker.config.value("request.strict.enable")
        wait_ms = min(request.max_wait_ms, MAX_WAIT_MS)
        if request.min_bytes <= 1:  # otherwise a shortened wait would return fewer than min_bytes
            wait_ms = broker.replicas.long_polls.aligned_ms(wait_ms)
        self._deadline_ms = broker.clock.monotonic_ms() + wait_ms
        self._reads = broker.logs.cached_reads()  # repeats a read that missed the page cache, once the bytes are loaded
        self._acknowledged: Outcomes = {}
        self._leaders: dict[SharePartitionKey, ShareLeader] = {}
        self._errors: dict[SharePartitionKey, KafkaError] = {}
        self._timer: Timer | None = None
        self._size = 0  # bytes of the acquired records
        self._may_acquire = _is_fetching(request) and 0 not in (request.max_records, request.max_bytes)
        self._is_due = request.max_wait_ms <= 0  # respond now, with whatever is available
        self._is_over = False  # the request is answered, or its client is gone
        # True while the fetch waits for its acknowledgements, a further step or the disk. Each ends with another attempt.
        self._is_busy = True
        # Set after an attempt that found only aborted records: later attempts read on towards the high watermark.
        self._reads_far = False
        self._has_backlog = False  # the last attempt stopped short of the available records, so waiting would add nothing
        session.move_on()  # supersede the session's previous fetch, if that is still waiting
        # These are called when a newer fetch arrives, when the client disconnects, and when another request queues behind this.
        session.supersede, context.abandon, context.hurry = self._superseded, self._end, self._finish

    def begin(self, acknowledged: Outcomes) -> None:
        """Open the session's partitions and start fetching. This is called once the acknowledgements are stored."""
        self._acknowledged = acknowledged
        if self._quota is not None and self._quota.throttle_ms(0):
            self._may_acquire = False
        keys = list(self._session.partitions) if _is_fetching(self._request) else []
        steps = self._open_all(keys)
        if len(keys) > PARTITIONS_AT_ONCE:
            self._broker.slices.add(steps)  # run it in steps, between other requests
        else:
            next(steps, None)

    def _open_all(self, keys: list[SharePartitionKey]) -> Iterator[None]:
        for number, key in enumerate(keys):
            if number and not number % PARTITIONS_AT_ONCE:
                yield
            if self._may_acquire:
                self._open(key)
            else:
                try:
                    self._asked.topic_of(key)
                except KafkaError as error:
                    self._fail(key, error)
        self._retry_completion()

    def _open(self, key: SharePartitionKey) -> None:
        cached = self._session.partitions[key]
        try:
            topic = self._asked.topic_of(key)
            if self._max_bytes < 0:
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"maxBytes must be 0 or more, not {self._max_bytes}")
            self._leaders[key] = self._broker.share_partitions.open(key, topic, is_new=cached.is_new)
            cached.is_new = False
        except KafkaError as error:
            self._fail(key, error)

    def _fail(self, key: SharePartitionKey, error: KafkaError) -> None:
        self._errors[key] = error
        self._is_due |= error.code is ErrorCode.NOT_LEADER_OR_FOLLOWER
        if leader := self._leaders.pop(key, None):
            leader.leave(self._try_complete)

    def _try_complete(self) -> None:
        """Respond when enough is available, or else wait."""
        if self._is_over or self._is_busy:
            return
        for key, leader in list(self._leaders.items()) if self._may_acquire else ():
            if leader.error is not None:
                self._fail(key, leader.error)
            elif leader.is_closed or not leader.is_current:
                leader.leave(self._try_complete)
                self._open(key)
        self._is_busy = True
        self._reads.run(self._read, self._respond_or_wait)

    def _retry_completion(self) -> None:
        self._is_busy = False
        self._try_complete()

    def _finish(self) -> None:
        self._is_due = True
        self._try_complete()

    def _superseded(self) -> None:
        """Respond without records, because the session has ended or has a newer fetch on another connection."""
        self._may_acquire = False
        self._broker.clock.call_soon(self._finish)

    def _respond_or_wait(self, reads: Reads) -> None:
        if self._is_over:
            return
        for leader, read in reads:
            if isinstance(read, KafkaError):
                self._fail(leader.key, read)
        found = [(leader, read) for leader, read in reads if isinstance(read, Read)]
        available = sum(self._available_bytes(leader.key, read) for leader, read in found)
        is_enough = available >= min(self._request.min_bytes, self._max_bytes)
        # A read stops at the end of its log segment. Only the active segment grows, so waiting would add nothing to an older one.
        is_enough |= any(read.found.last < leader.partition.log.active.base_offset for leader, read in found)
        is_enough |= self._has_backlog and bool(found)
        is_due = self._is_due or not self._leaders or not self._may_acquire
        needs_nothing = self._request.min_bytes <= 0 or self._request.max_records < 0
        is_due |= needs_nothing and any(leader.is_ready for leader in self._leaders.values())
        acquired = self._acquire(found) if is_enough or is_due else {}
        if acquired or is_due:
            self._respond(acquired)
        elif found and is_enough:  # the batches had nothing to acquire, so read on
            self._reads_far = True
            self._wait()
            self._broker.clock.call_soon(self._retry_completion)
        elif any(leader.is_closed for leader in self._leaders.values()):
            self._broker.clock.call_soon(self._retry_completion)
        else:
            self._is_busy = False
            self._wait()

    def _wait(self) -> None:
        if self._timer is None:
            self._timer = self._broker.clock.call_at(self._deadline_ms, self._finish)
        for leader in self._leaders.values():
            leader.wait(self._try_complete)

    def _end(self) -> None:
        self._is_over, self._may_acquire = True, False
        self._context.abandon = self._context.hurry = None
        if self._session.supersede == self._superseded:
            self._session.supersede = None
        if self._timer is not None:
            self._timer.cancel()
            self._timer = None
            for leader in self._leaders.values():
                leader.leave(self._try_complete)

    def _read(self) -> Reads:
        """Read candidate batches until there are enough. This may be repeated after a disk read, so it acquires nothing."""
        reads: Reads = []
        self._has_backlog = False
        records, size, available, batches = self._request.max_records, 0, 0, BATCHES_PER_TURN
        for key, leader in self._leaders.items() if self._may_acquire else ():
            if (offset := leader.next_offset()) is None or leader.state is None or not leader.is_current:
                continue
            last, count = leader.state.reach(max(records, 1))  # the last offset to read, and the records to redeliver
            offsets = range(offset, leader.partition.high_watermark if self._reads_far else last + 1)
            try:
                self._asked.topic_of(key)  # raises if the topic is gone, or the client may no longer read it
                read = read_log(
                    leader.partition,
                    offsets,
                    min(self._max_bytes - size, self._partition_max_bytes(key)),
                    batches,
                    at_least_one=not size,
                    read_committed=leader.read_committed,
                    is_strict=self._is_strict,
                )
            except KafkaError as error:
                reads.append((leader, error))
                continue
            partition = leader.partition
            end_offset = partition.last_stable_offset if leader.read_committed else partition.high_watermark
            # A batch may not fit into the rest of the response, and a read ends early after a read error.
            self._has_backlog |= (offset if read is None else partition.log.slice_end_offset) < end_offset
            if read is not None:
                reads.append((leader, read))
                records -= count + max(0, read.found.last + 1 - leader.state.spans.end)  # those to redeliver, plus the new ones
                size += max(read.positions[-1], read.cut_position)
                batches -= len(read.base_offsets)
                available += self._available_bytes(key, read)
            if (records <= 0 and available >= self._request.min_bytes) or batches <= 0 or len(reads) == FILLED_PER_TURN:
                self._has_backlog = True
                break
        return reads

    def _partition_max_bytes(self, key: SharePartitionKey) -> int:
        """Return one partition's size limit. Kafka divides max_bytes evenly, and gives the remainder to any one partition."""
        if not self._is_strict:
            return self._max_bytes
        share, remainder = divmod(self._max_bytes, len(self._leaders))
        is_first = key == next(iter(self._leaders))
        return share + remainder if is_first else share

    def _available_bytes(self, key: SharePartitionKey, read: Read) -> int:
        """Return how much a read counts towards min_bytes. Kafka counts no more than the partition's limit."""
        return min(len(read.batches), self._partition_max_bytes(key)) if self._is_strict else len(read.batches)

    def _acquire(self, found: list[tuple[ShareLeader, Read]]) -> dict[SharePartitionKey, PartitionData]:
        request, acquired = self._request, {}
        left, is_exact = request.max_records, request.share_acquire_mode == ShareAcquireMode.RECORD_LIMIT
        for leader, read in found:
            demand = Demand(self._asked.member_id, left, request.batch_size, is_exact)
            if left > 0 and (ranges := leader.acquire(demand, read.found)):
                records = read.strict_records(ranges) if self._is_strict else read.records(ranges)
                acquired[leader.key] = PartitionData(
                    partition_index=leader.key.partition, records=records, acquired_records=ranges
                )
                left -= sum(span.last_offset - span.first_offset + 1 for span in ranges)
                self._size += sum(map(len, records))
                self._session.serve_last(leader.key)
        return acquired

    def _respond(self, partitions: dict[SharePartitionKey, PartitionData]) -> None:
        """Report the partitions with records, errors or acknowledgements, and those that are new or last had an error."""
        self._end()
        self._charge(self._size)
        reported = [*partitions, *self._errors, *self._acknowledged]
        for key in (*self._leaders, *self._errors):
            if cached := self._session.partitions.get(key):
                reported += [key] if cached.must_report else []
                cached.must_report = key in self._errors
        if self._request.share_session_epoch == INITIAL_EPOCH:  # Kafka does not make up for what its first response omits.
            for key, cached in self._session.partitions.items():
                cached.must_report = key in self._errors
        topics: dict[UUID, list[PartitionData]] = {}
        hints = []
        for key in dict.fromkeys(reported):
            data = partitions.get(key) or PartitionData(partition_index=key.partition)
            topics.setdefault(key.topic_id, []).append(data)
            error, refusal = self._errors.get(key), self._acknowledged.get(key)
            if error is not None:
                data.error_code, data.error_message = error.code, error.message
            if refusal is not None:
                data.acknowledge_error_code, data.acknowledge_error_message = refusal.code, refusal.message
            if (error or refusal) and (hint := self._asked.leader_hint(key, error, refusal)):
                data.current_leader = hint
                hints.append(hint)
        self._context.respond(
            ShareFetchResponse(
                throttle_time_ms=self._context.throttle_ms,
                acquisition_lock_timeout_ms=self._asked.lock_ms,
                responses=[
                    ShareFetchableTopicResponse(topic_id=topic_id, partitions=found) for topic_id, found in topics.items()
                ],
                node_endpoints=self._asked.endpoints(hints) if hints else [],
            )
        )

    def _charge(self, size: int) -> None:
        """Charge the quota and throttle afterwards. Acquired records are always sent, since each delivery counts."""
        self._broker.replicas.metrics.served(size, to_follower=False)
        if self._quota is not None:
            self._quota.record(size)
            self._broker.throttle(self._context, CONSUMER_BYTE_RATE, self._quota.throttle_ms(0))
