"""AddOffsetsToTxn (API key 25), versions 0-4: add a group's partition of `__consumer_offsets` to a transaction.

The offsets themselves go to the group's coordinator, by TxnOffsetCommit. With transaction version 2, clients skip this API.
"""

from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.add_offsets_to_txn import AddOffsetsToTxnRequest, AddOffsetsToTxnResponse

from tinykraft.authorizer.port import READ_GROUP
from tinykraft.coordinator.runtime import partition_of
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.server.handler_support.transactional import known_error, submit
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext
from tinykraft.transaction import decisions
from tinykraft.transaction.decisions import ResponseData
from tinykraft.transaction.metadata import VERSION_0, Producer

PRODUCER_FENCED_SINCE = 2  # Older request versions lack this error, so `known_error` substitutes an older one.


def handle(
    request: AddOffsetsToTxnRequest, context: RequestContext, broker: BrokerServices
) -> AddOffsetsToTxnResponse | Deferred:
    if not broker.authorizer.allows(context, READ_GROUP, request.group_id):
        return AddOffsetsToTxnResponse(error_code=ErrorCode.GROUP_AUTHORIZATION_FAILED)

    def respond(response: ResponseData) -> None:
        error = known_error(response.error, knows_fenced=context.api_version >= PRODUCER_FENCED_SINCE)
        context.respond(AddOffsetsToTxnResponse(error_code=error))

    # The offsets topic may not exist yet: it is created when the producer goes on to look for the group's coordinator.
    topic = broker.metadata.image.topics.get(CONSUMER_OFFSETS)
    count = len(topic.partitions) if topic is not None else broker.config.offsets_topic_num_partitions
    partitions = frozenset({(CONSUMER_OFFSETS, partition_of(request.group_id, count))})
    producer = Producer(request.producer_id, request.producer_epoch)
    # The transaction coordinator applies `decide` to the state of the transaction. VERSION_0 is the protocol before KIP-890.
    decide = partial(decisions.add_partitions, producer=producer, partitions=partitions, version=VERSION_0)
    submit(broker, request.transactional_id, decide, respond)
    return DEFERRED  # The response is sent later, through `context.respond`.
