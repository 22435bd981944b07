"""Test harness: a transaction coordinator with a simulated clock and an in-memory log. Tests act as producers and leaders."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial
from typing import Any, NamedTuple
from uuid import UUID

from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import Slices
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.metadata.image import MetadataImage, PartitionImage, TopicImage
from tinykraft.transaction import decisions, records
from tinykraft.transaction.coordinator import TransactionCoordinator
from tinykraft.transaction.decisions import Decide, ResponseData
from tinykraft.transaction.metadata import NO_PRODUCER, Producer, TransactionMetadata
from tinykraft.transaction.ports import Node
from tinykraft.transaction.shard import TransactionShard
from tinykraft_wire.client.exchange import OnDone
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.write_txn_markers import (
    WritableTxnMarker,
    WritableTxnMarkerPartitionResult,
    WritableTxnMarkerResult,
    WritableTxnMarkerTopicResult,
    WriteTxnMarkersResponse,
)

from ..coordinator.memory_log import MemoryLog

ID, TIMEOUT_MS, FIRST_PRODUCER_ID = "app", 60_000, 100


class Sent(NamedTuple):
    """A marker on its way to a leader."""

    leader: int
    marker: WritableTxnMarker
    on_done: OnDone

    @property
    def indexes(self) -> list[int]:
        return self.marker.topics[0].partition_indexes

    def answer(self, *errors: ErrorCode) -> None:
        """One error for each partition; none for success."""
        results = [
            WritableTxnMarkerPartitionResult(partition_index=index, error_code=error)
            for index, error in zip(self.indexes, errors or [ErrorCode.NONE] * len(self.indexes), strict=True)
        ]
        topic = WritableTxnMarkerTopicResult(name="t", partitions=results)
        self.on_done(
            WriteTxnMarkersResponse(markers=[WritableTxnMarkerResult(producer_id=self.marker.producer_id, topics=[topic])])
        )


class Stage:
    """One transaction coordinator on a virtual clock, with its log in memory.

    Requests return the list that gets their response.
    """

    def __init__(self, level: int = 2, **settings: str) -> None:
        self.clock = SimulatedClock()
        self.log = MemoryLog()
        self.image = MetadataImage(features={"transaction.version": level})
        self.sent: list[Sent] = []
        self.next_producer_id: Callable[[Callable[[ErrorCode, int], None]], None] = self._give_producer_id
        self._producer_ids = iter(range(FIRST_PRODUCER_ID, 2**31))
        self._epoch = 0
        config = BrokerConfig(SHIPPED | {name.replace("_", "."): value for name, value in settings.items()})
        node = Node(self.clock, lambda: self.image, self._send, lambda done: self.next_producer_id(done))  # noqa: PLW0108
        self.coordinator = TransactionCoordinator(config, self.log, Slices(self.clock), node)
        self.lead(1, 2, 2)
        self.elect()

    def _give_producer_id(self, done: Callable[[ErrorCode, int], None]) -> None:
        done(ErrorCode.NONE, next(self._producer_ids))

    def _send(self, leader: int, request: Any, on_done: OnDone) -> None:
        self.sent += [Sent(leader, marker, on_done) for marker in request.markers]

    # The cluster.

    def run(self, milliseconds: int = 0) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def elect(self) -> None:
        """A new coordinator, in the next epoch, loads the log."""
        self._epoch += 1
        self.coordinator.runtime.on_elected(0, self._epoch)
        self.run()

    def lead(self, *leaders: int) -> None:
        """Set the leader of each partition of topic t; no arguments delete the topic."""
        partitions = {index: PartitionImage((), (), leader, 0, 0) for index, leader in enumerate(leaders)}
        before, self.image = (
            self.image,
            replace(self.image, topics={"t": TopicImage("t", UUID(int=1), partitions)} if leaders else {}),
        )
        self.coordinator.follow(before, self.image)
        self.run()

    def take(self) -> list[Sent]:
        sent, self.sent = self.sent, []
        return sent

    def write_markers(self) -> list[Sent]:
        """Acknowledge the markers in `sent`."""
        sent = self.take()
        for request in sent:
            request.answer()
        return sent

    def inherit(self, metadata: TransactionMetadata, transactional_id: str = ID) -> None:
        """Begin with what an earlier coordinator wrote."""
        self.log.add([(records.encode_key(transactional_id), records.encode_value(metadata, 2))])
        self.elect()

    @property
    def shard(self) -> TransactionShard:
        return self.coordinator.find(ID)

    @property
    def current(self) -> TransactionMetadata:
        """Return the transaction's metadata."""
        return self.shard.transactions[ID]

    @property
    def written(self) -> list[str]:
        """The states in the log."""
        values = [(key, value) for batch in self.log.batches for key, value in batch]
        return ["tombstone" if value is None else records.decode(key, value)[1].state.name for key, value in values]

    # Requests.

    def submit(self, decide: Decide, transactional_id: str = ID) -> list[ResponseData]:
        responses: list[ResponseData] = []
        self.shard.submit(transactional_id, decide, responses.append)
        return responses

    def init(self, expected: Producer = NO_PRODUCER, transactional_id: str = ID) -> list[ResponseData]:
        return self.submit(partial(decisions.init_producer_id, timeout_ms=TIMEOUT_MS, expected=expected), transactional_id)

    def add(self, producer: Producer, *indexes: int, transactional_id: str = ID) -> list[ResponseData]:
        partitions = frozenset(("t", index) for index in indexes)
        return self.submit(
            partial(decisions.add_partitions, producer=producer, partitions=partitions, version=0), transactional_id
        )

    def verify(self, producer: Producer, *indexes: int) -> list[ResponseData]:
        partitions = frozenset(("t", index) for index in indexes)
        return self.submit(partial(decisions.verify_partitions, producer=producer, partitions=partitions))

    def end(self, producer: Producer, version: int, *, commit: bool = True) -> list[ResponseData]:
        end = decisions.end_in_version_2 if version == 2 else decisions.end_in_version_0
        return self.submit(partial(end, producer=producer, commit=commit))

    def begin(self, *indexes: int, transactional_id: str = ID) -> Producer:
        """A new producer with an open transaction."""
        producer = self.init(transactional_id=transactional_id)[0].producer
        responses = self.add(producer, *indexes, transactional_id=transactional_id)
        assert responses == [ResponseData()], responses
        return producer


def errors(answers: list[ResponseData]) -> list[str]:
    return [response.error.name for response in answers]
