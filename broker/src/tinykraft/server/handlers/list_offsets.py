"""ListOffsets (API key 2), versions 1-11: the offset of a timestamp, or of the log's start, end or newest timestamp.

The special values of tiered storage (-4, -5, -6) are answered as by a broker without it. A new leader that does not know the high
watermark yet answers OFFSET_NOT_AVAILABLE rather than an end offset below one that clients have seen (KIP-207). With
read_committed the log ends at the last stable offset. A debugging tool may ask any replica, and sees its whole log. A search by
time has two phases: finding the batch, which may wait for the disk, and decoding it. The second phase is a `Search`: a generator
that yields to the event loop between steps, and returns the offset.
"""

import logging
from collections import Counter, deque
from collections.abc import Iterator

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.list_offsets import (
    ListOffsetsPartition,
    ListOffsetsPartitionResponse,
    ListOffsetsRequest,
    ListOffsetsResponse,
    ListOffsetsTopicResponse,
)

from tinykraft.authorizer.port import DESCRIBE_TOPIC
from tinykraft.log.time_search import Search, TimestampOffset
from tinykraft.replication.partition import DEBUGGING_REPLICA_ID, Partition
from tinykraft.server.handler_support.repeats import without_repeats
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

log = logging.getLogger("tinykraft.connection")
LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING = -1, -2, -3, -4, -5, -6
# The first version in which each special timestamp may be sent.
SPECIAL_SINCE = {LATEST: 0, EARLIEST: 0, MAX_TIMESTAMP: 7, EARLIEST_LOCAL: 8, LATEST_TIERED: 9, EARLIEST_PENDING: 11}
NEVER = 2**15  # above every request version, so that an unknown negative timestamp is always unsupported
CONSUMER, READ_COMMITTED = -1, 1  # the `replica_id` of a consumer, and a value of `isolation_level`
ISOLATION_LEVELS = (0, READ_COMMITTED)
LEADER_EPOCH_SINCE = 4
NOT_AVAILABLE_SINCE = 5


def handle(request: ListOffsetsRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    named = Counter((topic.name, item.partition_index) for topic in request.topics for item in topic.partitions)
    allowed = {
        name: broker.authorizer.allows(context, DESCRIBE_TOPIC, name) for name in dict.fromkeys(t.name for t in request.topics)
    }
    denied = [topic for topic in request.topics if not allowed[topic.name]]  # Kafka echoes these, with their repeats.
    request.topics = without_repeats((t for t in request.topics if allowed[t.name]), "partitions", "partition_index") + denied
    response = ListOffsetsResponse(topics=[ListOffsetsTopicResponse(name=topic.name) for topic in request.topics])
    searches: deque[Lookup] = deque()
    read_committed = request.isolation_level == READ_COMMITTED and request.replica_id == CONSUMER
    is_debugging = request.replica_id == DEBUGGING_REPLICA_ID
    for topic, responses in zip(request.topics, response.topics, strict=True):
        for item in topic.partitions:
            lookup = Lookup(
                topic.name, item, context.api_version, broker, read_committed=read_committed, is_debugging=is_debugging
            )
            responses.partitions.append(lookup.response)
            if not allowed[topic.name]:
                lookup.response.error_code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
            elif named[topic.name, item.partition_index] > 1 or request.isolation_level not in ISOLATION_LEVELS:
                lookup.response.error_code = ErrorCode.INVALID_REQUEST
            elif item.timestamp < 0 and SPECIAL_SINCE.get(item.timestamp, NEVER) > context.api_version:
                lookup.response.error_code = ErrorCode.UNSUPPORTED_VERSION
            elif item.timestamp >= 0 or item.timestamp == MAX_TIMESTAMP:
                searches.append(lookup)
            else:
                lookup.begin()
    Searches(searches, response, context, broker).proceed()
    return DEFERRED


class Lookup:
    """Finds the offset for one partition of a request, and fills in its `response`."""

    def __init__(
        self,
        topic: str,
        item: ListOffsetsPartition,
        version: int,
        broker: BrokerServices,
        *,
        read_committed: bool = False,
        is_debugging: bool = False,
    ) -> None:
        self._read_committed, self._is_debugging = read_committed, is_debugging
        self._topic, self._item, self._version, self._broker = topic, item, version, broker
        self._knows_end = False  # a new leader does not until its high watermark has reached the start of its own epoch
        self.response = ListOffsetsPartitionResponse(
            partition_index=item.partition_index, timestamp=-1, offset=-1, leader_epoch=-1
        )

    def begin(self) -> Search | None:
        """Fill in the response, or return the search that will `complete` it."""
        timestamp = self._item.timestamp
        try:
            partition = self._broker.replicas.find(self._topic, self._item.partition_index)
            end_offset = self._end_offset(partition)
            if timestamp >= 0:
                return partition.log.offset_for_timestamp(timestamp, end_offset)
            if timestamp == MAX_TIMESTAMP:
                return partition.log.max_timestamp_offset(end_offset)
            self._fill(_boundary(partition, timestamp, end_offset))
        except KafkaError as error:
            self.response.error_code = error.code
        return None

    def _end_offset(self, partition: Partition) -> int:
        """Return where the log ends for this client. Raises KafkaError if this replica may not serve the request."""
        if self._is_debugging:
            partition.check_readable(self._item.current_leader_epoch, even_out_of_sync=True)
            self._knows_end = True
            return partition.log.log_end_offset
        leader = partition.leading(self._item.current_leader_epoch)
        self._knows_end = leader.epoch_start_offset <= partition.high_watermark
        return partition.last_stable_offset if self._read_committed else partition.high_watermark

    def complete(self, search: Search) -> Iterator[None]:
        try:
            self._fill((yield from search))
        except KafkaError as error:
            self.response.error_code = error.code

    def _fill(self, found: TimestampOffset | None) -> None:
        if not self._knows_end and (found is None or self._item.timestamp == LATEST):
            old = self._version < NOT_AVAILABLE_SINCE
            raise KafkaError(ErrorCode.LEADER_NOT_AVAILABLE if old else ErrorCode.OFFSET_NOT_AVAILABLE)
        if found is not None:
            self.response.timestamp, self.response.offset = found.timestamp, found.offset
            self.response.leader_epoch = found.leader_epoch if self._version >= LEADER_EPOCH_SINCE else -1


class Searches:
    """Runs a request's timestamp searches in order. Each takes a slot of the decoder pool, but frees it during a disk read."""

    def __init__(
        self, due: deque[Lookup], response: ListOffsetsResponse, context: RequestContext, broker: BrokerServices
    ) -> None:
        self._due, self._response, self._respond, self._broker = due, response, context.respond, broker
        context.abandon = due.clear  # called if the client disconnects

    def proceed(self) -> None:
        if self._due:
            self._broker.decoders.add(self._guarded(self._read(self._due[0])))
        else:
            self._respond(self._response)

    def _read(self, lookup: Lookup) -> Iterator[None]:
        reads = self._broker.logs.cached_reads()
        cached: list[Search | None] = []  # gets the result if the disk was not needed; decoding then keeps the same slot

        def found(search: Search | None) -> None:
            if not reads.waited:
                cached.append(search)
            elif self._due:
                self._broker.decoders.add(self._guarded(self._decode(lookup, search)))

        reads.run(lookup.begin, found)  # calls `found` at once, or after a worker thread has loaded the bytes from the disk
        if cached:
            yield from self._decode(lookup, cached[0])

    def _decode(self, lookup: Lookup, search: Search | None) -> Iterator[None]:
        if search is not None:
            yield from lookup.complete(search)
        self._due.popleft()
        self.proceed()

    def _guarded(self, steps: Iterator[None]) -> Iterator[None]:
        """Run the steps until the client disconnects. A bug fails this request, not the node."""
        try:
            while self._due and next(steps, steps) is None:  # run one step; the default, which is not None, marks the end
                yield
        except Exception:
            log.exception("a search by time failed")
            while self._due:
                self._due.pop().response.error_code = ErrorCode.UNKNOWN_SERVER_ERROR
            self.proceed()


def _boundary(partition: Partition, timestamp: int, end_offset: int) -> TimestampOffset | None:
    """The start or the end of the log; None for those of tiered storage."""
    if timestamp == LATEST:
        return TimestampOffset(-1, end_offset, partition.leader_epoch)
    if timestamp in (EARLIEST, EARLIEST_LOCAL):
        start = partition.log.log_start_offset
        epochs = reversed(partition.log.epochs.entries)
        return TimestampOffset(-1, start, next((epoch for epoch, begin in epochs if begin <= start), -1))
    return None
