"""Checks with the transaction coordinator before a partition accepts a transaction's first write (KIP-890).

The coordinator sends commit and abort markers only to the partitions that it knows of; in any other, the transaction would stay
open forever. Older producers add their partitions to the transaction themselves, and the leader verifies that. With transaction
version 2 the leader adds them (`add=True`). A guard (`log.verification`) is a token that a write takes before the check and shows
at its append; a marker in between invalidates it. Kafka's counterpart: ``AddPartitionsToTxnManager``.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from tinykraft_wire.client.exchange import Outcome
from tinykraft_wire.client.retriable import error_of
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
    AddPartitionsToTxnTransaction,
)

from tinykraft.clock.port import Clock
from tinykraft.config import BrokerConfig
from tinykraft.coordinator.runtime import partition_of
from tinykraft.log.verification import ONGOING, VerificationGuard
from tinykraft.metadata.publisher import MetadataPublisher
from tinykraft.metadata.topic_names import TRANSACTION_STATE
from tinykraft.peers import Peers
from tinykraft.replication.manager import ReplicaManager
from tinykraft.replication.partition import Partition


class Verdict(NamedTuple):
    """Whether a partition may accept the write, and the guard for the append, which is None if verification is disabled."""

    code: ErrorCode
    guard: VerificationGuard | None = None


Verdicts = dict[Partition, Verdict]


@dataclass(slots=True)
class _Write:
    """One request of a producer, with its first sequence number in each partition."""

    transactional_id: str
    producer_id: int
    epoch: int
    sequences: Mapping[Partition, int]
    add: bool
    retry_until_ms: int
    on_done: Callable[[Verdicts], None]


class Verifier:
    """Checks with the coordinator that a partition belongs to a transaction before its first write (KIP-890)."""

    def __init__(
        self, config: BrokerConfig, clock: Clock, metadata: MetadataPublisher, replicas: ReplicaManager, peers: Peers
    ) -> None:
        self._config = config
        self._clock = clock
        self._metadata = metadata
        self._replicas = replicas
        self._peers = peers

    def reconfigure(self, config: BrokerConfig) -> None:
        self._config = config

    def verify(
        self,
        transactional_id: str,
        producer_id: int,
        epoch: int,
        sequences: Mapping[Partition, int],
        *,
        add: bool,
        on_done: Callable[[Verdicts], None],
    ) -> None:
        """Pass a verdict for each partition to `on_done`, at once if the transaction is already open in all of them.

        The codes are the coordinator's, or NETWORK_EXCEPTION when it did not respond. A fenced producer gets
        INVALID_PRODUCER_EPOCH, the error that an append would give it.
        """
        if not add and not self._config.transaction_partition_verification_enable:
            on_done(dict.fromkeys(sequences, Verdict(ErrorCode.NONE)))
            return
        retry_until_ms = self._clock.monotonic_ms() + self._config.add_partitions_to_txn_retry_backoff_max_ms
        self._attempt(_Write(transactional_id, producer_id, epoch, sequences, add, retry_until_ms, on_done))

    def _attempt(self, write: _Write) -> None:
        """Take the guards, then ask the coordinator, except for partitions where the transaction is already open (`ONGOING`)."""
        # The guards come first, because any marker that is written from now on makes the coordinator's response stale.
        verdicts = {partition: self._guard(write, partition) for partition in write.sequences}
        asked = [partition for partition, (_, guard) in verdicts.items() if guard is not None and guard is not ONGOING]
        if not asked:
            write.on_done(verdicts)
        elif (coordinator := self._coordinator_of(write.transactional_id)) < 0:
            write.on_done(verdicts | dict.fromkeys(asked, Verdict(ErrorCode.COORDINATOR_NOT_AVAILABLE)))
        else:
            self._peers.send(coordinator, _request(write, asked), partial(self._on_response, write, verdicts, asked))

    def _guard(self, write: _Write, partition: Partition) -> Verdict:
        try:
            guard = self._replicas.start_verification(
                partition, write.producer_id, write.epoch, write.sequences[partition], supports_epoch_bump=write.add
            )
        except KafkaError as error:
            return Verdict(error.code)
        return Verdict(ErrorCode.NONE, guard)

    def _coordinator_of(self, transactional_id: str) -> int:
        """Return the coordinator's node id, or -1 if there is none."""
        topic = self._metadata.image.topics.get(TRANSACTION_STATE)
        return topic.partitions[partition_of(transactional_id, len(topic.partitions))].leader if topic is not None else -1

    def _on_response(self, write: _Write, verdicts: Verdicts, asked: list[Partition], outcome: Outcome) -> None:
        codes = _codes(outcome, asked)
        now_ms = self._clock.monotonic_ms()
        if write.add and ErrorCode.CONCURRENT_TRANSACTIONS in codes and now_ms < write.retry_until_ms:
            # The previous transaction is about to end, so retry here. The producer would wait longer, and resend its records.
            self._clock.call_at(now_ms + self._config.add_partitions_to_txn_retry_backoff_ms, partial(self._attempt, write))
            return
        for partition, code in zip(asked, codes, strict=True):
            if code is not ErrorCode.NONE:
                verdicts[partition] = Verdict(ErrorCode.INVALID_PRODUCER_EPOCH if code is ErrorCode.PRODUCER_FENCED else code)
        write.on_done(verdicts)


def _request(write: _Write, partitions: list[Partition]) -> AddPartitionsToTxnRequest:
    indexes: dict[str, list[int]] = {}
    for partition in partitions:
        indexes.setdefault(partition.topic, []).append(partition.index)
    transaction = AddPartitionsToTxnTransaction(
        transactional_id=write.transactional_id,
        producer_id=write.producer_id,
        producer_epoch=write.epoch,
        verify_only=not write.add,
        topics=[AddPartitionsToTxnTopic(name=name, partitions=numbers) for name, numbers in indexes.items()],
    )
    return AddPartitionsToTxnRequest(transactions=[transaction])


def _codes(outcome: Outcome, partitions: list[Partition]) -> list[ErrorCode]:
    """Return the coordinator's error code for each partition. A partition that it left out counts as failed."""
    if not isinstance(outcome, AddPartitionsToTxnResponse):
        return [ErrorCode.NETWORK_EXCEPTION] * len(partitions)
    if outcome.error_code == ErrorCode.CLUSTER_AUTHORIZATION_FAILED:
        # Apache Kafka with an authorizer sends this. It is this broker that lacks the permission, not the producer.
        return [ErrorCode.INVALID_TXN_STATE] * len(partitions)
    reported = {
        (topic.name, result.partition_index): result.partition_error_code
        for transaction in outcome.results_by_transaction
        for topic in transaction.topic_results
        for result in topic.results_by_partition
    }
    otherwise = outcome.error_code or ErrorCode.UNKNOWN_SERVER_ERROR
    return [error_of(reported.get((partition.topic, partition.index), otherwise)) for partition in partitions]
