"""The simulation's workload for a share group: members, plain and transactional producers, and an admin who deletes records.

With `read_committed` no member may get a record of an open or aborted transaction. After the faults, the group must move past
every record, each for a valid reason (see `deliveries`), and its lag must reach 0. A `Team` runs a plain producer and
three members, each in a slot (`place`). `JOBS` is the group's topic. `history` records how each transaction ended.
"""

import math
from collections.abc import Callable, Mapping, Sequence

from tinykraft.metadata.image import GROUP_RESOURCE
from tinykraft_wire.client.retriable import RETRIABLE, error_of
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_share_group_offsets import (
    DescribeShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequestGroup,
)
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.record.records import Record

from simulation.admin import SET, Admin
from simulation.disk_view import Contents, PartitionKey, read_partitions
from simulation.groups.deliveries import Deliveries
from simulation.groups.share_consumer import ShareConsumer
from simulation.groups.share_session import GROUP, JOBS, ShareContext
from simulation.groups.team import STARTUP_POLL_MS, Team
from simulation.oracle import InvariantBroken
from simulation.producer import Pace
from simulation.script import RETRY_MS, Script  # a Script is a generator; `yield` waits like `await`
from simulation.transactions.history import NAME, History
from simulation.transactions.late import LateRequests
from simulation.transactions.logs import check_disk
from simulation.transactions.producer import VERSION_2, Refused, TransactionalProducer
from simulation.world import DATA, Host

# Probabilities that the group is `read_committed`, and that a transaction is aborted.
READ_COMMITTED, ABORTS = 1 / 2, 0.4
OPEN_MS, BETWEEN_MS = (0, 500), (200, 2000)  # how long a transaction stays open, and the pause before the next
CHECK_EVERY_MS = 1000
CONFIRMED_MIN = 15  # a run continues after the faults until this number of ACCEPT acknowledgements is confirmed


class ShareTeam(Team[ShareConsumer]):
    """Runs and checks one share group. Transactions are written if it is `read_committed`, and in some other runs."""

    group, topic, partitions, partitions_max = GROUP, JOBS, 1, 2  # fewer partitions than members, so that some are shared
    pace = Pace(records_max=5, pause_ms_max=1000, long_every=10**9, filler_max=0)  # the producer's load: few, small records

    def __init__(self, admin: Admin, hosts: Sequence[Host]) -> None:
        super().__init__(admin, hosts)
        self.is_read_committed = self.rng.random() < READ_COMMITTED
        self.writes_transactions = self.is_read_committed or self.rng.randrange(4) == 0
        self.versions: Sequence[int] = (1, 2, 2)  # each member draws its version of the share APIs from these
        self.history = History()
        self.deliveries = Deliveries(JOBS, self.event_counts, lambda index: self.oracle.deletable.get((JOBS, index), 0))
        # By partition: the start offsets that the group has shown, each with its time; and its latest lag.
        self._starts: dict[int, list[tuple[int, int]]] = {}
        self._lags: dict[int, int] = {}
        self._is_writing = False

    def _prepare(self) -> Script:
        level = "read_committed" if self.is_read_committed else "read_uncommitted"
        settings = {"share.auto.offset.reset": "earliest", "share.isolation.level": level}
        configs = [AlterableConfig(name=name, config_operation=SET, value=value) for name, value in settings.items()]
        resource = AlterConfigsResource(resource_type=GROUP_RESOURCE, resource_name=GROUP, configs=configs)
        request = IncrementalAlterConfigsRequest(resources=[resource])
        _, code = yield from self.admin.retried("the group's settings", lambda: request, lambda r: r.responses[0].error_code)
        if code is not ErrorCode.NONE:
            raise InvariantBroken(f"the settings of group {GROUP} ended in {code.name}")
        # Wait until all brokers have the same metadata: a leader without the settings would start the group at its log's end.
        while len({host.broker.metadata.image.offset for host in self.hosts if host.broker is not None}) > 1:
            yield self.sleep(STARTUP_POLL_MS)
        self._context = ShareContext(
            self,
            self.topic_id,
            self.deliveries,
            self.event_counts,
            self._epoch_at,
            self._check_record,
            lambda: self.on_delicate(),  # noqa: PLW0108
            [host.name for host in self.hosts],
        )
        self.spawn(self._watch())
        if self.writes_transactions:
            self._is_writing = True
            self.spawn(self._write_transactions())

    def _make(self, name: str, place: int) -> ShareConsumer:
        return ShareConsumer(self._context, name, self.rng.choice(self.versions))

    def _epoch_at(self, host: str, index: int) -> int | None:  # a partition's leader epoch as that broker knows it
        broker = self.simulation.hosts[host].broker
        topic = broker.metadata.image.topics.get(JOBS) if broker is not None else None
        return topic.partitions[index].leader_epoch if topic is not None and index in topic.partitions else None

    def _check_record(self, member: str, index: int, record: Record) -> None:
        """Check a delivered record. With `read_committed`, its delivery is evidence that its transaction was committed."""
        value = record.value or b""
        self.oracle.claim((self.topic_id, index), record.offset, value)  # checks that this offset never had another value
        if self.is_read_committed and NAME.match(value):  # NAME matches the values that a transaction wrote
            self.history.ended(self.history.named_in(value), committed=True, witness=f"{member}, which gets it")

    def _write_transactions(self) -> Script:
        late_requests = LateRequests(self.simulation, self.history, self.brokers)
        producer = None
        while self.writes_transactions:
            try:
                if producer is None:
                    producer = TransactionalProducer(
                        self,
                        self.history,
                        late_requests,
                        transactional_id="writer",
                        protocol=VERSION_2,
                        topic_ids={JOBS: self.topic_id},
                    )
                    yield from producer.init()
                transaction = self.history.begin({})
                place = (JOBS, self.rng.randrange(self.partitions))  # here a topic and partition, not a member's slot
                yield from producer.send([[transaction.add(place, b"", str(number)) for number in range(self.rng.randint(1, 3))]])
                yield self.sleep(*OPEN_MS)
                yield from producer.end(transaction, commit=self.rng.random() >= ABORTS)
            except Refused:  # the broker rejected the producer, so the next round starts a new one
                producer = None
            yield self.sleep(*BETWEEN_MS)
        self._is_writing = False

    def strikes(self) -> Mapping[str, Callable[[int], object]]:  # this group's own faults by name; each takes a member's slot
        return {"records-are-deleted": lambda place: self.queue_admin_job(self.delete_records(place % self.partitions))}

    def delete_records(self, index: int) -> Script:
        """Delete records up to a random one of the latest, which members may be holding."""
        end = self.end_of(index)
        yield from self.admin.delete_records(self.topic_id, index, max(end - self.rng.randint(0, 8), 0))
        self.event_counts["records deleted"] += 1

    def end_of(self, index: int) -> int:  # the offset after the last record that any client has seen
        return max(self.oracle.partition(self.topic_id, index).known, default=-1) + 1

    def _watch(self) -> Script:
        while not self.is_done:
            yield self.sleep(CHECK_EVERY_MS)
            yield from self._check()

    def _check(self) -> Script:  # records the group's start offset and lag in each partition
        host = yield from self.coordinator_of(GROUP)
        request = DescribeShareGroupOffsetsRequest(groups=[DescribeShareGroupOffsetsRequestGroup(group_id=GROUP, topics=None)])
        response = (yield self.send_request(request, host=host)) if host is not None else None
        if response is None or isinstance(response, Exception):
            return
        partitions = [partition for topic in response.groups[0].topics for partition in topic.partitions]
        for partition in partitions:
            if not partition.error_code:
                self._starts.setdefault(partition.partition_index, []).append(
                    (partition.start_offset, self.simulation.clock.now_ms)
                )
                self._lags[partition.partition_index] = partition.lag
        for code in (error_of(part.error_code) for part in (response.groups[0], *partitions) if part.error_code):
            self.event_counts[f"offsets: {code.name}"] += 1
            if code not in RETRIABLE | {ErrorCode.GROUP_ID_NOT_FOUND}:
                raise InvariantBroken(f"describing the offsets of group {GROUP} ended in {code.name}")

    def passed_ms(self, index: int, offset: int) -> float:
        """Return since when the group is known to be past an offset, or infinity."""
        return next((at_ms for start, at_ms in self._starts.get(index, ()) if start > offset), math.inf)

    @property
    def has_enough(self) -> bool:
        return self.event_counts["ACCEPT confirmed"] >= CONFIRMED_MIN

    def _settle(self) -> Script:
        """Wait until the group has passed all records and has no lag."""
        self.writes_transactions = False
        for member in self.everybody:
            member.withholds_acks, member.verdict = False, None  # stop withholding acknowledgements, and forcing their type
        yield from self.wait_for(lambda: "a transaction has not ended" if self._is_writing else None)
        ends = {index: self.end_of(index) for index in range(self.partitions)}
        yield from self._poll_until(
            lambda: [
                f"the group has not passed {JOBS}-{i}@{end - 1}"
                for i, end in ends.items()
                if self.passed_ms(i, end - 1) == math.inf
            ]
        )
        self.producer.stopping = True  # only now: a broker stores a lock's expiry only with the ack of a further record
        yield from self.wait_for(lambda: "the source has batches without an answer" if self.producer.unanswered else None)
        self._lags = {}
        yield from self._poll_until(
            lambda: [f"the lag of {JOBS}-{i} is {self._lags.get(i)}" for i in ends if self._lags.get(i) != 0]
        )

    def _poll_until(self, list_problems: Callable[[], list[str]]) -> Script:
        while problems := list_problems():
            self.doing = problems[0]
            yield self.sleep(*RETRY_MS)
            yield from self._check()

    def check_end(self) -> None:
        """Check that the group skipped no record. Call it when all replicas are in sync. Raises InvariantBroken."""
        partitions: dict[PartitionKey, Contents] = {}
        for host in self.hosts:
            check_disk(host, self.history, (JOBS,))  # compares the transactions in its log with `history`
            partitions = read_partitions(host.storage.files(), DATA) | partitions
        start_ms = self.wall_ms - self.simulation.clock.now_ms  # the wall time at which the simulation began
        for (topic_id, index), contents in partitions.items():
            for offset, record in contents.records.items() if topic_id == self.topic_id else ():
                value = record.value or b""
                if self.is_read_committed and NAME.match(value) and not self.history.named_in(value).committed:
                    self.event_counts["aborted record left out"] += 1
                else:
                    self.deliveries.check_cause(index, offset, record.timestamp - start_ms, self.passed_ms(index, offset))
