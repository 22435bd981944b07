"""The simulation's test oracle: records what brokers have acknowledged and what clients have read, and checks that they agree.

It uses only the responses that clients received, and the disk's contents when a broker has started (`disk_view`). Clients and
hosts call its methods, which raise InvariantBroken unless these invariants hold:
- an acknowledged or consumed record keeps its offset and content through any crash of the process
- by default, a power cut (the machine "dies") loses nothing that was acknowledged or read; without fsync it loses only the end of
  a log, and no record that was fsynced, was below the recovery point on disk, or was written before a clean stop
- an idempotent producer's record has one offset, and is in the log if a later batch of that producer is acknowledged
- each producer's records are in the order in which they were sent (of repeated ones, the first counts)
- the high watermark that consumers see never decreases, and no consumer reads a record at or above it
- a group's committed offset is the last acknowledged one or one that was sent later
- an acknowledged topic, deletion or setting survives every fault
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from uuid import UUID

from tinykraft.storage.simulated import CrashMode
from tinykraft_wire.record.records import Record

from simulation.disk_view import Contents, PartitionKey, checkpoint, committed_offsets, read_partitions
from simulation.world import DATA, Host

NO_OFFSET = -1
NO_EPOCH = -1
# How many commits are remembered per group and partition in a long run. No broker responds with an older one.
COMMITS_RETAINED = 1000
CLEAN_MARKER = f"{DATA}/.kafka_cleanshutdown"
RECOVERY_POINTS = f"{DATA}/recovery-point-offset-checkpoint"


class InvariantBroken(AssertionError):
    """A check failed; the message says which."""


@dataclass
class Partition:
    """The known records of one partition."""

    known: dict[int, bytes] = field(default_factory=dict)  # the values that were acknowledged or consumed, by offset
    acknowledged: set[int] = field(default_factory=set)
    high_watermark: int = 0
    durable_end: int = 0  # records below this offset survive any crash
    lost: set[bytes] = field(default_factory=set)  # acknowledged or consumed records that were lost when a machine died
    expired: int = 0  # the number of acknowledged records that retention has deleted, and that are no longer known
    # Offsets that were lost and then assigned again: a reader that was beyond them does not see the new records.
    reused: set[int] = field(default_factory=set)

    def claim(self, where: str, offset: int, value: bytes) -> None:
        known_value = self.known.setdefault(offset, value)
        if known_value != value:
            raise InvariantBroken(f"{where}: offset {offset} was {known_value!r}, and now is {value!r}")


@dataclass
class Commits:
    """The offset commits of one group and partition, numbered in the order in which they were sent."""

    sent: dict[int, int] = field(default_factory=dict)  # the offset of each commit, by its number
    count: int = 0
    settled: int = -1  # the number of the last acknowledged commit, or -1
    # How many were sent before the machine last died. Their responses may still be in flight, and guarantee nothing.
    sent_before_death: int = 0
    # The numbers of the commits without a response, each with the group generation in which it was sent.
    doubted: dict[int, int] = field(default_factory=dict)

    def allowed(self, settled: int) -> set[int]:
        """The possible offsets of a group when the commit with this number is the last acknowledged one."""
        unanswered_offsets = {self.sent[number] for number in self.doubted}
        newer_offsets = {offset for number, offset in self.sent.items() if number >= settled}
        return newer_offsets | unanswered_offsets | ({NO_OFFSET} if settled < 0 else set())

    def forget_old(self) -> None:
        """Keep the last COMMITS_RETAINED, and those that may still apply."""
        oldest, kept = self.count - COMMITS_RETAINED, {self.settled, *self.doubted}
        self.sent = {number: offset for number, offset in self.sent.items() if number >= oldest or number in kept}


@dataclass
class Topic:
    name: str
    partitions: int
    settings: dict[str, str] = field(default_factory=dict)


@dataclass
class Oracle:
    """The oracle for a single broker; `ClusterOracle` overrides its stubs, and uses the arguments that it ignores."""

    note: Callable[[str, str], None]  # writes who did what into the event log
    partitions: dict[PartitionKey, Partition] = field(default_factory=dict)
    topics: dict[UUID, Topic] = field(default_factory=dict)
    deleted: set[UUID] = field(default_factory=set)  # topics whose deletion was acknowledged
    doomed: set[UUID] = field(default_factory=set)  # topics whose deletion was requested
    # The offset below which records may have been deleted, by topic name and index.
    deletable: dict[tuple[str, int], int] = field(default_factory=dict)
    commits: dict[tuple[str, str, int], Commits] = field(default_factory=dict)  # by group, topic name and index
    processed: dict[str, dict[PartitionKey, set[int]]] = field(default_factory=dict)  # the offsets read, by group and partition
    idempotent: set[str] = field(default_factory=set)  # the names of the idempotent producers
    # Whether a broker may respond with outdated metadata, as in a cluster, where it learns of changes from the controller.
    responses_lag: bool = False
    # Whether a new leader may begin with a lower high watermark, since it waits for followers or for an fsync.
    new_leaders_catch_up: bool = False
    survives_power_cuts: bool = False  # whether a power cut may lose no more than the death of the process does
    high_watermarks_by_epoch: dict[tuple[UUID, int, int], int] = field(default_factory=dict)  # by topic id, index, leader epoch
    machine_died: bool = False  # whether a machine died, and its broker has not been ready since
    machine_deaths: int = 0
    host: Host | None = None  # the single broker's, once it has started

    def partition(self, topic_id: UUID, index: int) -> Partition:
        return self.partitions.setdefault((topic_id, index), Partition())

    def where(self, topic_id: UUID, index: int) -> str:  # a partition's name for messages
        topic = self.topics.get(topic_id)
        return f"{topic.name if topic is not None else topic_id}-{index}"

    def claim(self, key: PartitionKey, offset: int, value: bytes) -> None:
        """Record that a response has placed a value at an offset, and check that no other value was there."""
        self.partition(*key).claim(self.where(*key), offset, value)

    def acknowledged(self, topic_id: UUID, index: int, base_offset: int, values: Iterable[bytes], acks: int = -1) -> None:
        """Record a produce response, which gives the offset of the first value. `acks` is that of the request.

        Topics that are being deleted are not checked, because a request by name may have reached a new topic of the same name.
        """
        if topic_id in self.doomed:
            return
        partition, where = self.partition(topic_id, index), self.where(topic_id, index)
        if base_offset < 0:
            raise InvariantBroken(f"{where}: an acknowledgement names offset {base_offset}")
        for offset, value in enumerate(values, base_offset):
            self.claim((topic_id, index), offset, value)
            partition.acknowledged.add(offset)

    def acknowledged_implicitly(self, topic_id: UUID, index: int, span: range, values: Sequence[bytes]) -> None:
        """Check that the log has a batch that counts as delivered because a later one was acknowledged at `span.stop`.

        The producer's previously acknowledged records end at `span.start`. The batch then has the guarantees of any other.
        """
        if topic_id in self.doomed:
            return
        key = (topic_id, index)
        for start, records in self.stored(key):
            if start > span.start or records.get(span.stop) != self.partition(*key).known[span.stop]:
                continue  # the batch may have been deleted since, or this replica lacks the later one too
            offset = next((offset for offset in span if records.get(offset) == values[0]), None)
            if offset is None:
                raise InvariantBroken(
                    f"{self.where(*key)}: {values[0][:32]!r} counts as delivered, and is not before offset {span.stop}"
                )
            self.acknowledged(topic_id, index, offset, values)

    def stored(self, key: PartitionKey) -> list[tuple[int, Mapping[int, bytes]]]:
        """Return the log start offset and the values by offset of each replica of a partition, as they are on its disk."""
        log = read_partitions(self.host.storage.files(), DATA).get(key) if self.host is not None else None
        return [(log.start, {offset: record.value or b"" for offset, record in log.records.items()})] if log is not None else []

    def high_watermark(self, topic_id: UUID, index: int, epoch: int = NO_EPOCH) -> int:
        """Return the highest high watermark that consumers have seen. Later fetches from the leader must not show less."""
        if self.new_leaders_catch_up:
            return self.high_watermarks_by_epoch.get((topic_id, index, epoch), 0)
        return self.partition(topic_id, index).high_watermark

    def fetched(
        self,
        group: str,
        topic_id: UUID,
        index: int,
        records: Iterable[Record],
        *,
        high_watermark: int,
        floor: int,
        epoch: int = NO_EPOCH,
    ) -> None:
        """Record and check a fetch response. `floor` is the high watermark known at the request, and `epoch` the leader's."""
        partition, where = self.partition(topic_id, index), self.where(topic_id, index)
        if high_watermark < floor:
            raise InvariantBroken(f"{where}: the high watermark went back from {floor} to {high_watermark}")
        partition.high_watermark = max(partition.high_watermark, high_watermark)
        if epoch != NO_EPOCH:
            epoch_key = (topic_id, index, epoch)
            self.high_watermarks_by_epoch[epoch_key] = max(self.high_watermarks_by_epoch.get(epoch_key, 0), high_watermark)
        read_offsets = self.processed.setdefault(group, {}).setdefault((topic_id, index), set())
        for record in records:
            if record.offset >= high_watermark:
                raise InvariantBroken(f"{where}: offset {record.offset} was fetched, but the high watermark is {high_watermark}")
            self.claim((topic_id, index), record.offset, record.value or b"")
            read_offsets.add(record.offset)

    def place_of(self, topic_id: UUID, index: int, value: bytes) -> int | None:
        """Return a record's offset in the leader's log, acknowledged or not. Only `ClusterOracle` reads logs and can tell."""
        return None

    def start_of(self, topic_id: UUID, index: int) -> int:
        """Return the offset below which retention may have deleted records. With a single broker, none expire."""
        return 0

    def leads(self, topic_id: UUID, index: int, host: str) -> bool:
        """Whether the broker on a host leads a partition, by the committed metadata; a single broker leads everything."""
        return True

    def coordinates(self, host: str, topic: str, key: str) -> bool:
        """Return whether the broker on a host coordinates a group or transactional id (`key`) of an internal topic."""
        return True

    def records_doomed(self, topic: str, index: int, offset: int) -> None:
        """Record a request to delete records below an offset. It may affect a later topic of the same name."""
        self.deletable[topic, index] = max(self.deletable.get((topic, index), 0), offset)

    def asks(self, host: str, group: str) -> int | None:
        """A hook for `ClusterOracle`: a client requests a group's offsets. Pass the result to `committed` as `asked`."""
        return None

    def commit_sent(self, group: str, topic: str, index: int, offset: int) -> int:
        """Record a commit; returns its number."""
        commits = self.commits.setdefault((group, topic, index), Commits())
        number = commits.count
        commits.count += 1
        commits.sent[number] = offset
        return number

    def commit_acknowledged(self, group: str, topic: str, index: int, number: int, generation: int = 0) -> None:
        commits = self.commits[group, topic, index]
        if number >= commits.sent_before_death:
            commits.settled = max(commits.settled, number)
        commits.doubted.pop(number, None)
        # A coordinator in this generation refuses commits of earlier ones, so those can no longer take effect.
        commits.doubted = {other: sent_in for other, sent_in in commits.doubted.items() if sent_in >= generation}

    def commit_doubted(self, group: str, topic: str, index: int, number: int, generation: int) -> None:
        """Record a commit with an unknown outcome, which may still take effect until its generation ends."""
        self.commits[group, topic, index].doubted[number] = generation

    def settled(self, group: str, topic: str, index: int) -> int:
        """The number of the last acknowledged commit, -1 when there is none."""
        commits = self.commits.get((group, topic, index))
        return commits.settled if commits is not None else -1

    def committed(
        self, group: str, topic: str, index: int, offset: int, *, since: int, host: str = "", asked: int | None = None
    ) -> None:
        """Check an offset that a broker returned for a group. `since` is the last commit acknowledged before the request."""
        commits = self.commits.setdefault((group, topic, index), Commits())
        allowed = commits.allowed(since)
        if offset not in allowed:
            raise InvariantBroken(f"group {group} stands at {offset} in {topic}-{index}, not at one of {sorted(allowed)[-5:]}")

    def topic_made(self, topic_id: UUID, topic: Topic) -> None:
        self.topics[topic_id] = topic

    def topic_deleted(self, topic_id: UUID) -> None:
        self.deleted.add(topic_id)

    def told_leader(self, topic_id: UUID, index: int, node_id: int, epoch: int) -> None:
        """Record that a broker named a partition's leader in an epoch. With a single broker there is nothing to compare."""

    def described(self, found: Mapping[UUID, tuple[str, int]], made: Mapping[UUID, int], deleted: set[UUID]) -> None:
        """Check a Metadata response, which has `found` each topic's name and partition count.

        `made` has the partition counts of the topics that were created before the request, and `deleted` the deleted topics.
        """
        for topic_id, count in made.items():
            if topic_id in self.doomed:
                continue
            name = self.topics[topic_id].name
            if topic_id not in found:
                raise InvariantBroken(f"topic {name} ({topic_id}) was made, and is gone")
            _, listed_count = found[topic_id]
            if listed_count < count:
                raise InvariantBroken(f"topic {name} has {listed_count} partitions, {count} were made")
        for topic_id in deleted & found.keys():
            raise InvariantBroken(f"topic {found[topic_id][0]} ({topic_id}) was deleted, and is back")

    def crashes(self, host: Host, mode: CrashMode) -> None:
        """Before a power cut, record which data must survive it."""
        if mode == "process" or self.survives_power_cuts:
            return
        self.machine_died = True
        self.machine_deaths += 1
        files = host.storage.files(surviving=True)  # only what any power cut leaves
        durable_logs = read_partitions(files, DATA)
        recovery_points = checkpoint(files, RECOVERY_POINTS)
        names = [topic.name for topic in self.topics.values()]
        for key, partition in self.partitions.items():
            contents = durable_logs.get(key)
            topic_id, index = key
            topic = self.topics.get(topic_id)
            # The checkpoint file lists topics by name, so its recovery point is ignored if several topics have had that name.
            recovery_point = 0
            if topic is not None and names.count(topic.name) == 1:
                recovery_point = recovery_points.get((topic.name, index), 0)
            partition.durable_end = max(contents.end if contents is not None else 0, recovery_point, partition.durable_end)
            partition.high_watermark = min(partition.high_watermark, partition.durable_end)
        # From now on, only the commit that is durable on the disk counts as acknowledged.
        offsets = committed_offsets(durable_logs)
        for name, commits in self.commits.items():
            durable_offset = offsets.get(name, NO_OFFSET)
            commits.settled = next((number for number, offset in commits.sent.items() if offset == durable_offset), -1)
            commits.sent_before_death = commits.count

    def stopped(self, host: Host) -> None:
        """Record that a clean stop has made everything durable, unless a full disk prevented the clean shutdown marker."""
        if CLEAN_MARKER not in host.storage.files():
            return
        for partition in self.partitions.values():
            partition.durable_end = max(partition.known, default=-1) + 1

    def started(self, host: Host) -> None:
        """Check that the disk of a broker that has just started has everything that it must have kept."""
        self.host = host
        logs = read_partitions(host.storage.files(), DATA)
        for key, partition in self.partitions.items():
            topic_id, _ = key
            if topic_id in self.doomed:
                continue
            contents = logs.get(key, Contents("", 0, 0, {}))  # a missing log counts as empty
            self._check_kept(self.where(*key), partition, contents)
            self.check_places(self.where(*key), {offset: record.value or b"" for offset, record in contents.records.items()})
        self.machine_died = False

    def _check_kept(self, where: str, partition: Partition, contents: Contents) -> None:
        """Check that the log has all known records, or, after a power cut, a prefix with all durable ones."""
        end = contents.end
        if end < partition.durable_end:
            raise InvariantBroken(f"{where}: it ends at {end}, everything below {partition.durable_end} was durable")
        if end < partition.high_watermark and not self.machine_died:
            raise InvariantBroken(f"{where}: it ends at {end}, the high watermark was {partition.high_watermark}")
        lost_offsets = {offset for offset in partition.known if offset >= end}
        if lost_offsets and not self.machine_died:
            raise InvariantBroken(
                f"{where}: it ends at {end}, but {partition.known[min(lost_offsets)]!r} stood at {min(lost_offsets)}"
            )
        # The power cut was allowed to lose these records, so forget that they were acknowledged or read.
        partition.reused |= set(range(end, max(lost_offsets, default=-1) + 1))
        for offset in sorted(lost_offsets):
            partition.lost.add(partition.known.pop(offset))
            partition.acknowledged.discard(offset)
        for offsets_by_partition in self.processed.values():
            for key in offsets_by_partition:
                if self.partitions.get(key) is partition:
                    offsets_by_partition[key] -= lost_offsets
        for offset, value in partition.known.items():
            if offset < contents.start:  # deleted by retention or on request
                continue
            record = contents.records.get(offset)
            if record is None or record.value != value:
                raise InvariantBroken(f"{where}: {value!r} stood at {offset}, the disk has {record and record.value!r}")
        partition.high_watermark = min(partition.high_watermark, end)

    def check_places(self, where: str, records: Mapping[int, bytes]) -> None:
        """Check that no record of an idempotent producer occurs twice, and that every producer's records are in order."""
        first_offsets: dict[bytes, int] = {}
        last_numbers: dict[str, int] = {}
        for offset, value in sorted(records.items()):
            # The simulated producers write values of the form `producer/number|filler`.
            producer, _, number = value[:32].decode(errors="replace").partition("|")[0].rpartition("/")
            if not producer:  # another kind of value
                continue
            if value in first_offsets:
                if producer in self.idempotent:
                    raise InvariantBroken(f"{where}: {value[:32]!r} stands at {first_offsets[value]} and again at {offset}")
                continue  # the retry of a producer that is not idempotent may write a duplicate
            first_offsets[value] = offset
            if int(number) < last_numbers.get(producer, -1):
                raise InvariantBroken(
                    f"{where}: {value[:32]!r} stands behind number {last_numbers[producer]} of the same producer"
                )
            last_numbers[producer] = int(number)

    def missed(self, group: str, topics: Iterable[UUID]) -> list[str]:
        """Acknowledged records that a group has not received."""
        descriptions = []
        for (topic_id, index), partition in self.partitions.items():
            if topic_id in topics:
                read_offsets = self.processed.get(group, {}).get((topic_id, index), set())
                missed = partition.acknowledged - partition.reused - read_offsets
                descriptions += [f"{self.where(topic_id, index)}@{offset}" for offset in sorted(missed)]
        return descriptions
