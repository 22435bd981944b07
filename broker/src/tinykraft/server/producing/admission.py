"""Decides which transactional batches of a Produce request may be appended, and chooses the errors for the others.

A partition accepts a transaction's first batch only after the transaction coordinator has confirmed that the partition belongs to
that transaction (KIP-890). `verifier` asks the transaction coordinator, and `handlers.produce` appends. Source:
``ReplicaManager.handleProduceAppend``.
"""

from collections.abc import Callable
from typing import cast

from tinykraft_wire.client.retriable import STALE_COORDINATOR
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.batch import MAGIC, MAGIC_POSITION, TRANSACTIONAL_FLAG, BatchHeader, Buffer, peek_attributes

from tinykraft.log.validation import only_batch
from tinykraft.log.verification import VerificationGuard
from tinykraft.replication.partition import Partition
from tinykraft.server.producing.verifier import Verdict, Verdicts, Verifier

ABORTABLE_SINCE, IMPLICIT_ADDING_SINCE = 11, 12  # Produce versions: knows TRANSACTION_ABORTABLE; the broker adds partitions
# Errors that give no verdict. OPERATION_NOT_ATTEMPTED: the coordinator does not know another partition of the request yet.
UNANSWERED = frozenset({*STALE_COORDINATOR, ErrorCode.NETWORK_EXCEPTION, ErrorCode.OPERATION_NOT_ATTEMPTED})
REASONS = {
    ErrorCode.INVALID_TXN_STATE: "the partition was not added to the transaction",
    ErrorCode.TRANSACTION_ABORTABLE: "the partition is not part of an open transaction; abort it and try again",
    ErrorCode.INVALID_PRODUCER_EPOCH: "the producer's epoch is old: its transaction has ended, or another producer has its id",
    ErrorCode.INVALID_PRODUCER_ID_MAPPING: "the transactional id has expired, or belongs to another producer id",
    ErrorCode.CONCURRENT_TRANSACTIONS: "the producer's previous transaction has not ended yet",
}
# The error that rejects a batch, or a guard by which its append detects that the transaction has ended since, or None.
Admission = KafkaError | VerificationGuard | None
# The key is the `id()` of the batch's `PartitionProduceData`.
Admissions = dict[int, Admission]


def has_transactional_batch(request: ProduceRequest) -> bool:
    for topic in request.topic_data:
        for data in topic.partition_data:
            records = cast("Buffer", data.records)
            if records and peek_attributes(records) & TRANSACTIONAL_FLAG and records[MAGIC_POSITION] == MAGIC:
                return True
    return False


def admit(
    request: ProduceRequest,
    version: int,
    find: Callable[[TopicProduceData, PartitionProduceData], Partition],
    verifier: Verifier,
    on_done: Callable[[Admissions], None],
) -> None:
    """Verify a request's transactional batches, and pass the results to `on_done`, at once if no coordinator has to be asked.

    `find` returns a batch's partition, or raises the KafkaError that rejects the batch.
    """
    parts = [(topic, data) for topic in request.topic_data for data in topic.partition_data]
    if request.transactional_id is None:
        error = KafkaError(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, "a batch of a transaction without transactional.id")
        on_done({id(data): error for _, data in parts})
        return
    admissions: Admissions = {}
    partitions: dict[int, Partition] = {}
    sequences: dict[Partition, int] = {}
    producers: set[tuple[int, int]] = set()
    for topic, data in parts:
        if (header := _transactional_header(data)) is None:
            continue
        try:
            partition = partitions[id(data)] = find(topic, data)
        except KafkaError as refusal:
            # Keep this error even if its cause is gone by the time of the append, because this batch skips the verification.
            admissions[id(data)] = KafkaError(refusal.code, refusal.message)
            continue
        sequences.setdefault(partition, header.base_sequence)
        producers.add((header.producer_id, header.producer_epoch))

    def verified(verdicts: Verdicts) -> None:
        on_done(admissions | {part: _admission(verdicts[partition], version) for part, partition in partitions.items()})

    if len(producers) > 1:
        error = KafkaError(ErrorCode.INVALID_PRODUCER_ID_MAPPING, "the request has batches of more than one producer id or epoch")
        on_done({id(data): error for _, data in parts})
    elif producers:
        add = version >= IMPLICIT_ADDING_SINCE
        verifier.verify(request.transactional_id, *producers.pop(), sequences, add=add, on_done=verified)
    else:
        on_done(admissions)


def _transactional_header(data: PartitionProduceData) -> BatchHeader | None:
    """Return the header of a transactional batch, or else None. A malformed batch is rejected later, by its append."""
    try:
        header, _ = only_batch(cast("Buffer", data.records or b""))
    except KafkaError:
        return None
    return header if header.is_transactional and header.producer_id >= 0 else None


def _admission(verdict: Verdict, version: int) -> Admission:
    code = verdict.code
    if code is ErrorCode.NONE:
        return verdict.guard
    if code in UNANSWERED or (code is ErrorCode.CONCURRENT_TRANSACTIONS and version < IMPLICIT_ADDING_SINCE):
        # This error is a substitute: every producer retries after it, without looking for a new leader.
        return KafkaError(ErrorCode.NOT_ENOUGH_REPLICAS, f"the coordinator could not verify the transaction: {code.name}")
    if code is ErrorCode.TRANSACTION_ABORTABLE and version < ABORTABLE_SINCE:
        code = ErrorCode.INVALID_TXN_STATE
    return KafkaError(code, REASONS.get(code))
