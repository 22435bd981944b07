"""Helpers for transaction handlers. A shard coordinates the transactional ids of one `__transaction_state` partition."""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft.server.services import BrokerServices
from tinykraft.transaction.decisions import Decide, OnResponse, ResponseData

if TYPE_CHECKING:
    # Only for typing: InitProducerId of idempotent producers uses this module too, and needs no transaction code.
    from tinykraft.transaction.shard import TransactionShard


def submit(broker: BrokerServices, transactional_id: str, decide: Decide, on_answer: OnResponse) -> None:
    """Have the id's shard apply `decide` (a pure function of its state), and pass the result, once committed, to `on_answer`."""
    try:
        shard = broker.transactions.find(transactional_id)
    except KafkaError as error:
        on_answer(ResponseData(error.code))
    else:
        shard.submit(transactional_id, decide, on_answer)


def when_all_committed(shards: list["TransactionShard"], done: Callable[[dict["TransactionShard", ErrorCode]], None]) -> None:
    """Call `done` once the current state of all shards is committed, with the errors of those where that failed."""
    outcomes: dict[TransactionShard, ErrorCode] = {}

    def collect(shard: "TransactionShard", code: ErrorCode) -> None:
        outcomes[shard] = code
        if len(outcomes) == len(shards):
            done({failed: error for failed, error in outcomes.items() if error is not ErrorCode.NONE})

    if not shards:
        done({})
    for shard in shards:
        shard.journal.when_committed(partial(collect, shard))


def known_error(error: ErrorCode, *, knows_fenced: bool) -> ErrorCode:
    """Replace PRODUCER_FENCED (KIP-588) by INVALID_PRODUCER_EPOCH for request versions that predate it."""
    return ErrorCode.INVALID_PRODUCER_EPOCH if error is ErrorCode.PRODUCER_FENCED and not knows_fenced else error
