"""Fetch (API key 1), versions 4-18: return record batches, or wait until some arrive.

Sessions (KIP-227) decide which partitions are read and reported; a request waits until min_bytes are available or max_wait_ms has
passed. The response has at least one whole batch if any exists (KIP-74). As in Kafka, missing partitions are reported, but do not
end the wait while others exist. Large responses are sent from the files of their batches. With read_committed, batches come
with a list of aborted transactions, whose records the client drops. Permissions are checked at every read, so revoking one also
affects open sessions and waiting requests. A consumer over its quota gets an empty response and is throttled. One that should use
a follower in its rack is redirected at once (KIP-392). Records end with a whole batch, except on a test broker (`StrictFetch`).
A `Reader` (`fetching.fetch_readers`) does what differs between consumers and followers. `asked` holds the partitions of the
request and its session. For each, `Wanted` has the client's parameters, and `Found` the result of reading it. `Wanted.told` is
the pair (high watermark, log start offset) that the client was last sent.
"""

import uuid
from collections.abc import Iterable, Sequence
from operator import attrgetter
from typing import TYPE_CHECKING

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.fetch import (
    AbortedTransaction,
    EpochEndOffset,
    FetchableTopicResponse,
    FetchRequest,
    FetchResponse,
    LeaderIdAndEpoch,
    NodeEndpoint,
    PartitionData,
)

from tinykraft.authorizer.port import CLUSTER_ACTION, READ_TOPIC
from tinykraft.clock.lazy_timer import LazyTimer
from tinykraft.log.file_slice import FileSlice
from tinykraft.metadata.quotas import CONSUMER_BYTE_RATE
from tinykraft.replication.follower_session import PartitionKey
from tinykraft.replication.partition import DEBUGGING_REPLICA_ID, DivergingEpoch, Partition
from tinykraft.server.connections.transfer import COPIED_BYTES_MAX
from tinykraft.server.fetching.fetch_readers import (
    ConsumerReader,
    DebuggingReader,
    FollowerReader,
    Found,
    RackAwareReader,
    Reader,
    Redirect,
    ThrottledReader,
)
from tinykraft.server.fetching.fetch_sessions import NO_SESSION, UNTOLD, FetchContext, Wanted
from tinykraft.server.fetching.strict_fetch import StrictFetch
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

if TYPE_CHECKING:
    from tinykraft.server.quotas.client_quotas import Quota

MAX_WAIT_MS = 5 * 60_000
# The length of a response has 31 bits, and the last batch may exceed the requested size.
RESPONSE_BYTES_MAX = 1 << 30
READ_COMMITTED = 1
ISOLATION_LEVELS = (0, READ_COMMITTED)
RACKS_SINCE, DIVERGING_SINCE, TOPIC_IDS_SINCE, LEADERS_SINCE = 11, 12, 13, 16  # the first request version with each feature
MISSING = (ErrorCode.UNKNOWN_TOPIC_ID, ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.TOPIC_AUTHORIZATION_FAILED)
WRONG_LEADER = (ErrorCode.NOT_LEADER_OR_FOLLOWER, ErrorCode.FENCED_LEADER_EPOCH)
# The most partitions with records that are read in one turn (iteration) of the event loop. A consumer's fetch continues in the
# next turn. A follower gets no more in one response, because it appends them all at once. For a follower, a new high watermark or
# log start offset counts too, or one turn would read all the partitions of a large Produce or DeleteRecords.
FILLED_PER_TURN = 200
Due = Sequence[tuple[PartitionKey, Wanted]]  # the partitions to read; a key is (topic id, topic name, partition index)
_SIZE = attrgetter("size")


def handle(request: FetchRequest, context: RequestContext, broker: BrokerServices) -> FetchResponse | Deferred:
    if context.listener_name in broker.config.controller_listener_names:
        # A controller serves only the metadata log.
        if not broker.authorizer.allows(context, CLUSTER_ACTION):
            return _refusal(request, context, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
        broker.quorum.handle_fetch(request, context)
        return DEFERRED
    by_id = context.api_version >= TOPIC_IDS_SINCE
    replica_id = max(request.replica_id, request.replica_state.replica_id)  # the follower's node id; -1 for a consumer
    try:
        asked = broker.fetch_sessions.take(request, broker.clock.monotonic_ms(), by_id=by_id)
    except KafkaError as error:
        return FetchResponse(error_code=error.code)
    if replica_id >= 0 and broker.authorizer.is_enabled and not broker.authorizer.allows(context, CLUSTER_ACTION):
        return _deny_follower(asked)
    if replica_id >= 0:
        kind = ThrottledReader if broker.replicas.leader_throttle.is_on else FollowerReader
        reader: Reader = kind(asked, broker.replicas, replica_id, request, by_id=by_id)
    else:
        reader = _consumer_reader(request, context, broker, asked)
    PendingFetch(request, context, broker, asked, reader).try_complete()
    return DEFERRED


def _consumer_reader(request: FetchRequest, context: RequestContext, broker: BrokerServices, asked: FetchContext) -> Reader:
    """Choose the reader. A consumer that names a rack may read from a follower even if only the leader has a replica selector."""
    replicas, read_committed = broker.replicas, request.isolation_level == READ_COMMITTED
    if DEBUGGING_REPLICA_ID in (request.replica_id, request.replica_state.replica_id):
        return DebuggingReader(asked, replicas, read_committed=read_committed)
    if context.api_version < RACKS_SINCE or not (replicas.is_rack_aware or request.rack_id):
        return ConsumerReader(asked, replicas, read_committed=read_committed, leader_only=context.api_version < RACKS_SINCE)
    brokers = broker.metadata.image.brokers if replicas.is_rack_aware and request.rack_id else {}
    rack, listener = request.rack_id, context.listener_name
    in_rack = {node_id for node_id, known in brokers.items() if known.rack == rack and broker.reachable(node_id, listener)}
    return RackAwareReader(asked, replicas, in_rack, read_committed=read_committed)


def _refusal(request: FetchRequest, context: RequestContext, code: ErrorCode) -> FetchResponse:
    """Build the response for a top-level error. Versions before topic ids repeat it for each partition."""
    named = request.topics if context.api_version < TOPIC_IDS_SINCE else []
    keys = [(topic.topic_id, topic.topic, wanted.partition) for topic in named for wanted in topic.partitions]
    return FetchResponse(error_code=code, session_id=request.session_id, responses=_refused(keys, code))


def _deny_follower(asked: FetchContext) -> FetchResponse:
    """Reject a follower that lacks CLUSTER_ACTION, and reset its session in case the permission is granted later."""
    session_id = NO_SESSION
    if asked.session is not None:
        session_id, asked.session.follower = asked.session.session_id, None
    for wanted in asked.partitions.values():
        wanted.told = UNTOLD
    return FetchResponse(session_id=session_id, responses=_refused(asked.partitions, ErrorCode.TOPIC_AUTHORIZATION_FAILED))


def _refused(keys: Iterable[PartitionKey], code: ErrorCode) -> list[FetchableTopicResponse]:
    topics: dict[tuple[uuid.UUID, str], list[PartitionData]] = {}
    for topic_id, name, index in keys:
        data = PartitionData(partition_index=index, error_code=code, high_watermark=-1, aborted_transactions=[], records=b"")
        topics.setdefault((topic_id, name), []).append(data)
    return [FetchableTopicResponse(topic=name, topic_id=topic_id, partitions=found) for (topic_id, name), found in topics.items()]


class PendingFetch:
    """A fetch request from its arrival until its response."""

    def __init__(
        self, request: FetchRequest, context: RequestContext, broker: BrokerServices, asked: FetchContext, reader: Reader
    ) -> None:
        self._request = request
        self._context = context
        self._broker = broker
        self._asked = asked
        self._reader = reader
        bound = RESPONSE_BYTES_MAX if reader.is_follower else min(broker.config.fetch_max_bytes, RESPONSE_BYTES_MAX)
        limits = broker.metadata.image.quotas
        self._quota = broker.quotas.find(limits, CONSUMER_BYTE_RATE, context) if limits and not reader.is_follower else None
        self._max_bytes = min(request.max_bytes, bound if self._quota is None else min(bound, self._quota.burst_bytes))
        # By topic, whether the client may read it; None when it may read all.
        self._may_read: dict[str, bool] | None = {} if broker.authorizer.is_enabled and not reader.is_follower else None
        self._min_bytes = min(request.min_bytes, self._max_bytes)
        # A test broker orders every response as Kafka does, but cuts only a consumer's.
        self._is_test_broker: bool = broker.config.value("request.strict.enable")
        self._strict: StrictFetch | None = None
        if self._is_test_broker and not reader.is_follower:
            self._strict = StrictFetch(self._min_bytes, read_committed=reader.read_committed)
        self._is_invalid = request.max_bytes < 0 or request.isolation_level not in ISOLATION_LEVELS
        self._by_id = context.api_version >= TOPIC_IDS_SINCE
        self._arrived_ms = broker.clock.monotonic_ms()
        self._reads = broker.logs.cached_reads()  # repeats a read that missed the page cache, once the bytes are loaded
        self._is_first_read = True
        self._is_retrying = False
        self._must_respond = request.max_wait_ms <= 0  # with whatever is available
        self._is_over = False  # the request is answered, or its client is gone
        self._timer: LazyTimer | None = None  # set once the request has waited
        # The partitions that the current attempt reads, and its results so far.
        self._due: Due = ()
        self._found: list[Found] = []

    def try_complete(self) -> None:
        """Respond when enough is available, or else wait."""
        if not self._is_over:
            self._reader.leave()
            self._context.abandon = self._end  # called if the client disconnects
            self._due, self._found = list(self._reader.due()), []
            self._reads.run(self._read, self._collect)

    def _read_more(self) -> None:
        if not self._is_over:
            self._reads.run(self._read, self._collect)

    def _collect(self, more: list[Found]) -> None:
        """Take the results of a read. Then read on in the next turn, or else respond or wait."""
        found = self._found
        found += more
        if self._is_over:
            return
        if len(found) < len(self._due) and not self._reader.is_follower:
            self._broker.clock.call_soon(self._read_more)
            return
        if self._is_first_read:
            self._is_first_read = False
            self._reader.arrived(found, self._arrived_ms)
        self._reader.after_read(found)
        size = sum(map(_SIZE, found))
        # A read that took several turns must not wait, since it may have missed changes to its first partitions.
        is_full = len(found) >= FILLED_PER_TURN and sum(map(self._is_filled, found)) >= FILLED_PER_TURN
        lacking = self._min_bytes - size
        if self._strict is not None:
            # Any append may end the wait, since it can begin a new segment.
            lacking = 0 if self._strict.has_enough(found, has_waited=self._timer is not None) else 1
        elif self._min_bytes > 1:
            lacking -= sum(result.backlog_bytes for result in found)
        if self._must_respond or lacking <= 0 or is_full or self._is_urgent(found):
            self._respond(found, size)
        elif self._reads.waited and not self._is_retrying:
            # Records may have arrived during the wait for the disk, when this request was not listening for them. Read again.
            self._is_retrying = True
            self.try_complete()
        else:
            self._is_retrying = False
            self._wait(found, lacking)

    def _wait(self, found: Sequence[Found], lacking: int) -> None:
        if self._timer is None:
            wait_ms = min(self._request.max_wait_ms, MAX_WAIT_MS)
            if self._min_bytes <= 1:  # otherwise a shortened wait would return fewer than min_bytes
                wait_ms = self._broker.replicas.long_polls.join(wait_ms, self._finish)  # may shorten it
            self._timer = self._context.timer or LazyTimer(self._broker.clock)
            self._timer.set(self._arrived_ms + wait_ms, self._finish)
        self._reader.wait(found, lacking, self.try_complete, self._finish)

    def _finish(self) -> None:
        """Respond with what is available."""
        self._must_respond = True
        self.try_complete()

    def _is_urgent(self, found: Sequence[Found]) -> bool:
        """Whether something must be reported at once, or nothing can arrive."""
        missing = 0
        # Consumers that read from a follower see a record only after that follower has learnt the new high watermark.
        has_consumers = self._reader.is_follower and self._broker.replicas.is_rack_aware
        for read in found:
            if read.error and read.error in MISSING:
                missing += 1
            elif read.error or read.diverging or read.redirect or (has_consumers and read.wanted.told[0] < read.high_watermark):
                return True
        return missing == len(self._asked.partitions)

    def _end(self) -> None:
        self._is_over = True
        self._context.abandon = None
        self._reader.leave()
        if self._timer is not None:
            self._broker.replicas.long_polls.leave(self._finish)
            self._timer.cancel()
            self._timer = None

    def _read(self) -> list[Found]:
        """Read the next partitions that are due. This may be repeated after a disk read, so it has no side effects.

        Once a follower's response is full, only the partitions that it named are read: their fetch offsets confirm replication.
        """
        if self._may_read:
            # Forget the grants, so that they are checked again. Keep the denials, so that the authorizer counts each only once.
            self._may_read = {topic: False for topic, is_allowed in self._may_read.items() if not is_allowed}
        due, before = self._due, self._found
        size = sum(map(_SIZE, before)) if before else 0
        found, filled, is_full = [], 0, False
        for key, wanted in due[len(before) :]:
            if is_full and key not in self._asked.named:
                continue
            left = 0 if is_full else max(0, self._max_bytes - size)
            result = self._read_partition(key, wanted, min(wanted.max_bytes, left), at_least_one=not (size or is_full))
            found.append(result)
            size += result.size
            if len(due) >= FILLED_PER_TURN and self._is_filled(result) and (filled := filled + 1) == FILLED_PER_TURN:
                if not self._reader.is_follower:
                    break
                is_full = self._asked.session is not None  # only a session serves the skipped partitions first next time
        return found

    def _is_filled(self, result: Found) -> bool:
        """Whether the partition counts against `FILLED_PER_TURN`."""
        if result.size or not self._reader.is_follower:
            return result.size > 0
        high_watermark, log_start_offset = result.wanted.told
        return 0 <= high_watermark < result.high_watermark or 0 <= log_start_offset < result.log_start_offset

    def _read_partition(self, key: PartitionKey, wanted: Wanted, max_bytes: int, *, at_least_one: bool) -> Found:
        found = Found(key, wanted)
        try:
            partition = found.partition = self._find(key, wanted)
            if self._is_invalid or wanted.max_bytes < 0:
                raise KafkaError(ErrorCode.INVALID_REQUEST, "a size is negative, or the isolation level is unknown")
            batches = self._reader.read(partition, wanted, max_bytes, at_least_one=at_least_one)
            if batches is None:
                if self._reader.read_committed:  # As in Kafka, the list is null if the next batch does not fit.
                    is_too_large = not at_least_one and max_bytes and wanted.fetch_offset < partition.last_stable_offset
                    found.aborted = None if is_too_large else ()
            elif isinstance(batches, DivergingEpoch):
                if self._context.api_version < DIVERGING_SINCE:
                    raise KafkaError(ErrorCode.OFFSET_OUT_OF_RANGE, f"the log of {partition} ends at {batches.end_offset}")
                found.diverging = batches
            elif isinstance(batches, Redirect):
                found.redirect = batches
            else:
                found.aborted = partition.log.aborted_in_slice() if self._reader.read_committed else None
                found.batches, found.size = batches, len(batches)
            if self._strict is not None:
                self._strict.adjust(found, partition, max_bytes)
            elif self._min_bytes > 1 and found.size < self._min_bytes and (found.size or not at_least_one):
                found.backlog_bytes = self._backlog_bytes(partition, found, max_bytes)
        except KafkaError as error:
            found = Found(key, wanted, found.partition, error.code, aborted=() if error.code in MISSING else None)
            if found.partition is not None and error.code is ErrorCode.OFFSET_OUT_OF_RANGE and self._reader.is_follower:
                # Tell the follower where the log starts. In Kafka it needs an extra ListOffsets request for that.
                found.log_start_offset = found.partition.log.log_start_offset
            return found
        found.high_watermark, found.log_start_offset = partition.high_watermark, partition.log.log_start_offset
        return found

    def _find(self, key: PartitionKey, wanted: Wanted) -> Partition:
        """Return the partition. Raises KafkaError if this broker lacks it, or the client may not read it."""
        topic_id, name, index = key
        topic = self._name_of(topic_id, wanted) if self._by_id else name
        if topic is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_ID)
        if self._may_read is not None and not self._may_read.get(topic):
            self._check(topic, self._may_read)
        partition = self._broker.replicas.find(topic, index)
        if wanted.topic_name is not None and partition.topic_id != topic_id:
            raise KafkaError(ErrorCode.INCONSISTENT_TOPIC_ID, f"the topic {topic} was deleted and created again")
        return partition

    def _name_of(self, topic_id: uuid.UUID, wanted: Wanted) -> str | None:
        """Resolve a topic id. As in Kafka, a session or a waiting fetch still knows the name of a deleted topic."""
        if wanted.topic_name is None:
            wanted.topic_name = self._broker.replicas.name_of(topic_id)
        return wanted.topic_name

    def _backlog_bytes(self, partition: Partition, found: Found, max_bytes: int) -> int:
        """Return how much the records that the last read left behind count towards min_bytes. Source: ``DelayedFetch``.

        A read returns whole batches, so it ends a little below the partition's limit; it then counts as that limit. If it ended
        at the response's limit, at the end of a segment or at a read error, no wait could add to it, so it counts as enough.
        """
        log, wanted = partition.log, found.wanted
        if self._reader.is_follower:
            end_offset = partition.released_offset if found.size else 0  # It may have been throttled, or its disk is full.
        else:
            end_offset = partition.last_stable_offset if self._reader.read_committed else partition.high_watermark
        if (log.slice_end_offset if found.size else wanted.fetch_offset) >= end_offset:
            return 0
        if max_bytes < wanted.max_bytes or wanted.fetch_offset < log.active.base_offset or log.active.suspect:
            return self._min_bytes
        return max(0, wanted.max_bytes - found.size)

    def _check(self, topic: str, may_read: dict[str, bool]) -> None:
        if topic not in may_read:
            may_read[topic] = self._broker.authorizer.allows(self._context, READ_TOPIC, topic)
        if not may_read[topic]:
            raise READ_TOPIC.denial()

    def _respond(self, found: Sequence[Found], size: int) -> None:
        """Respond with all partitions for a full fetch, or only with the changed ones for an incremental fetch."""
        self._end()
        if self._quota is not None and not self._charge(self._quota, size):
            self._respond_empty()
            return
        self._broker.replicas.metrics.served(size, to_follower=self._reader.is_follower)
        if self._is_test_broker:
            found = sorted(found, key=_rank_in_kafka)
        responses: list[FetchableTopicResponse] = []
        topics: dict[tuple[uuid.UUID, str], FetchableTopicResponse] = {}
        leaders: set[int] = set()
        session, is_incremental = self._asked.session, self._asked.is_incremental
        for result in found:
            if not _must_report(result, is_incremental=is_incremental, is_follower=self._reader.is_follower):
                continue
            topic_id, name, index = result.key
            topic = topics.get((topic_id, name))
            # Kafka groups only neighbouring partitions, so a topic can have several entries.
            if topic is None or (self._is_test_broker and topic is not responses[-1]):
                topic = topics[topic_id, name] = FetchableTopicResponse(topic=name, topic_id=topic_id)
                responses.append(topic)
            data = self._partition_data(result, is_small=size <= COPIED_BYTES_MAX)
            topic.partitions.append(data)
            if result.error and result.error in WRONG_LEADER and self._context.api_version >= LEADERS_SINCE:
                leader_id, leader_epoch = self._broker.leader_of(self._broker.replicas.name_of(topic_id) or "", index)
                data.current_leader = LeaderIdAndEpoch(leader_id=leader_id, leader_epoch=leader_epoch)
                if not self._reader.is_follower:  # A follower has the addresses in its metadata.
                    leaders.add(leader_id)
            if result.size:
                self._reader.sent(result)
                if is_incremental and session is not None:
                    session.serve_last(result.key)
        session_id = session.session_id if session is not None else NO_SESSION
        endpoints = self._broker.endpoints(leaders, self._context.listener_name, NodeEndpoint) if leaders else []
        self._context.respond(
            FetchResponse(
                throttle_time_ms=self._context.throttle_ms,
                session_id=session_id,
                responses=responses,
                node_endpoints=endpoints,
            )
        )

    def _charge(self, quota: "Quota", size: int) -> bool:
        """Charge the quota, and return whether the records may be sent. An oversized batch is sent when the quota is unused."""
        throttle_ms = quota.throttle_ms(size)
        self._broker.throttle(self._context, CONSUMER_BYTE_RATE, throttle_ms)
        if throttle_ms and not quota.is_unused:
            return False
        quota.record(size)
        return True

    def _respond_empty(self) -> None:
        """Respond without records. A new session is closed again, since the client would miss its first, full response."""
        session = self._asked.session
        if session is not None and not self._asked.is_incremental:
            self._broker.fetch_sessions.close(session.session_id)
            session = None
        session_id = session.session_id if session is not None else NO_SESSION
        self._context.respond(FetchResponse(throttle_time_ms=self._context.throttle_ms, session_id=session_id))

    def _partition_data(self, result: Found, *, is_small: bool) -> PartitionData:
        """Describe one partition. The batches of a response that `is_small` are copied, which is faster than a `Transfer`."""
        batches = result.batches
        if is_small and isinstance(batches, FileSlice):
            batches = batches.read_cached() or batches
        # The high watermark, and with it the last stable offset, may have moved since the partition was read.
        partition = result.partition
        stable = result.high_watermark if partition is None else min(result.high_watermark, partition.last_stable_offset)
        data = PartitionData(
            partition_index=result.key[2],
            error_code=result.error,
            high_watermark=result.high_watermark,
            last_stable_offset=stable,
            log_start_offset=result.log_start_offset,
            aborted_transactions=None if result.aborted is None else [],
            records=b"" if batches is None else [batches],
        )
        if result.aborted:
            data.aborted_transactions = [
                AbortedTransaction(producer_id=entry.producer_id, first_offset=entry.first_offset) for entry in result.aborted
            ]
        if result.diverging:
            data.diverging_epoch = EpochEndOffset(epoch=result.diverging.epoch, end_offset=result.diverging.end_offset)
        if result.redirect:
            data.preferred_read_replica = result.redirect.replica_id
        return data


def _rank_in_kafka(result: Found) -> int:
    """Kafka responds first for the partitions that exist, then for unknown topic ids, and then for the other missing ones."""
    if result.error not in MISSING:
        return 0
    return 1 if result.error is ErrorCode.UNKNOWN_TOPIC_ID else 2


def _must_report(result: Found, *, is_incremental: bool, is_follower: bool) -> bool:
    """Return whether the partition belongs in the response, and record it as reported.

    After an error the high watermark is -1, so the next result counts as changed. The last stable offset is not compared, because
    it moves only together with the high watermark or the log start offset.
    """
    now = (result.high_watermark, result.log_start_offset)
    if is_incremental and result.wanted.told == now and not (result.error or result.size or result.diverging or result.redirect):
        return False
    # A follower that truncates its log ignores the rest of this response (`ReplicaFetcher._take`).
    result.wanted.told = UNTOLD if result.diverging and is_follower else now
    return True
