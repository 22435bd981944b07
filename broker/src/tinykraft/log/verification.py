"""The guards of one partition's producers whose first write of a transaction waits for the coordinator's word (KIP-890).

The coordinator says that the partition is part of an open transaction; by the time its answer arrives, a marker may have ended
that transaction, and the write would open one that nobody ends. So a write brings the guard that it got before asking, and a
marker takes the guard away.
Leaves out: asking the coordinator (`server`). Source: ``VerificationStateEntry``, ``VerificationGuard``.
"""

from dataclasses import dataclass

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import NO_PRODUCER_EPOCH, NO_SEQUENCE, NO_TIMESTAMP, BatchHeader

# A verification that the coordinator refuses leaves its guard behind. Beyond so many, the oldest goes.
GUARDS_MAX = 10_000


@dataclass(slots=True, eq=False)
class VerificationGuard:
    """Stands for one transaction of one producer, by its identity. `supports_epoch_bump`: transaction version 2."""

    epoch: int
    # A later batch must not overtake one whose verification failed and is retried: that one could never be appended.
    lowest_sequence: int
    supports_epoch_bump: bool
    created_ms: int


# For a write whose transaction is open on this partition: nobody has to be asked, but it must still be open at the append.
ONGOING = VerificationGuard(NO_PRODUCER_EPOCH, NO_SEQUENCE, supports_epoch_bump=False, created_ms=NO_TIMESTAMP)


class Verifications:
    """See the module."""

    __slots__ = ("guards",)

    def __init__(self) -> None:
        # By producer, the oldest first.
        self.guards: dict[int, VerificationGuard] = {}

    def start(self, producer_id: int, epoch: int, sequence: int, *, supports_epoch_bump: bool, now_ms: int) -> VerificationGuard:
        """The producer's guard; all writes that wait for the same transaction share one. `now_ms` is wall time."""
        guard = self.guards.get(producer_id)
        if guard is None:
            if len(self.guards) >= GUARDS_MAX:
                del self.guards[next(iter(self.guards))]
            guard = self.guards[producer_id] = VerificationGuard(epoch, sequence, supports_epoch_bump, now_ms)
        elif epoch > guard.epoch or (epoch == guard.epoch and sequence < guard.lowest_sequence):
            guard.epoch, guard.lowest_sequence = epoch, sequence
        return guard

    def check_guard(self, producer_id: int, guard: VerificationGuard) -> None:
        """KafkaError unless the guard is still the producer's."""
        if self.guards.get(producer_id) is not guard:
            raise KafkaError(
                ErrorCode.INVALID_TXN_STATE, f"the batch of producer {producer_id} is not part of an open transaction"
            )

    def check_sequence(self, header: BatchHeader, *, has_batches: bool) -> None:
        """KafkaError when the batch cannot be the first of its transaction. `has_batches`: of this producer, in this log."""
        guard = self.guards.get(header.producer_id)
        if guard is None:
            return
        if guard.supports_epoch_bump and header.base_sequence != 0 and not has_batches:
            why = "the first one must be 0"
        elif header.base_sequence > guard.lowest_sequence and not has_batches:
            # Known batches say what comes next. Kafka asks the guard then too, and a late duplicate stops its producer.
            why = f"{guard.lowest_sequence} has not been written yet"
        else:
            return
        raise KafkaError(
            ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER,
            f"producer {header.producer_id} sent sequence number {header.base_sequence}, but {why}",
        )

    def appended(self, header: BatchHeader) -> None:
        """A batch of a transaction was appended: records, which open it, or a marker, which ends it."""
        guard = self.guards.get(header.producer_id)
        if guard is None:
            return
        # In version 2 a marker has the epoch of the next transaction, whose first write may have come before it.
        if not (header.is_control and guard.supports_epoch_bump and header.producer_epoch == guard.epoch):
            del self.guards[header.producer_id]

    def expire(self, before_ms: int) -> None:
        """Forget the guards that were made at this wall time or before it."""
        for producer_id in [producer_id for producer_id, guard in self.guards.items() if guard.created_ms <= before_ms]:
            del self.guards[producer_id]
