"""Simulated consumers that fetch from followers (KIP-392), and check these invariants:

- a replica serves only records below the high watermark that it reports, and these are in the log of every member of the ISR
- only a leader outside the client's rack redirects a client: without records, and to an in-sync replica in that rack
- a follower gives a `read_committed` consumer the same as the leader would
"""

from collections.abc import Sequence
from dataclasses import replace
from uuid import UUID

from tinykraft.metadata.topic_names import INTERNAL
from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic, PartitionData

from simulation.audit import Audit  # reads the disks; has the committed metadata (`view`) and records (`committed`)
from simulation.cluster_oracle import ClusterOracle
from simulation.disk_view import PartitionKey
from simulation.growing.assignments import Assignments  # knows the rack of each broker, and every past ISR
from simulation.oracle import InvariantBroken
from simulation.replicas import COMPACTED, LATEST, batches_in  # COMPACTED and LATEST name compacted topics
from simulation.routes import Leader
from simulation.script import Client, Script  # a Script is a generator; `yield` waits like `await`
from simulation.transactions.reader import Reader  # a consumer that checks the transactions that it reads

PAUSE_MS = (20, 300)
FETCH_WAIT_MS, REQUEST_TIMEOUT_MS = 200, 1000
STAYS_MS = 1500  # how long a `ReplicaReader` stays with one replica


class RackReader(Client):
    """Fetches the newest records of any partition from any of its replicas, as a client of any rack."""

    def __init__(self, audit: Audit, assignments: Assignments, brokers: str | Sequence[str]) -> None:
        super().__init__(audit.simulation, "rack-reader", brokers)
        self.request_timeout_ms = REQUEST_TIMEOUT_MS
        self._audit = audit
        self._assignments = assignments
        self.spawn(self._run())

    def _run(self) -> Script:
        partitions, racks = self._audit.view.partitions, list(self._assignments.racks.values())
        while True:
            yield self.sleep(*PAUSE_MS)
            # Internal and compacted topics have checks of their own, and are skipped.
            if keys := [key for key, partition in partitions.items() if partition.topic not in (*INTERNAL, COMPACTED, LATEST)]:
                key = self.rng.choice(keys)
                newest_offset = max(self._audit.committed.get(key, ()), default=0)
                offset = newest_offset + self.rng.randint(-3, 1)  # near the high watermark, where replicas may differ
                yield from self.fetch(key, self.rng.choice(partitions[key].replicas), self.rng.choice(racks), max(offset, 0))

    def fetch(self, key: PartitionKey, node_id: int, rack: str, offset: int) -> Script:
        """Fetch once from a replica, and check its response."""
        partition = replace(self._audit.view.partitions[key])  # a copy, as the view changes during the fetch
        oldest_epoch = self._known_epoch(node_id, key)  # the partition epoch, which is also an index into its past ISRs
        topic_id, index = key
        fetch_partition = FetchPartition(partition=index, fetch_offset=offset, partition_max_bytes=1 << 20)
        fetch_partition.current_leader_epoch = partition.leader_epoch
        topics = [FetchTopic(topic_id=topic_id, partitions=[fetch_partition])]
        request = FetchRequest(max_wait_ms=FETCH_WAIT_MS, min_bytes=1, topics=topics, rack_id=rack)
        response = yield self.send_request(request, host=self._audit.hosts[node_id].name)
        if not isinstance(response, FetchResponse):
            return
        data = response.responses[0].partitions[0]
        where = f"{partition.topic}-{index} on broker {node_id}"
        if (code := error_of(data.error_code)) not in RETRIABLE | {ErrorCode.NONE, ErrorCode.OFFSET_OUT_OF_RANGE}:
            raise InvariantBroken(f"{where}: a fetch at {offset} ended in {code.name}")
        self._check_records(where, key, data)
        self._audit.scan()  # checks that the whole ISR has these records, and updates the past ISRs
        self._audit.event_counts["read from a follower"] += bool(data.records) and node_id != partition.leader  # statistics
        if data.preferred_read_replica >= 0:
            if data.records or node_id != partition.leader:
                raise InvariantBroken(f"{where}: a consumer is redirected by a follower, or together with records")
            self._check_redirect(where, self._assignments.isrs[key][oldest_epoch:], node_id, rack, data.preferred_read_replica)

    def _known_epoch(self, node_id: int, key: PartitionKey) -> int:
        """Return the partition epoch in a broker's metadata now. Its response may be based on that epoch or a later one."""
        topic_id, index = key
        broker = self._audit.hosts[node_id].broker  # None while it is down; epoch 0 then allows any past ISR
        topic = broker.metadata.image.topics.get(self._audit.view.topics[topic_id]) if broker is not None else None
        partition = topic.partitions.get(index) if topic is not None and topic.topic_id == topic_id else None
        return partition.partition_epoch if partition is not None else 0

    def _check_records(self, where: str, key: PartitionKey, data: PartitionData) -> None:
        for batch in batches_in(bytes(data.records or b"")):  # type: ignore[arg-type]
            if batch.end > data.high_watermark:
                raise InvariantBroken(
                    f"{where}: offset {batch.end - 1} was given out, the high watermark is {data.high_watermark}"
                )
            for offset, value in enumerate(() if batch.is_control else batch.values, batch.base):
                self._audit.learn(key, offset, value)  # records it as committed; the audit then requires it of the whole ISR
                if (committed_value := self._audit.committed[key][offset]) != value:
                    raise InvariantBroken(f"{where}: offset {offset} was {committed_value[:32]!r}, and now is {value[:32]!r}")

    def _check_redirect(self, where: str, isrs: Sequence[tuple[int, ...]], leader: int, rack: str, target: int) -> None:
        """Check a redirect to broker `target`. `isrs` are all ISRs that the leader may have known when it responded."""
        racks = self._assignments.racks
        if racks[target] != rack or racks[leader] == rack:
            raise InvariantBroken(f"{where}: a consumer in {rack} is redirected to broker {target}, which is no nearer")
        if not any(target in isr for isr in isrs):
            raise InvariantBroken(f"{where}: a consumer is redirected to broker {target}, which is not in the ISR")
        self._audit.event_counts["consumer redirected"] += 1


class ReplicaReader(Reader):
    """A `read_committed` reader that fetches from each replica in turn, as if it were the leader."""

    oracle: ClusterOracle

    def leader_of(self, topic_id: UUID, index: int) -> Script:
        yield from ()  # makes this method a generator
        audit = self.oracle.audit
        partition = audit.view.partitions[topic_id, index]
        turn = self.simulation.clock.now_ms // STAYS_MS
        return Leader(audit.hosts[partition.replicas[turn % len(partition.replicas)]].name, partition.leader_epoch)
