"""AddPartitionsToTxn (API key 24), versions 0-5: register partitions with the coordinator before a transaction writes to them.

Up to version 3 the producer sends it. From version 4 on a partition's leader does, for many transactions at once: it adds the
partitions under transaction version 2, and otherwise only verifies them (KIP-890). All partitions are added, or none.
"""

from collections.abc import Callable
from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnPartitionResult,
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnResult,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTopicResult,
    AddPartitionsToTxnTransaction,
)

from tinykraft.authorizer.port import CLUSTER_ACTION, WRITE_TOPIC, WRITE_TRANSACTION
from tinykraft.clock.slices import Steps, finish  # `finish` runs a `Steps` generator to its end at once.
from tinykraft.metadata.topic_names import INTERNAL
from tinykraft.server.handler_support.transactional import known_error, submit
from tinykraft.server.services import DEFERRED, BrokerServices, Reply, RequestContext
from tinykraft.transaction import decisions
from tinykraft.transaction.decisions import ResponseData
from tinykraft.transaction.metadata import VERSION_0, VERSION_2, Producer, TopicPartition

PRODUCER_FENCED_SINCE, FROM_BROKERS_SINCE = 2, 4  # The first request versions with that error code, and that brokers send.
TRANSACTIONS_PER_STEP = 10  # A larger request is handled by a generator, which lets other requests run at each `yield`.
OnResults = Callable[[list[AddPartitionsToTxnTopicResult]], None]


def handle(request: AddPartitionsToTxnRequest, context: RequestContext, broker: BrokerServices) -> Reply | Steps[Reply]:
    if context.api_version >= FROM_BROKERS_SINCE:
        if not broker.authorizer.allows(context, CLUSTER_ACTION):
            return AddPartitionsToTxnResponse(error_code=ErrorCode.CLUSTER_AUTHORIZATION_FAILED)
        steps = _add_each(request.transactions, context, broker)
        return finish(steps) if len(request.transactions) <= TRANSACTIONS_PER_STEP else steps

    def respond(results: list[AddPartitionsToTxnTopicResult]) -> None:
        context.respond(AddPartitionsToTxnResponse(results_by_topic_v3_and_below=results))

    transaction = AddPartitionsToTxnTransaction(
        transactional_id=request.v3_and_below_transactional_id,
        producer_id=request.v3_and_below_producer_id,
        producer_epoch=request.v3_and_below_producer_epoch,
        topics=request.v3_and_below_topics,
    )
    if broker.authorizer.allows(context, WRITE_TRANSACTION, transaction.transactional_id):
        _add(transaction, context, broker, respond)
    else:
        respond(_results(transaction, lambda key: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED))
    return DEFERRED  # The response is sent later, through `context.respond`.


def _add_each(transactions: list[AddPartitionsToTxnTransaction], context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    results: list[AddPartitionsToTxnResult] = []

    def collect(transactional_id: str, topics: list[AddPartitionsToTxnTopicResult]) -> None:
        results.append(AddPartitionsToTxnResult(transactional_id=transactional_id, topic_results=topics))
        if len(results) == len(transactions):
            context.respond(AddPartitionsToTxnResponse(results_by_transaction=results))

    for number, transaction in enumerate(transactions, start=1):
        _add(transaction, context, broker, partial(collect, transaction.transactional_id))
        if number % TRANSACTIONS_PER_STEP == 0:
            yield
    return DEFERRED if transactions else AddPartitionsToTxnResponse()


def _add(
    transaction: AddPartitionsToTxnTransaction, context: RequestContext, broker: BrokerServices, on_results: OnResults
) -> None:
    version = context.api_version
    partitions = frozenset((topic.name, index) for topic in transaction.topics for index in topic.partitions)
    refused = _refusals(partitions, context, broker)
    if refused or transaction.verify_only:  # Kafka then answers once for each partition, and else echoes the request.
        indexes: dict[str, dict[int, None]] = {}
        for topic in transaction.topics:
            indexes.setdefault(topic.name, {}).update(dict.fromkeys(topic.partitions))
        transaction.topics = [AddPartitionsToTxnTopic(name=name, partitions=[*found]) for name, found in indexes.items() if found]
    if refused:  # If any partition is refused, none is added.
        on_results(_results(transaction, lambda key: refused.get(key, ErrorCode.OPERATION_NOT_ATTEMPTED)))
        return

    def on_response(response: ResponseData) -> None:
        error = known_error(response.error, knows_fenced=version >= PRODUCER_FENCED_SINCE)
        on_results(_results(transaction, lambda key: ErrorCode.TRANSACTION_ABORTABLE if key in response.missing else error))

    producer = Producer(transaction.producer_id, transaction.producer_epoch)
    if transaction.verify_only:
        decide = partial(decisions.verify_partitions, producer=producer, partitions=partitions)
    else:
        protocol = VERSION_2 if version >= FROM_BROKERS_SINCE else VERSION_0
        decide = partial(decisions.add_partitions, producer=producer, partitions=partitions, version=protocol)
    submit(broker, transaction.transactional_id, decide, on_response)  # The coordinator applies `decide` to the transaction.


def _refusals(
    partitions: frozenset[TopicPartition], context: RequestContext, broker: BrokerServices
) -> dict[TopicPartition, ErrorCode]:
    topics = broker.metadata.image.topics
    refused = {}
    # A broker that sends this request has already checked its producer's permissions.
    names = sorted({name for name, _ in partitions}) if context.api_version < FROM_BROKERS_SINCE else []
    denied = {name for name in names if name in INTERNAL or not broker.authorizer.allows(context, WRITE_TOPIC, name)}
    for name, index in partitions:
        if name in denied:
            refused[name, index] = ErrorCode.TOPIC_AUTHORIZATION_FAILED
        elif name not in topics or index not in topics[name].partitions:
            refused[name, index] = ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    return refused


def _results(
    transaction: AddPartitionsToTxnTransaction, error_of: Callable[[TopicPartition], ErrorCode]
) -> list[AddPartitionsToTxnTopicResult]:
    return [
        AddPartitionsToTxnTopicResult(
            name=topic.name,
            results_by_partition=[
                AddPartitionsToTxnPartitionResult(partition_index=index, partition_error_code=error_of((topic.name, index)))
                for index in topic.partitions
            ],
        )
        for topic in transaction.topics
    ]
