"""Defines what the transaction coordinator's shards (one per partition of `__transaction_state`) get from their broker node."""

from collections.abc import Callable
from dataclasses import dataclass, field

from tinykraft_wire.client.exchange import OnDone
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request

from tinykraft.clock.port import Clock
from tinykraft.metadata.image import MetadataImage


@dataclass(slots=True)
class TransactionMetrics:
    """Totals over the partitions of `__transaction_state` that this node leads. The module `shard` limits the first two."""

    id_bytes: int = 0  # The estimated memory of all transactional ids.
    open_partitions: int = 0  # The partitions that are part of unfinished transactions.
    commits: int = 0
    aborts: int = 0
    timeouts: int = 0
    load_ms_max: int = 0  # The longest time that loading a shard has taken.
    # The monotonic time at which a rejection due to a limit was last logged.
    warned_ms: int | None = None


@dataclass(frozen=True, slots=True)
class Node:
    clock: Clock
    image: Callable[[], MetadataImage]  # Returns the current cluster metadata.
    # Sends a request to a broker by its id, once; the response or the failure comes in a later turn of the loop.
    send: Callable[[int, Request, OnDone], None]
    # Calls back with an error code and an unused producer id.
    next_producer_id: Callable[[Callable[[ErrorCode, int], None]], None]
    figures: TransactionMetrics = field(default_factory=TransactionMetrics)  # Shared by all shards.
