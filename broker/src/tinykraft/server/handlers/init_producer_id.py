"""InitProducerId (API key 22), versions 0-5: an id and an epoch for a producer.

An idempotent producer gets a new id from any broker. A transactional one asks its coordinator, which fences its predecessor.
"""

from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse

from tinykraft.authorizer.port import IDEMPOTENT_WRITE, WRITE_TOPIC, WRITE_TRANSACTION
from tinykraft.metadata.features import why_no_transactions
from tinykraft.server.handler_support.transactional import known_error, submit
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext
from tinykraft.transaction import decisions
from tinykraft.transaction.decisions import ResponseData
from tinykraft.transaction.metadata import NO_PRODUCER, Producer

PRODUCER_FENCED_SINCE = 4  # older request versions get INVALID_PRODUCER_EPOCH instead of PRODUCER_FENCED


def handle(request: InitProducerIdRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    def respond(response: ResponseData) -> None:
        error = known_error(response.error, knows_fenced=context.api_version >= PRODUCER_FENCED_SINCE)
        producer_id, epoch = response.producer
        context.respond(InitProducerIdResponse(error_code=error, producer_id=producer_id, producer_epoch=epoch))

    def allocated(error: ErrorCode, producer_id: int) -> None:
        respond(ResponseData(error, Producer(producer_id, 0) if error is ErrorCode.NONE else NO_PRODUCER))

    if refusal := _authorization_error(request, context, broker) or _validation_error(request, context, broker):
        respond(ResponseData(refusal))
    elif request.transactional_id is None:
        broker.producer_ids.next_id(allocated)
    else:
        expected = Producer(request.producer_id, request.producer_epoch)
        decide = partial(decisions.init_producer_id, timeout_ms=request.transaction_timeout_ms, expected=expected)
        submit(broker, request.transactional_id, decide, respond)  # the coordinator runs `decide`, and stores its result
    return DEFERRED


def _authorization_error(request: InitProducerIdRequest, context: RequestContext, broker: BrokerServices) -> ErrorCode:
    """Return the authorization error, if any. A client that may write to any topic may do so idempotently (KIP-679)."""
    authorizer = broker.authorizer
    if request.transactional_id is not None:
        is_allowed = authorizer.allows(context, WRITE_TRANSACTION, request.transactional_id)
        return ErrorCode.NONE if is_allowed else ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
    is_allowed = authorizer.allows_some(context, WRITE_TOPIC) or authorizer.allows(context, IDEMPOTENT_WRITE)
    return ErrorCode.NONE if is_allowed else ErrorCode.CLUSTER_AUTHORIZATION_FAILED


def _validation_error(request: InitProducerIdRequest, context: RequestContext, broker: BrokerServices) -> ErrorCode:
    if (request.producer_id == -1) != (request.producer_epoch == -1):  # both must be given, or neither
        return ErrorCode.INVALID_REQUEST
    if request.transactional_id is None:
        return ErrorCode.NONE
    if not request.transactional_id:
        return ErrorCode.INVALID_REQUEST
    timeout_ms, limit_ms = request.transaction_timeout_ms, broker.config.transaction_max_timeout_ms
    if not 0 < timeout_ms <= limit_ms:
        broker.missing.note(context, f"transaction.timeout.ms={timeout_ms} is not in 1 to transaction.max.timeout.ms={limit_ms}")
        return ErrorCode.INVALID_TRANSACTION_TIMEOUT
    if reason := why_no_transactions(broker.metadata.image):  # the cluster has transactions switched off
        broker.missing.note(context, reason)  # logs a warning, once for each client
        return ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED  # the only error on which every client stops
    return ErrorCode.NONE
