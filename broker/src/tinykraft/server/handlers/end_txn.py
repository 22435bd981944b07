"""EndTxn (API key 26), versions 0-5: commit or abort a transaction. The response precedes the markers in its partitions."""

from functools import partial

from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest, EndTxnResponse

from tinykraft.server.handler_support.transactional import known_error, submit
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext
from tinykraft.transaction import decisions
from tinykraft.transaction.decisions import ResponseData
from tinykraft.transaction.metadata import Producer

# The first request versions that know the error PRODUCER_FENCED, and that use version 2 of the transaction protocol (KIP-890).
PRODUCER_FENCED_SINCE, VERSION_2_SINCE = 2, 5


def handle(request: EndTxnRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    def respond(response: ResponseData) -> None:
        error = known_error(response.error, knows_fenced=context.api_version >= PRODUCER_FENCED_SINCE)
        producer_id, epoch = response.producer
        context.respond(EndTxnResponse(error_code=error, producer_id=producer_id, producer_epoch=epoch))

    end = decisions.end_in_version_2 if context.api_version >= VERSION_2_SINCE else decisions.end_in_version_0
    decide = partial(end, producer=Producer(request.producer_id, request.producer_epoch), commit=request.committed)
    submit(broker, request.transactional_id, decide, respond)  # the coordinator runs `decide`, and responds once that is durable
    return DEFERRED
