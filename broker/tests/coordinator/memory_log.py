"""An in-memory internal topic, which the tests of coordinators use in place of a node's real partitions."""

from collections.abc import Callable, Iterator, Sequence

from tinykraft.coordinator.journal import NO_PRODUCER, Producer
from tinykraft.coordinator.ports import Done, KeyValue
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.record.batch import BatchHeader, read_header
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.markers import build_marker
from tinykraft_wire.record.records import iter_records

NODE_ID = 1


class MemoryLog:
    """One list of batches per partition. The next append fails with `refuse`; `hold` delays commits until `release`."""

    name = "__consumer_offsets"

    def __init__(self, *, refuse: ErrorCode | None = None, hold: bool = False) -> None:
        self.refuse = refuse
        self.hold = hold
        self.partitions: dict[int, list[tuple[BatchHeader, bytes]]] = {0: []}
        self.leaders: dict[int, int] = {}
        self.asked_for_topic = 0
        self._high_watermarks: dict[int, int] = {}
        self._commits: list[Callable[[], None]] = []
        self._waiting: list[Done] = []

    # The interface that coordinators use.

    def partition_count(self) -> int:
        return len(self.partitions)

    def ensure_topic(self) -> None:
        self.asked_for_topic += 1

    def is_leader(self, partition: int) -> bool:
        return self.leader_id(partition) == NODE_ID

    def leader_id(self, partition: int) -> int:
        return self.leaders.get(partition, NODE_ID)

    def leader_epoch(self, partition: int) -> int:
        return 0

    def append(self, partition: int, epoch: int, batch: bytes, guard: object = None) -> int:
        if self.refuse is not None:
            code, self.refuse = self.refuse, None
            raise KafkaError(code)
        header = read_header(batch).placed(self.uncommitted(partition).stop, epoch)
        self.partitions.setdefault(partition, []).append((header, batch))
        if not self.hold:
            self.release()
        return header.base_offset

    def uncommitted(self, partition: int) -> range:
        batches = self.partitions.get(partition)
        return range(self._high_watermarks.get(partition, 0), batches[-1][0].next_offset if batches else 0)

    def when_committed(self, partition: int, done: Done) -> None:
        if self.uncommitted(partition):
            self._waiting.append(done)
        else:
            done(ErrorCode.NONE)

    def on_commit(self, partition: int, committed: Callable[[], None]) -> None:
        if self.uncommitted(partition):
            self._commits.append(committed)
        else:
            committed()

    def read_batches(self, partition: int) -> Iterator[tuple[BatchHeader, bytes]]:
        yield from self.partitions[partition]

    # For tests.

    def release(self, code: ErrorCode = ErrorCode.NONE) -> None:
        """Commit the held appends, or fail their waiters with `code` and leave the batches uncommitted in the log."""
        waiting, self._waiting, self.hold = self._waiting, [], False
        if code is ErrorCode.NONE:
            self._high_watermarks = {partition: self.uncommitted(partition).stop for partition in self.partitions}
            commits, self._commits = self._commits, []
            for committed in commits:
                committed()
        for done in waiting:
            done(code)

    def add(self, records: Sequence[KeyValue], partition: int = 0, producer: Producer = NO_PRODUCER) -> None:
        """Append what an earlier coordinator wrote."""
        identity = {"producer_id": producer.producer_id, "producer_epoch": producer.epoch}
        self.append(partition, 0, build_batch(records, transactional=producer != NO_PRODUCER, **identity))  # type: ignore[arg-type]

    def add_marker(self, producer_id: int, *, committed: bool, partition: int = 0) -> None:
        self.append(partition, 0, build_marker(producer_id, 0, committed=committed, coordinator_epoch=0, timestamp=0))

    @property
    def batches(self) -> list[list[KeyValue]]:
        """The records of partition 0, without markers."""
        return [
            [(record.key or b"", record.value) for record in iter_records(batch, header)]
            for header, batch in self.partitions[0]
            if not header.is_control
        ]
