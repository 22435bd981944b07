"""Guards a transaction's first write to a partition while the coordinator verifies it (KIP-890).

The coordinator confirms that the partition is part of an open transaction. But before its response arrives, a commit or abort
marker may end that transaction, and the write would then open one that nobody ends. So a write takes a guard (a token) before the
verification and presents it at the append, and a marker invalidates the guard. The package `server` asks the coordinator. This
corresponds to Kafka's ``VerificationStateEntry`` and ``VerificationGuard``.
"""

from dataclasses import dataclass

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import NO_PRODUCER_EPOCH, NO_SEQUENCE, NO_TIMESTAMP, BatchHeader

# A failed verification leaves its guard behind. Beyond this many guards, the oldest is dropped.
GUARDS_MAX = 10_000


@dataclass(slots=True, eq=False)
class VerificationGuard:
    """A token, compared by identity, for one transaction of one producer. `supports_epoch_bump` means transaction version 2."""

    epoch: int
    # The lowest sequence number seen. A later batch must not overtake one that is retried, which could then never be appended.
    lowest_sequence: int
    supports_epoch_bump: bool
    created_ms: int
    # Whether `lowest_sequence` applies even if the producer's earlier batches are known, as on Kafka.
    is_strict: bool = False


# The guard of a write whose transaction is already open here. It needs no verification, but must still be open at the append.
ONGOING = VerificationGuard(NO_PRODUCER_EPOCH, NO_SEQUENCE, supports_epoch_bump=False, created_ms=NO_TIMESTAMP)


class Verifications:
    __slots__ = ("guards",)

    def __init__(self) -> None:
        # By producer id, the oldest first.
        self.guards: dict[int, VerificationGuard] = {}

    def start(
        self, producer_id: int, epoch: int, sequence: int, *, supports_epoch_bump: bool, now_ms: int, is_strict: bool = False
    ) -> VerificationGuard:
        """Return the producer's guard, creating it if needed. Writes of one transaction share it. `now_ms` is wall time."""
        guard = self.guards.get(producer_id)
        if guard is None:
            if len(self.guards) >= GUARDS_MAX:
                del self.guards[next(iter(self.guards))]
            guard = self.guards[producer_id] = VerificationGuard(epoch, sequence, supports_epoch_bump, now_ms, is_strict)
        elif epoch > guard.epoch or (epoch == guard.epoch and sequence < guard.lowest_sequence):
            guard.epoch, guard.lowest_sequence = epoch, sequence
        return guard

    def check_guard(self, producer_id: int, guard: VerificationGuard) -> None:
        """Raise KafkaError if `guard` is no longer the producer's, as after a marker."""
        if self.guards.get(producer_id) is not guard:
            raise KafkaError(
                ErrorCode.INVALID_TXN_STATE, f"the batch of producer {producer_id} is not part of an open transaction"
            )

    def check_sequence(self, header: BatchHeader, *, has_batches: bool) -> None:
        """Raise KafkaError if a producer's first batch has a wrong sequence number. `has_batches` means it is not the first."""
        guard = self.guards.get(header.producer_id)
        if guard is None:
            return
        if guard.supports_epoch_bump and header.base_sequence != 0 and not has_batches:
            why = "the first one must be 0"
        elif header.base_sequence > guard.lowest_sequence and (guard.is_strict or not has_batches):
            # Known batches fix the next sequence number, so then this check only lets a late duplicate block a correct producer.
            why = f"{guard.lowest_sequence} has not been written yet"
        else:
            return
        raise KafkaError(
            ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
            f"producer {header.producer_id} sent sequence number {header.base_sequence}, but {why}",
        )

    def appended(self, header: BatchHeader) -> None:
        """Drop the producer's guard after a transactional append: records, which open the transaction, or a marker."""
        guard = self.guards.get(header.producer_id)
        if guard is None:
            return
        # In transaction version 2 a marker has the epoch of the next transaction, whose guard may already exist and must stay.
        if not (header.is_control and guard.supports_epoch_bump and header.producer_epoch == guard.epoch):
            del self.guards[header.producer_id]

    def expire(self, before_ms: int) -> None:
        """Drop the guards that were created at or before the wall time `before_ms`."""
        for producer_id in [producer_id for producer_id, guard in self.guards.items() if guard.created_ms <= before_ms]:
            del self.guards[producer_id]
