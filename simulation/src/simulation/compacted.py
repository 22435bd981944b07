"""A simulated client that tests log compaction: it writes to a compacted topic, and repeatedly reads it from the start.

A client that reads from the start to the end in less than `delete.retention.ms` must get the newest acknowledged value of every
key, and none of a deleted key. That is all a compacted topic guarantees, so `audit` does not compare its replicas: each compacts
its own copy at its own time. The methods are generators that yield the steps they wait for (see `script`), such as
`self.send_request(request)`, which gives the response.
"""

from collections.abc import Sequence
from typing import Any
from uuid import UUID

from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record, iter_records

from simulation.oracle import InvariantBroken, Oracle
from simulation.replicas import COMPACTED
from simulation.script import RETRY_MS, CheckedClient, Script
from simulation.world import Simulation

KINDS = frozenset({"cluster-compacted"})  # The kinds of simulation run that include this client.
SETTINGS = {"log.cleaner.backoff.ms": "500"}
DELETE_RETENTION_MS = 6000
TOPIC_SETTINGS = {
    "cleanup.policy": "compact",
    "segment.ms": "1000",
    "min.cleanable.dirty.ratio": "0.01",
    "delete.retention.ms": str(DELETE_RETENTION_MS),
}
KEYS = 10  # The number of distinct keys.
WRITE_PAUSE_MS, READ_PAUSE_MS = 400, 300
# A fetch returns only a few batches, so that reading takes a while.
FETCH_BYTES = 400
Found = dict[bytes | None, Record]  # The last record read of each key.


class CompactedTopic(CheckedClient):
    """Writes to and checks a compacted topic with one partition. With `deletes`, it also writes tombstones."""

    def __init__(
        self, simulation: Simulation, oracle: Oracle, brokers: str | Sequence[str], topic_id: UUID, *, deletes: bool = True
    ) -> None:
        super().__init__(simulation, oracle, COMPACTED, brokers)
        self._topic_id = topic_id
        self._deletes = deletes
        # The newest acknowledged record of each key, and the keys whose records are in flight.
        self._newest: dict[bytes, Record] = {}
        self._in_flight: set[bytes] = set()
        # The records of the current pass. A scripted test sets `hesitates` to pause the reader in the middle of a pass.
        self.found: Found = {}
        self.hesitates = False
        self._is_writing = True
        self.stopping = False
        self.readings = 0  # The number of complete passes.
        self.is_done = False  # Whether the whole topic was read after the last write.
        self.spawn(self._write())
        self.spawn(self._read())

    def _write(self) -> Script:
        number = 0
        while not self.stopping:
            number += 1
            key = b"k%d" % self.rng.randrange(KEYS)
            value = b"%d" % number if self.rng.randrange(3) or not self._deletes else None
            yield from self.write(key, value)
            yield self.sleep(0, WRITE_PAUSE_MS)
        self._is_writing = False

    def write(self, key: bytes, value: bytes | None) -> Script:
        """Write a value, or a tombstone for None, and return its offset. Only one write per key may be in flight."""
        self._in_flight.add(key)
        offset = yield from self._send(key, value)
        if key not in self._newest or self._newest[key].offset < offset:
            self._newest[key] = Record(offset, 0, key, value)  # The timestamp, 0, is not used.
        self._in_flight.remove(key)
        return offset

    def _send(self, key: bytes, value: bytes | None) -> Script:
        """Write a record until it is acknowledged; returns its offset. An earlier attempt may be in the log as well."""
        while True:
            leader = yield from self.leader_of(self._topic_id, 0)
            if leader is not None:
                data = PartitionProduceData(index=0, records=build_batch([Record(0, self.wall_ms, key, value)]))
                topic = TopicProduceData(topic_id=self._topic_id, partition_data=[data])
                response = yield self.send_request(
                    ProduceRequest(acks=-1, timeout_ms=10_000, topic_data=[topic]), host=leader.host
                )
                if isinstance(response, ProduceResponse):
                    result = response.responses[0].partition_responses[0]
                    code = error_of(result.error_code)
                    if code is ErrorCode.NONE:
                        return result.base_offset
                    if code not in RETRIABLE:
                        raise InvariantBroken(f"{COMPACTED}: a produce ended in {code.name}: {result.error_message}")
                self.routes.doubt(self._topic_id, 0)  # Look the leader up again.
            yield self.sleep(*RETRY_MS)

    def _read(self) -> Script:
        while not self.is_done:
            yield self.sleep(*RETRY_MS)
            is_last_pass = not self._is_writing
            leader = yield from self.leader_of(self._topic_id, 0)
            if leader is not None and (yield from self._read_all(leader.host)):
                self.readings += 1
                self.is_done = is_last_pass
            self.found = {}

    def _read_all(self, host: str) -> Script:
        """Read and check the whole topic from one replica. Returns False if a fetch failed or the pass took too long."""
        position, deadline_ms = 0, self.simulation.clock.now_ms + DELETE_RETENTION_MS
        while position <= max((record.offset for record in self._newest.values()), default=-1):
            partition = FetchPartition(partition=0, fetch_offset=position, partition_max_bytes=FETCH_BYTES)
            request = FetchRequest(max_bytes=FETCH_BYTES, topics=[FetchTopic(topic_id=self._topic_id, partitions=[partition])])
            response = yield self.send_request(request, host=host, purpose="reading")
            is_late = self.simulation.clock.now_ms >= deadline_ms
            data: Any = response.responses[0].partitions[0] if isinstance(response, FetchResponse) else None
            if is_late or data is None or data.error_code:
                self.routes.doubt(self._topic_id, 0)
                return False
            for header, batch in iter_batches(data.records or b""):
                self.found |= {record.key: record for record in iter_records(batch, header) if record.offset >= position}
                position = max(position, header.next_offset)
            yield self.sleep(0, READ_PAUSE_MS)
            while self.hesitates:
                yield self.sleep(*RETRY_MS)
        self._check(self.found)
        return True

    def _check(self, records: Found) -> None:
        for key, newest in self._newest.items():
            record = records.get(key)
            # A key with a write in flight may have either value. A later offset is from a repeated or newer write.
            if key in self._in_flight or (record is not None and record.offset >= newest.offset):
                continue
            if newest.value is not None:
                raise InvariantBroken(
                    f"{COMPACTED}: {newest.value!r} of {key!r} was acknowledged at {newest.offset}, a reader has {record}"
                )
            if record is not None and record.value is not None:  # The key was deleted; its tombstone itself may be gone.
                raise InvariantBroken(f"{COMPACTED}: {key!r} was deleted at {newest.offset}, and a reader still has {record}")
