"""Keeps an idempotent producer's pipelined batches in order when one of them is rejected and the next would be accepted.

This happens when a transient error, such as a leader that is not ready yet, ends between two requests. Kafka then goes wrong in
one of two ways, and in both cases this broker gives the later batch a retriable error, so that the client resends both in order.

- If the partition knows the producer, the later batch leaves a gap in the sequence numbers, and Kafka answers
  OUT_OF_ORDER_SEQUENCE_NUMBER. librdkafka then bumps its epoch and resends everything unacknowledged, including batches that an
  earlier leader has replicated, which duplicates them. A batch that does not directly follow a rejected one still gets that
  error here, so no real gap stays hidden.
- If the partition does not know the producer, any sequence number is valid, and Kafka stores the later batch. librdkafka
  concludes that the first was stored too, and reports it as delivered, although it is lost. Demanding sequence number 0 is no
  remedy: a producer must be able to continue after its state has expired, or its topic was deleted and created again.

A rejected batch does not block its successors for ever, because the client may have given it up, or written it to another
leader. Clients retry in order, so a batch that arrives twice, without the earlier one in between, is the oldest that is left.

Only this broker's own rejections are known, and only in memory. But Java's producer sends later batches to a new leader while its
first is still on its way to the former one. If they were stored, the first would be out of order until the client gave it up. So
after a change of leader, an unknown producer that does not begin at sequence number 0 is rejected once.
"""

from typing import NamedTuple
from uuid import UUID

from tinykraft_wire.client.retriable import RETRIABLE
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import SEQUENCE_MAX, BatchHeader, Buffer, CorruptBatch, add_sequence, read_header

from tinykraft.log.producer_state import BATCHES_RETAINED
from tinykraft.metadata.topic_names import NAME_MAX

# A batch that follows one with such an error gets the same error. After any other it gets NOT_ENOUGH_REPLICAS, because every
# client retries after that, and none takes the batch for possibly stored.
TRANSIENT_ERRORS = frozenset(
    {
        ErrorCode.NOT_LEADER_OR_FOLLOWER,
        ErrorCode.NOT_ENOUGH_REPLICAS,
        ErrorCode.KAFKA_STORAGE_ERROR,
        ErrorCode.CONCURRENT_TRANSACTIONS,
    }
)
# The errors after which a client may send the same sequence numbers again. Java's producer splits a batch that is too large.
RESENT_AFTER = RETRIABLE | {ErrorCode.MESSAGE_TOO_LARGE}
MISSING_TOPIC = (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, ErrorCode.UNKNOWN_TOPIC_ID)
# An entry matters while requests are in flight; beyond this number in a table, its oldest is forgotten.
ENTRIES_MAX = 10_000
# The topic's name, or its id if this broker knows no name for it; the partition; the producer's id and epoch.
Key = tuple[str | UUID, int, int, int]


class Refused(NamedTuple):
    """A rejected batch: its first sequence number, the one that follows its last, and its error."""

    sequence: int
    next_sequence: int
    code: ErrorCode

    def is_before(self, header: BatchHeader) -> bool:
        return 0 < (header.base_sequence - self.sequence) & SEQUENCE_MAX <= SEQUENCE_MAX // 2  # Sequence numbers wrap around.

    def error_for_successor(self) -> KafkaError:
        code = self.code if self.code in TRANSIENT_ERRORS else ErrorCode.NOT_ENOUGH_REPLICAS
        return KafkaError(code, f"the batch with sequence number {self.sequence} failed with {self.code.name}; send it first")


# Stands for a first batch that a former leader may have rejected. Where it ends is unknown.
REFUSED_ELSEWHERE = Refused(0, -1, ErrorCode.NOT_ENOUGH_REPLICAS)


class Refusals:
    """Records the last batches that each partition refused to each idempotent producer, in the order of their arrival."""

    def __init__(self) -> None:
        self._of_partitions: dict[Key, list[Refused]] = {}
        # A client can make up any number of topics, so these have a table of their own, and cannot evict the other entries.
        self._of_missing: dict[Key, list[Refused]] = {}

    def __len__(self) -> int:
        return len(self._of_partitions) + len(self._of_missing)

    def record(self, topic: str | UUID, index: int, batch: Buffer, code: ErrorCode) -> None:
        """Remember that a batch has failed with `code`, and that its producer may resend it. The batch's header is enough."""
        header = _idempotent_header(batch)
        if header is None or len(str(topic)) > NAME_MAX:
            return
        key = _key(topic, index, header)
        refused = Refused(header.base_sequence, add_sequence(header.last_sequence, 1), code)
        table = self._of_missing if code in MISSING_TOPIC else self._of_partitions
        table[key] = [*_still_expected(self._take(key), header), refused][-BATCHES_RETAINED:]
        if len(table) > ENTRIES_MAX:
            del table[next(iter(table))]

    def error_to_report(self, topic: str | UUID, index: int, batch: Buffer, error: KafkaError) -> KafkaError:
        """Record a batch that was rejected with `error`, and return the error to send to its producer."""
        if error.code is ErrorCode.OUT_OF_ORDER_SEQUENCE_NUMBER and (header := _idempotent_header(batch)):
            key = _key(topic, index, header)
            expected = _still_expected(self._take(key), header)
            if previous := next((refused for refused in expected if refused.next_sequence == header.base_sequence), None):
                self._of_partitions[key], error = expected, previous.error_for_successor()
        if error.code in RESENT_AFTER:
            self.record(topic, index, batch, error.code)
        return error

    def check_unknown_producer(self, topic: str, topic_id: UUID, index: int, header: BatchHeader) -> None:
        """Raise KafkaError if the batch would overtake a rejected one. The caller passes that error to `error_to_report`."""
        key = _key(topic, index, header)
        batches = self._take(_key(topic_id, index, header)) + self._take(key)
        if not batches and header.partition_leader_epoch > 0:  # The partition may have had another leader.
            batches = [REFUSED_ELSEWHERE]
        expected = _still_expected(batches, header)
        if earlier := next((refused for refused in expected if refused.is_before(header)), None):
            self._of_partitions[key] = expected
            raise earlier.error_for_successor()

    def _take(self, key: Key) -> list[Refused]:
        return self._of_missing.pop(key, []) + self._of_partitions.pop(key, [])


def _still_expected(batches: list[Refused], header: BatchHeader) -> list[Refused]:
    """Return the rejected batches that the producer will resend, given that the one with `header` has arrived.

    If that one is a retry, the producer has skipped those that were rejected before it and have not arrived again since.
    """
    repeated = [position for position, refused in enumerate(batches) if refused.sequence == header.base_sequence]
    return batches[repeated[-1] + 1 :] if repeated else batches


def _key(topic: str | UUID, index: int, header: BatchHeader) -> Key:
    return topic, index, header.producer_id, header.producer_epoch


def _idempotent_header(batch: Buffer) -> BatchHeader | None:
    """Return the batch's header, or None if it is unreadable or its producer is not idempotent."""
    try:
        header = read_header(batch)
    except CorruptBatch:
        return None
    return header if header.producer_id >= 0 else None
