"""ListTransactions (API key 66), versions 0-2: the transactional ids that this broker coordinates, and that pass all filters."""

from collections.abc import Callable

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.list_transactions import ListTransactionsRequest, ListTransactionsResponse, TransactionState

from tinykraft.authorizer.port import DESCRIBE_TRANSACTION
from tinykraft.clock.slices import Steps
from tinykraft.patterns.matcher import Pattern
from tinykraft.patterns.syntax import PatternError
from tinykraft.server.handler_support.transactional import when_all_committed
from tinykraft.server.services import DEFERRED, BrokerServices, Reply, RequestContext
from tinykraft.transaction.metadata import STATE_NAMES, TransactionMetadata
from tinykraft.transaction.shard import TransactionShard


def handle(request: ListTransactionsRequest, context: RequestContext, broker: BrokerServices) -> Steps[Reply]:
    runtime = broker.transactions.runtime
    if runtime.is_loading:
        return ListTransactionsResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
    is_strict = broker.config.value("request.strict.enable")
    try:
        pattern = Pattern(request.transactional_id_pattern, is_strict=is_strict) if request.transactional_id_pattern else None
    except PatternError as error:
        # The response has no field for a message, so log the reason.
        broker.missing.note(context, f"its pattern for transactional ids is not one that this broker takes: {str(error)[:200]!r}")
        return ListTransactionsResponse(error_code=ErrorCode.INVALID_REGULAR_EXPRESSION)
    passes = _filter(request, broker.clock.wall_ms())
    unknown = [name for name in dict.fromkeys(request.state_filters) if name not in STATE_NAMES.values()]
    shards = list(runtime.machines.values())  # one for each partition of `__transaction_state` that this broker leads
    listed = []
    for shard in shards:
        for found in shard.scan(list(shard.transactions)):
            if found is None:  # `scan` asks for a pause, in which the event loop serves other requests
                yield
                continue
            name, metadata = found
            is_shown = passes(metadata) and broker.authorizer.allows(context, DESCRIBE_TRANSACTION, name, quiet=True)
            if is_shown and (pattern is None or (yield from pattern.matches(name))):
                state = STATE_NAMES[metadata.state]
                listed.append(TransactionState(transactional_id=name, producer_id=metadata.producer_id, transaction_state=state))
        if shard.transactions:
            yield

    def respond(failed: dict[TransactionShard, ErrorCode]) -> None:
        # This is the only error after which an admin client retries.
        retry = ListTransactionsResponse(error_code=ErrorCode.COORDINATOR_LOAD_IN_PROGRESS)
        context.respond(retry if failed else ListTransactionsResponse(unknown_state_filters=unknown, transaction_states=listed))

    when_all_committed(shards, respond)  # wait until the listed states are replicated, so that a failover cannot undo them
    return DEFERRED


def _filter(request: ListTransactionsRequest, now_ms: int) -> Callable[[TransactionMetadata], bool]:
    """Return the filters as a predicate. As in Kafka, the duration counts from the last transaction's start, even if it ended."""
    states, producer_ids, duration_ms = set(request.state_filters), set(request.producer_id_filters), request.duration_filter
    return lambda metadata: (
        (not states or STATE_NAMES[metadata.state] in states)
        and (not producer_ids or metadata.producer_id in producer_ids)
        and (duration_ms < 0 or now_ms - metadata.started_ms > duration_ms)
    )
