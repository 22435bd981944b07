"""WriteTxnMarkers (API key 27), versions 1-2: end transactions in partitions that this node leads.

A marker is the control record that commits or aborts a transaction in one partition. The request comes from a transaction's
coordinator, or from an operator who aborts a hanging transaction. The response waits until every marker is replicated or has
failed. A marker for `__consumer_offsets` goes through the group coordinator, which then applies or discards the transaction's
offsets. Kafka's counterpart: ``KafkaApis.handleWriteTxnMarkersRequest``.
"""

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
    steps = _write_all(request, context, broker)
    count = sum(len(topic.partition_indexes) for marker in request.markers for topic in marker.topics)
    return finish(steps) if count <= PARTITIONS_AT_ONCE else steps  # a large request yields to the event loop between steps


def _write_all(request: WriteTxnMarkersRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    codes: Codes = {}
    allows = broker.authorizer.allows
    is_allowed = allows(context, ALTER_CLUSTER, quiet=True) or allows(context, CLUSTER_ACTION)
    left = 1  # the pending markers, plus one until the loop below ends

    def settled(of_topic: dict[int, ErrorCode], index: int, code: ErrorCode) -> None:
        nonlocal left
        left -= 1
        of_topic[index] = code
        if left == 0:
            context.respond(finished())

    def finished() -> WriteTxnMarkersResponse:
        # Coordinators, also Apache Kafka's, have a client id that starts with "broker-". Any other sender is an operator.
        if not (context.client_id or "").startswith("broker-"):
            aborted = [codes.get(marker.producer_id, {}) for marker in request.markers if not marker.transaction_result]
            written = ((name, index) for topics in aborted for name in topics for index, code in topics[name].items() if not code)
            warn(of_abort(written))  # log the partitions in which a transaction was aborted by hand
        return _response(codes)

    count = 0
    for sent in request.markers:
        marker = TxnMarker(
            sent.producer_id, sent.producer_epoch, sent.coordinator_epoch, sent.transaction_result, sent.transaction_version
        )
        for name, index in dict.fromkeys((topic.name, index) for topic in sent.topics for index in topic.partition_indexes):
            count += 1
            if count % PARTITIONS_PER_STEP == 0:
                yield
            left += 1
            of_topic = codes.setdefault(sent.producer_id, {}).setdefault(name, {})
            # Insert the key now, so that the response keeps the order of the request.
            of_topic[index] = ErrorCode.NONE
            if is_allowed:
                _write(marker, name, index, broker, partial(settled, of_topic, index))
            else:
                settled(of_topic, index, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
    left -= 1
    return DEFERRED if left else finished()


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
