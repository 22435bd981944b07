"""What the handlers of the transaction coordinator share: the way to an id's shard, and the errors that old clients know."""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.server.services import BrokerServices
from tinykraft.transaction.decisions import Decide, OnResponse, ResponseData

if TYPE_CHECKING:
    # Idempotent producers come here too, and need none of it.
    from tinykraft.transaction.shard import TransactionShard


def submit(broker: BrokerServices, transactional_id: str, decide: Decide, on_answer: OnResponse) -> None:
    """As `TransactionShard.submit`; the response also says when this broker is not the coordinator."""
    try:
        shard = broker.transactions.find(transactional_id)
    except KafkaError as error:
        on_answer(ResponseData(error.code))
    else:
        shard.submit(transactional_id, decide, on_answer)


def when_all_committed(shards: list["TransactionShard"], done: Callable[[dict["TransactionShard", ErrorCode]], None]) -> None:
    """For a response that was read from several shards. `done` gets the errors of those whose state may not last."""
    outcomes: dict[TransactionShard, ErrorCode] = {}

    def collect(shard: "TransactionShard", code: ErrorCode) -> None:
        outcomes[shard] = code
        if len(outcomes) == len(shards):
            done({one: error for one, error in outcomes.items() if error is not ErrorCode.NONE})

    if not shards:
        done({})
    for shard in shards:
        shard.journal.when_committed(partial(collect, shard))


def known_error(error: ErrorCode, *, knows_fenced: bool) -> ErrorCode:
    """Versions from before PRODUCER_FENCED (KIP-588) stop at INVALID_PRODUCER_EPOCH."""
    return ErrorCode.INVALID_PRODUCER_EPOCH if error is ErrorCode.PRODUCER_FENCED and not knows_fenced else error
