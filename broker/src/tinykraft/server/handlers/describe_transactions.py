"""DescribeTransactions (API key 65), version 0: the producer, state and partitions of transactional ids (KIP-664)."""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_transactions import (
    DescribeTransactionsRequest,
    DescribeTransactionsResponse,
    TopicData,
    TransactionState,
)

from tinykraft.authorizer.port import DESCRIBE_TOPIC, DESCRIBE_TRANSACTION
from tinykraft.clock.slices import Steps
from tinykraft.server.handler_support.transactional import when_all_committed
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext
from tinykraft.transaction.metadata import STATE_NAMES, by_topic
from tinykraft.transaction.shard import TransactionShard

IDS_PER_STEP = 20  # `handle` is a generator, and yields to the event loop after this many ids


def handle(request: DescribeTransactionsRequest, context: RequestContext, broker: BrokerServices) -> Steps[Deferred]:
    ids = request.transactional_ids
    if len(ids) > IDS_PER_STEP:
        # Otherwise a request that repeats one large transaction would cause an unbounded response.
        ids = list(dict.fromkeys(ids))
    found: list[tuple[TransactionShard | None, TransactionState]] = []
    for transactional_id in ids:
        try:
            broker.authorizer.check(context, DESCRIBE_TRANSACTION, transactional_id)
            shard = broker.transactions.find(transactional_id)  # the state of the id's `__transaction_state` partition
        except KafkaError as error:
            found.append((None, TransactionState(error_code=error.code, transactional_id=transactional_id)))
        else:
            state = _describe(shard, transactional_id)
            state.topics = [
                topic for topic in state.topics if broker.authorizer.allows(context, DESCRIBE_TOPIC, topic.topic, quiet=True)
            ]
            found.append((shard, state))
        if len(found) % IDS_PER_STEP == 0:
            yield

    def respond(failed: dict[TransactionShard, ErrorCode]) -> None:
        states = [
            TransactionState(error_code=failed[shard], transactional_id=state.transactional_id) if shard in failed else state
            for shard, state in found
        ]
        context.respond(DescribeTransactionsResponse(transaction_states=states))

    # The states were read from memory. Respond once they are replicated, so that a failover cannot undo what the client saw.
    when_all_committed(list(dict.fromkeys(shard for shard, _ in found if shard is not None)), respond)
    return DEFERRED


def _describe(shard: TransactionShard, transactional_id: str) -> TransactionState:
    """Describe one id. A transaction that is `ending` lists only the partitions that still lack their commit or abort marker."""
    metadata, ending = shard.transactions.get(transactional_id), shard.endings.get(transactional_id)
    if metadata is None:
        return TransactionState(error_code=ErrorCode.TRANSACTIONAL_ID_NOT_FOUND, transactional_id=transactional_id)
    topics = by_topic(metadata.partitions if ending is None else ending.markers.remaining)
    return TransactionState(
        transactional_id=transactional_id,
        transaction_state=STATE_NAMES[metadata.state],
        transaction_timeout_ms=metadata.timeout_ms,
        transaction_start_time_ms=metadata.started_ms,
        producer_id=metadata.producer_id,
        producer_epoch=metadata.producer_epoch,
        topics=[TopicData(topic=topic, partitions=indexes) for topic, indexes in topics.items()],
    )
