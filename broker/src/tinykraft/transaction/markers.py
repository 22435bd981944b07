"""Sends one transaction's commit or abort markers to its partitions' leaders, until each partition has one or is deleted.

A partition is in at most one request at a time. `Journal` is the coordinator's log, and closes when this node stops being the
coordinator. Nothing is sent after that, since the next coordinator starts over. Source: Kafka's
``TransactionMarkerChannelManager`` and ``TransactionMarkerRequestCompletionHandler``.
"""

import logging
from collections.abc import Callable
from functools import partial

from tinykraft_wire.client.exchange import Outcome
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerTopic,
    WriteTxnMarkersRequest,
    WriteTxnMarkersResponse,
)

from tinykraft.clock.port import Timer
from tinykraft.coordinator.journal import Journal
from tinykraft.transaction.metadata import State, TopicPartition, TransactionMetadata, by_topic
from tinykraft.transaction.ports import Node

log = logging.getLogger("tinykraft.transaction")
# The backoff doubles with each attempt. It starts short, as a new leader learns of its election when the coordinator does.
RETRY_MS_MIN, RETRY_MS_MAX = 5, 500
# After these no marker can ever be written, and none is needed: the partition has none of the transaction's records open.
NEEDS_NO_MARKER = (ErrorCode.INVALID_PRODUCER_EPOCH, ErrorCode.UNSUPPORTED_FOR_MESSAGE_FORMAT, ErrorCode.UNSUPPORTED_VERSION)


class MarkerDelivery:
    """The markers of one prepared transaction. `on_written` is called when all are committed."""

    def __init__(self, node: Node, journal: Journal, prepared: TransactionMetadata, on_written: Callable[[], None]) -> None:
        self._node = node
        self._journal = journal
        self._prepared = prepared
        self._on_written = on_written
        # `remaining` are the partitions without a committed marker; `unsent` are those of them that wait for a retry.
        self.remaining = set(prepared.partitions)
        self.unsent: list[TopicPartition] = []
        self._retry: Timer | None = None
        self._retry_ms = RETRY_MS_MIN

    def start(self) -> None:
        """Send the markers once the decision is committed in the coordinator's log. Until then, a failover could undo it."""
        self._journal.on_commit(partial(self._send, sorted(self.remaining)))

    def hurry(self) -> None:
        """Retry now, because leaders may have changed."""
        self._retry_ms = RETRY_MS_MIN
        if self._retry is not None and self._journal.is_open:
            self._retry.cancel()
            self._send_again()

    def _send_again(self) -> None:
        unsent, self.unsent, self._retry = self.unsent, [], None
        self._send(unsent)

    def _send(self, partitions: list[TopicPartition]) -> None:
        topics = self._node.image().topics
        by_leader: dict[int, list[TopicPartition]] = {}
        for name, index in partitions:
            partition = topics[name].partitions.get(index) if name in topics else None
            if partition is None:
                self.remaining.remove((name, index))
            elif partition.leader < 0:
                self.unsent.append((name, index))
            else:
                by_leader.setdefault(partition.leader, []).append((name, index))
        for leader, led in by_leader.items():
            self._node.send(leader, self._request(led), partial(self._on_response, led))
        self._finish_or_retry()

    def _request(self, partitions: list[TopicPartition]) -> WriteTxnMarkersRequest:
        prepared = self._prepared
        marker = WritableTxnMarker(
            producer_id=prepared.producer_id,
            producer_epoch=prepared.producer_epoch,
            transaction_result=prepared.state is State.PREPARE_COMMIT,
            topics=[
                WritableTxnMarkerTopic(name=name, partition_indexes=indexes) for name, indexes in by_topic(partitions).items()
            ],
            coordinator_epoch=self._journal.epoch,
            transaction_version=prepared.client_version,
        )
        return WriteTxnMarkersRequest(markers=[marker])

    def _on_response(self, asked: list[TopicPartition], outcome: Outcome) -> None:
        """Retry all errors but `NEEDS_NO_MARKER`. Even a fenced coordinator retries, until it learns of its successor."""
        if not self._journal.is_open:
            return
        results = outcome.markers if isinstance(outcome, WriteTxnMarkersResponse) else []
        errors = {
            (topic.name, partition.partition_index): partition.error_code
            for result in results
            for topic in result.topics
            for partition in topic.partitions
        }
        for key in asked:
            error = errors.get(key)
            if error in NEEDS_NO_MARKER:
                text = "%s-%d takes no marker of producer %d, and is left out: %s"
                log.warning(text, *key, self._prepared.producer_id, ErrorCode(errors[key]).name)
            elif error != ErrorCode.NONE:
                self.unsent.append(key)
                continue
            self.remaining.remove(key)
        self._finish_or_retry()

    def _finish_or_retry(self) -> None:
        if not self.remaining:
            self._on_written()
        elif self.unsent and self._retry is None:
            self._retry = self._journal.after(self._retry_ms, self._send_again)
            self._retry_ms = min(2 * self._retry_ms, RETRY_MS_MAX)
