"""WriteTxnMarkers (API key 27), versions 1-2: end transactions in partitions that this node leads.

A marker is the control record that commits or aborts a transaction in one partition. The request comes from a transaction's
coordinator, or from an operator who aborts a hanging transaction. The response waits until every marker is replicated or has
failed. A marker for `__consumer_offsets` goes through the group coordinator, which then applies or discards the transaction's
offsets. Kafka's counterpart: ``KafkaApis.handleWriteTxnMarkersRequest``.
"""

from collections.abc import Iterator
from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.write_txn_markers import (
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

from tinykraft.authorizer.port import ALTER_CLUSTER, CLUSTER_ACTION
from tinykraft.clock.slices import Steps, finish
from tinykraft.controller.risk_log import warn
from tinykraft.controller.risks import of_abort
from tinykraft.log.transactions import TxnMarker
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.replication.waiting import OnResponse
from tinykraft.server.services import DEFERRED, PARTITIONS_AT_ONCE, PARTITIONS_PER_STEP, BrokerServices, Reply, RequestContext

# How long a marker waits for the replicas: the default of Kafka's request.timeout.ms.
COMMIT_TIMEOUT_MS = 30_000
UNKNOWN_TRANSACTION_VERSION = -1
Codes = dict[int, dict[str, dict[int, ErrorCode]]]  # by producer id, topic and partition


def handle(request: WriteTxnMarkersRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    steps = _MarkerWrites(request, context, broker).in_steps()
    count = sum(len(topic.partition_indexes) for marker in request.markers for topic in marker.topics)
    return finish(steps) if count <= PARTITIONS_AT_ONCE else steps  # a large request yields to the event loop between steps


class _MarkerWrites:
    """Writes the markers of one request, and responds when each is replicated or has failed."""

    def __init__(self, request: WriteTxnMarkersRequest, context: RequestContext, broker: BrokerServices) -> None:
        self._request = request
        self._context = context
        self._broker = broker
        self._codes: Codes = {}
        self._pending = 0  # The markers that were begun and have no result yet.
        self._has_begun_all = False

    def in_steps(self) -> Steps[Reply]:
        allows = self._broker.authorizer.allows
        is_allowed = allows(self._context, ALTER_CLUSTER, quiet=True) or allows(self._context, CLUSTER_ACTION)
        for count, (marker, topic, index) in enumerate(_markers_by_partition(self._request), 1):
            if count % PARTITIONS_PER_STEP == 0:
                yield
            on_result = self._begin(marker.producer_id, topic, index)
            if is_allowed:
                _write(marker, topic, index, self._broker, on_result)
            else:
                on_result(ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
        self._has_begun_all = True
        return DEFERRED if self._pending else self._complete()

    def _begin(self, producer_id: int, topic: str, index: int) -> OnResponse:
        """Count a marker as pending, and return the callback for its result."""
        self._pending += 1
        topic_codes = self._codes.setdefault(producer_id, {}).setdefault(topic, {})
        topic_codes[index] = ErrorCode.NONE  # The key is inserted now, so that the response keeps the order of the request.
        return partial(self._record_result, topic_codes, index)

    def _record_result(self, topic_codes: dict[int, ErrorCode], index: int, code: ErrorCode) -> None:
        topic_codes[index] = code
        self._pending -= 1
        if self._has_begun_all and not self._pending:
            self._context.respond(self._complete())

    def _complete(self) -> WriteTxnMarkersResponse:
        """Log a warning for each transaction that an operator has aborted, and return the response."""
        # Coordinators, also Apache Kafka's, have a client id that starts with "broker-". Any other sender is an operator.
        is_from_coordinator = (self._context.client_id or "").startswith("broker-")
        if not is_from_coordinator:
            warn(of_abort(self._aborted_partitions()))
        return _response(self._codes)

    def _aborted_partitions(self) -> Iterator[tuple[str, int]]:
        """Yield the topic and partition of each abort marker that was written."""
        aborts = [marker for marker in self._request.markers if not marker.transaction_result]
        for abort in aborts:
            for topic, topic_codes in self._codes.get(abort.producer_id, {}).items():
                yield from ((topic, index) for index, code in topic_codes.items() if code == ErrorCode.NONE)


def _markers_by_partition(request: WriteTxnMarkersRequest) -> Iterator[tuple[TxnMarker, str, int]]:
    """Yield each marker with each topic and partition that it is for. A partition that it names twice is yielded once."""
    for sent in request.markers:
        marker = TxnMarker(
            sent.producer_id, sent.producer_epoch, sent.coordinator_epoch, sent.transaction_result, sent.transaction_version
        )
        partitions = dict.fromkeys((topic.name, index) for topic in sent.topics for index in topic.partition_indexes)
        for topic, index in partitions:
            yield marker, topic, index


def _write(marker: TxnMarker, topic: str, index: int, broker: BrokerServices, respond: OnResponse) -> None:
    """Append one marker; `respond` is called once."""
    partition = broker.replicas.partitions.get((topic, index))
    if partition is None:
        # Kafka also returns this error for a partition that only other brokers have.
        respond(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    elif marker.producer_id < 0 or marker.producer_epoch < 0:
        # Kafka fails to build such a batch, and has no code for that.
        respond(ErrorCode.UNKNOWN_SERVER_ERROR)
    elif marker.transaction_version == UNKNOWN_TRANSACTION_VERSION:
        respond(ErrorCode.INVALID_REQUEST)
    elif topic == CONSUMER_OFFSETS:
        append = partial(broker.replicas.append_marker, partition, marker)
        broker.groups.complete_transaction(index, marker.producer_id, committed=marker.committed, append=append, done=respond)
    else:
        try:
            info = broker.replicas.append_marker(partition, marker)
        except KafkaError as error:
            respond(error.code)
            return
        broker.replicas.when_committed(partition, info, COMMIT_TIMEOUT_MS, respond)


def _response(codes: Codes) -> WriteTxnMarkersResponse:
    return WriteTxnMarkersResponse(
        markers=[
            WritableTxnMarkerResult(producer_id=producer_id, topics=[_topic(name, of_topic) for name, of_topic in topics.items()])
            for producer_id, topics in codes.items()
        ]
    )


def _topic(name: str, codes: dict[int, ErrorCode]) -> WritableTxnMarkerTopicResult:
    partitions = [WritableTxnMarkerPartitionResult(partition_index=index, error_code=code) for index, code in codes.items()]
    return WritableTxnMarkerTopicResult(name=name, partitions=partitions)
