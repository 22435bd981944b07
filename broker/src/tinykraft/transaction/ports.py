"""What the partitions of the transaction coordinator get from their node, and what they count together."""

from collections.abc import Callable
from dataclasses import dataclass, field

from tinykraft_wire.client.exchange import OnDone
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request

from tinykraft.clock.port import Clock
from tinykraft.metadata.image import MetadataImage


@dataclass(slots=True)
class TransactionMetrics:
    """Of all partitions of `__transaction_state` that this node leads. The first two are what its bounds are about."""

    id_bytes: int = 0
    open_partitions: int = 0
    commits: int = 0
    aborts: int = 0
    timeouts: int = 0
    load_ms_max: int = 0
    # When a refusal for a bound was last logged, by the monotonic clock.
    warned_ms: int | None = None


@dataclass(frozen=True, slots=True)
class Node:
    """The services and metrics that the shards of a node's transaction coordinator share."""

    clock: Clock
    image: Callable[[], MetadataImage]
    # Sends a request to a broker by its id, once; the response or the failure comes in a later turn of the loop.
    send: Callable[[int, Request, OnDone], None]
    # Calls back with an error code and a producer id that nobody has had.
    next_producer_id: Callable[[Callable[[ErrorCode, int], None]], None]
    figures: TransactionMetrics = field(default_factory=TransactionMetrics)
