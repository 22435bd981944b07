"""The test oracle of a simulated cluster: checks the responses that clients received against the brokers' disks (`audit`).

It checks the same invariants as the single broker's `oracle`, with these differences:
- only records acknowledged with acks=all, or read by a consumer, are guaranteed; those acknowledged by the leader alone are
  counted, as are the lost ones among them
- an isolated broker may respond with old metadata: high watermarks are compared within a leader epoch, and a group's offset only
  when the answering broker led the partition of that group, both at the request and at the response
- all brokers name the same leader for a partition and epoch
- after more power cuts than replication can survive (`budget`), lost records are counted, and everything else is still checked

Simulated clients call these methods with the responses that they get; a violation raises InvariantBroken. A `PartitionKey` is a
topic id and a partition index, a record's "place" is its offset, and a topic is "doomed" once its deletion has been requested.
"""

from collections.abc import Callable, Iterable, Mapping
from uuid import UUID

from tinykraft.coordinator.runtime import partition_of
from tinykraft.metadata.topic_names import TRANSACTION_STATE
from tinykraft.storage.simulated import CrashMode

from simulation.audit import Audit
from simulation.coordinator_state import stored_state
from simulation.disk_view import OFFSETS_TOPIC, PartitionKey
from simulation.oracle import NO_OFFSET, Commits, InvariantBroken, Oracle, Topic
from simulation.replicas import COMPACTED
from simulation.world import Host

VALUE_HEAD = 64  # The length of the prefix of a record's value that contains the name of its producer.


class ClusterOracle(Oracle):
    """Compares what the clients of a cluster were promised with the cluster's disks."""

    def __init__(self, note: Callable[[str, str], None], audit: Audit, offsets_partitions: int) -> None:
        super().__init__(note)
        self.audit = audit
        self.responses_lag = True  # Brokers may respond with outdated metadata.
        self.new_leaders_catch_up = True  # A new leader may begin with a lower high watermark.
        self.expires = False  # Whether retention is limited: then records missing at the start of a log are not lost.
        self._offsets_partitions = offsets_partitions
        self._leaders: dict[tuple[UUID, int, int], int] = {}  # Node ids by topic id, partition and leader epoch.
        # The offsets of the records of idempotent producers, by partition.
        self._places: dict[PartitionKey, dict[bytes, int]] = {}
        self._requested_partitions: dict[str, set[int]] = {}  # By topic name: every partition count that was requested.
        self.weak: dict[PartitionKey, set[bytes]] = {}  # Values that only the leader acknowledged (acks=1).

    @property
    def forgiving(self) -> bool:
        """Whether lost records are tolerated, because the cluster has lost more than replication can survive."""
        return self.audit.budget.exceeded > 0

    def acknowledged(self, topic_id: UUID, index: int, base_offset: int, values: Iterable[bytes], acks: int = -1) -> None:
        if topic_id in self.doomed:
            return
        if acks == 1:
            self.weak.setdefault((topic_id, index), set()).update(values)
            return
        super().acknowledged(topic_id, index, base_offset, values, acks)
        self.audit.scan()

    def claim(self, key: PartitionKey, offset: int, value: bytes) -> None:
        """Record that a response has shown this value at this offset, and check that no earlier response contradicts it."""
        try:
            super().claim(key, offset, value)
            self._check_not_duplicated(key, offset, value)
        except InvariantBroken:
            if not self.forgiving:
                raise
            self._lose(key, offset)
            self.partition(*key).known[offset] = value
        self.audit.learn(key, offset, value)  # The audit will look for the record on every ISR member.

    def _check_not_duplicated(self, key: PartitionKey, offset: int, value: bytes) -> None:
        # A value is `producer/number|filler`.
        producer = value[:VALUE_HEAD].partition(b"|")[0].rpartition(b"/")[0].decode(errors="replace")
        if producer in self.idempotent:
            place = self._places.setdefault(key, {}).setdefault(value, offset)
            if place != offset:
                raise InvariantBroken(f"{self.where(*key)}: {value[:32]!r} stands at {place} and again at {offset}")

    def _lose(self, key: PartitionKey, offset: int) -> None:
        """Count the record at an offset as lost."""
        partition = self.partition(*key)
        partition.lost.add(partition.known.pop(offset))
        partition.acknowledged.discard(offset)
        partition.reused.add(offset)  # A new record may get this offset, and readers that are past it will not see that record.
        self.audit.committed.get(key, {}).pop(offset, None)

    def place_of(self, topic_id: UUID, index: int, value: bytes) -> int | None:
        self.audit.scan()
        return self.audit.place_of((topic_id, index), value)

    def stored(self, key: PartitionKey) -> list[tuple[int, Mapping[int, bytes]]]:
        self.audit.scan()
        logs = [disk.logs[key] for disk in self.audit.disks.values() if key in disk.logs]
        return [] if self.forgiving else [(log.start, log.records) for log in logs]

    def leads(self, topic_id: UUID, index: int, host: str) -> bool:
        self.audit.scan()
        partition = self.audit.view.partitions.get((topic_id, index))
        return partition is not None and partition.leader >= 0 and self.audit.hosts[partition.leader].name == host

    def told_leader(self, topic_id: UUID, index: int, node_id: int, epoch: int) -> None:
        known_leader = self._leaders.setdefault((topic_id, index, epoch), node_id)
        if known_leader != node_id:
            raise InvariantBroken(
                f"{self.where(topic_id, index)}: brokers {known_leader} and {node_id} both lead in epoch {epoch}"
            )

    def coordinates(self, host: str, topic: str, key: str) -> bool:
        self.audit.scan()
        return self._coordinates(host, key, topic) is not None

    def _coordinates(self, host: str, key: str, topic: str = OFFSETS_TOPIC) -> int | None:
        """Return the epoch in which the broker on a host leads the key's partition, or None if it does not."""
        index = partition_of(key, self._offsets_partitions)
        for (_, number), partition in self.audit.view.partitions.items():
            if partition.topic == topic and number == index and partition.leader >= 0:
                return partition.leader_epoch if self.audit.hosts[partition.leader].name == host else None
        return None

    def asks(self, host: str, group: str) -> int | None:
        """Return the host's epoch as the group's coordinator, before an OffsetFetch. Pass it to `committed` as `asked`."""
        self.audit.scan()
        return self._coordinates(host, group)

    def committed(
        self, group: str, topic: str, index: int, offset: int, *, since: int, host: str = "", asked: int | None = None
    ) -> None:
        """Check the committed offset that a host has returned. `since` is the last commit acknowledged before the request."""
        self.audit.scan()
        epoch = self._coordinates(host, group)
        if epoch is not None and epoch == asked and not self.forgiving:
            super().committed(group, topic, index, offset, since=since)
            return
        # The broker may respond with a state from before it was isolated, but not with an offset that no client ever committed.
        commits = self.commits.setdefault((group, topic, index), Commits())
        if offset not in {NO_OFFSET, *commits.sent.values()}:
            raise InvariantBroken(f"group {group} stands at {offset} in {topic}-{index}, which nobody has committed")

    def topic_made(self, topic_id: UUID, topic: Topic) -> None:
        super().topic_made(topic_id, topic)
        self.audit.scan()
        if topic_id not in self.audit.view.topics:
            raise InvariantBroken(f"topic {topic.name} ({topic_id}) was made, and is not in the committed metadata")
        # A timed-out request to create an earlier topic of this name may have run late, and then its partition count applies.
        count = sum(key[0] == topic_id for key in self.audit.view.partitions)
        requested = self._requested_partitions.setdefault(topic.name, set())
        requested.add(topic.partitions)
        if count in requested:
            topic.partitions = count

    def topic_deleted(self, topic_id: UUID) -> None:
        super().topic_deleted(topic_id)
        self.audit.scan()
        if topic_id in self.audit.view.topics:
            raise InvariantBroken(
                f"topic {self.topics[topic_id].name} ({topic_id}) was deleted, and is in the committed metadata"
            )

    def described(self, found: Mapping[UUID, tuple[str, int]], made: Mapping[UUID, int], deleted: set[UUID]) -> None:
        """Check a Metadata response, but only after all faults have ended, because until then a broker may lag behind."""
        if not self.responses_lag:
            super().described(found, made, deleted)

    def check_starts(self) -> None:
        """Check that, without retention, no log starts beyond the offset up to which a client has deleted records."""
        if self.expires:
            return
        for node_id, disk in self.audit.disks.items():
            for key, log in disk.logs.items():
                if key in self.partitions and log.start > self.deletable.get((log.topic, key[1]), 0):
                    raise InvariantBroken(
                        f"{self.where(*key)} begins at {log.start} on broker {node_id}, and nobody has deleted so much"
                    )

    def start_of(self, topic_id: UUID, index: int) -> int:
        logs = [disk.logs[topic_id, index] for disk in self.audit.disks.values() if (topic_id, index) in disk.logs]
        return max((log.start for log in logs), default=0) if self.expires else 0

    def forget_expired(self) -> None:
        """Forget records that no replica has now, so that a simulation can run for hours."""
        for key, start in self.audit.forget_expired().items():
            partition = self.partition(*key)
            expired = {offset for offset in partition.known if offset < start}
            partition.expired += len(partition.acknowledged & expired)
            partition.acknowledged -= expired
            for offset in expired:
                self._places.get(key, {}).pop(partition.known.pop(offset), None)
            for read_offsets in self.processed.values():
                read_offsets.get(key, set()).difference_update(expired)
        for commits in self.commits.values():
            commits.forget_old()

    def crashes(self, host: Host, mode: CrashMode) -> None:
        exceeded_before = self.audit.budget.exceeded
        self.audit.crashes(host, mode)
        self.machine_deaths += self.audit.budget.exceeded - exceeded_before  # Only power cuts that may lose records count.

    def stopped(self, host: Host) -> None:
        self.audit.stopped(host)

    def started(self, host: Host) -> None:
        self.audit.started(host)

    def missed(self, group: str, topics: Iterable[UUID]) -> list[str]:
        """Return the acknowledged records that a group has not received, except lost ones. Call it with all replicas in sync."""
        if self.forgiving:  # First count every record that its leader's log lacks as lost.
            self.audit.scan()
            for key, partition in self.audit.view.partitions.items():
                if key in self.partitions and partition.leader >= 0:
                    log = self.audit.disks[partition.leader].logs[key]
                    for offset, value in list(self.partitions[key].known.items()):
                        if offset >= log.start and log.records.get(offset) != value:
                            self._lose(key, offset)
        return super().missed(group, topics)

    def finish(self) -> None:
        """Check that all replicas are equal and have all guaranteed records. Call it after the faults, with full ISRs."""
        for key, partition in self.audit.view.partitions.items():
            if partition.topic == COMPACTED:  # The compacted test topic, which the client in `compacted` checks instead.
                continue
            logs = [self.audit.disks[node_id].logs[key] for node_id in partition.replicas]
            first_log, where = logs[0], self.where(*key)
            for log in logs[1:]:
                start = max(first_log.start, log.start)
                # Each replica compacts at its own time, so in a compacted log compare only the offsets that both still have.
                offsets = first_log.records.keys() & log.records if log.has_gaps else first_log.records.keys() | log.records
                if any(first_log.records.get(offset) != log.records.get(offset) for offset in offsets if offset >= start):
                    raise InvariantBroken(f"{where}: the replicas differ at the end")
            if partition.topic in (OFFSETS_TOPIC, TRANSACTION_STATE) and not self.forgiving:
                self.compare_states(partition.topic, key[1], partition.replicas)
            if key in self.partitions and key[0] not in self.doomed:
                self._check_final_records(key, first_log.records, first_log.start)

    def compare_states(self, topic: str, index: int, replicas: tuple[int, ...], prefix: bytes = b"") -> None:
        """Check that every replica would load the same committed offsets, groups and transactions if it became the coordinator.

        Only the keys that begin with `prefix` are compared. Raises InvariantBroken if their values differ.
        """
        first_state, *others = [stored_state(self.audit.hosts[node_id], topic, index) for node_id in replicas]
        for node_id, state in zip(replicas[1:], others, strict=True):
            if differing_keys := [key for key, _ in state.items() ^ first_state.items() if key.startswith(prefix)]:
                key = min(differing_keys)
                raise InvariantBroken(
                    f"{topic}-{index}: brokers {replicas[0]} and {node_id} would load different values for {key!r}"
                )

    def _check_final_records(self, key: PartitionKey, records: Mapping[int, bytes], start: int) -> None:
        partition, where = self.partition(*key), self.where(*key)
        for offset, value in list(partition.known.items()):
            if offset >= start and records.get(offset) != value:
                if not self.forgiving:
                    actual = records.get(offset, b"nothing")[:32]
                    raise InvariantBroken(f"{where}: {value[:32]!r} was committed at {offset}, at the end there is {actual!r}")
                self._lose(key, offset)
        if not self.forgiving:
            self.check_places(where, records)  # No duplicates, and each producer's records are in order.

    def weak_lost(self) -> int:
        """Return how many records acknowledged with acks=1 are lost at the end."""
        lost = 0
        for key, values in self.weak.items():
            partition = self.audit.view.partitions.get(key)
            if partition is not None and key[0] not in self.doomed:
                lost += len(values - set(self.audit.disks[partition.replicas[0]].logs[key].records.values()))
        return lost
