"""A transactional producer's requests to its coordinator. `Sender` writes the records.

Partitions are added explicitly, as before KIP-890, because a cluster accepts that at every level of transaction.version.
"""

from collections.abc import Callable, Iterable

from tinykraft_wire.client.retriable import STALE_COORDINATOR
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.add_partitions_to_txn import (
    AddPartitionsToTxnRequest,
    AddPartitionsToTxnResponse,
    AddPartitionsToTxnTopic,
)
from tinykraft_wire.protocol.messages.end_txn import EndTxnRequest, EndTxnResponse
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest, InitProducerIdResponse
from tinykraft_wire.record.batch import NO_PRODUCER_EPOCH, NO_PRODUCER_ID

from tinykraft.cli.client.cluster import Cluster
from tinykraft.cli.client.retrying import through_failover, with_retries
from tinykraft.cli.client.wire import Connection
from tinykraft.cli.failures import check

# The newest versions for a client that adds its partitions itself.
TRANSACTIONAL_PRODUCE_VERSION, ADD_PARTITIONS_VERSION, END_VERSION = 11, 3, 4


class Transactions:
    """The successive transactions of one transactional id. Its methods raise KafkaError, for example once it is fenced."""

    def __init__(self, cluster: Cluster, transactional_id: str, timeout_ms: int) -> None:
        self._cluster, self.transactional_id, self._timeout_ms = cluster, transactional_id, timeout_ms
        self._producer = (NO_PRODUCER_ID, NO_PRODUCER_EPOCH)
        self._added: set[tuple[str, int]] = set()  # The partitions of the open transaction.

    def initialize(self) -> tuple[int, int]:
        """Fence the id's previous producer, which aborts its open transaction. Returns the producer id and epoch."""

        def ask(coordinator: Connection) -> int:
            request = InitProducerIdRequest(transactional_id=self.transactional_id, transaction_timeout_ms=self._timeout_ms)
            response = coordinator.ask(request, InitProducerIdResponse)
            self._producer = (response.producer_id, response.producer_epoch)
            return response.error_code

        self._retry(ask)
        self._added.clear()
        return self._producer

    def add(self, topic: str, partitions: Iterable[int]) -> None:
        """Add partitions to the open transaction, or begin one with them."""
        new = sorted(index for index in partitions if (topic, index) not in self._added)

        def ask(coordinator: Connection) -> int:
            request = AddPartitionsToTxnRequest(
                v3_and_below_transactional_id=self.transactional_id,
                v3_and_below_producer_id=self._producer[0],
                v3_and_below_producer_epoch=self._producer[1],
                v3_and_below_topics=[AddPartitionsToTxnTopic(name=topic, partitions=new)],
            )
            response = coordinator.ask(request, AddPartitionsToTxnResponse, version_max=ADD_PARTITIONS_VERSION)
            codes = [result.partition_error_code for result in response.results_by_topic_v3_and_below[0].results_by_partition]
            # If one partition fails, the others report OPERATION_NOT_ATTEMPTED.
            return next((code for code in codes if code != ErrorCode.OPERATION_NOT_ATTEMPTED), codes[0])

        if new:
            self._retry(ask)
            self._added.update((topic, index) for index in new)

    def end(self, *, commit: bool) -> None:
        """Commit or abort the open transaction, if there is one."""
        producer_id, epoch = self._producer
        request = EndTxnRequest(
            transactional_id=self.transactional_id, producer_id=producer_id, producer_epoch=epoch, committed=commit
        )
        if self._added:
            self._retry(lambda coordinator: coordinator.ask(request, EndTxnResponse, version_max=END_VERSION).error_code)
            self._added.clear()

    def _retry(self, ask: Callable[[Connection], int]) -> None:
        """Call `ask`, which returns an error code, again while the coordinator moves or completes the previous transaction."""

        def attempt() -> None:
            coordinator = self._cluster.node(self._cluster.transaction_coordinator(self.transactional_id).node_id)
            check(ask(coordinator), f"transactional id '{self.transactional_id}'")

        through_failover(lambda: with_retries(attempt, {*STALE_COORDINATOR, ErrorCode.CONCURRENT_TRANSACTIONS}))
