"""Prevents duplicates when a transient error, such as a leader that is not ready yet, ends between two pipelined batches.

If the first batch of an idempotent producer is rejected, the second one has a gap in its sequence numbers. Kafka answers
OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then bumps its epoch and resends everything unacknowledged, including batches that an
earlier leader has replicated, which duplicates them. Here the second batch gets the same error as the first, so the client
retries both in order. A batch that does not directly follow a rejected one gets its true error, so no real gap stays hidden.
"""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import Buffer, CorruptBatch, add_sequence, read_header

TRANSIENT_ERRORS = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.CONCURRENT_TRANSACTIONS,
    }
)
# An entry matters while requests are in flight; beyond this number the oldest is forgotten.
ENTRIES_MAX = 10_000


class Refusals:
    """Records the last batch that a partition refused to each idempotent producer with a transient error."""

    def __init__(self) -> None:
        # (topic, partition, producer id, producer epoch) -> the sequence number that follows the refused batch, and the error.
        self._last: dict[tuple[str, int, int, int], tuple[int, ErrorCode]] = {}

    def __len__(self) -> int:
        return len(self._last)

    def error_to_report(self, topic: str, index: int, batch: Buffer, error: KafkaError) -> KafkaError:
        """Record a batch that was rejected with `error`, and return the error to send to its producer."""
        if error.code not in TRANSIENT_ERRORS and error.code is not ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER:
            return error
        try:
            header = read_header(batch)
        except CorruptBatch:
            return error
        if header.producer_id < 0:  # the producer is not idempotent
            return error
        key = (topic, index, header.producer_id, header.producer_epoch)
        following, code = self._last.pop(key, (None, error.code))
        if error.code not in TRANSIENT_ERRORS:  # so it is OUT_OF_ORDER_SEQUENCE_NUMBER
            if header.base_sequence != following:
                return error
            error = KafkaError(code, f"the batch before sequence number {following} was refused; send both again")
        self._last[key] = (add_sequence(header.last_sequence, 1), error.code)
        if len(self._last) > ENTRIES_MAX:
            del self._last[next(iter(self._last))]
        return error
