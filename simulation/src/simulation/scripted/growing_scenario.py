"""Helpers for fault scripts that reassign ("move") replicas and change the quorum's voters in a simulated cluster.

The quorum is dynamic (KIP-853), without auto-join. `operator` is an admin client,
`audit.view` is the committed metadata, and `audit.scan()` updates that view from the disks.
"""

from collections.abc import Callable, Sequence
from functools import cached_property

from tinykraft_wire.protocol.errors import ErrorCode

from simulation.disk_view import PartitionKey
from simulation.growing.cluster import GrowingCluster
from simulation.growing.operator import Operator
from simulation.metadata_view import PartitionView
from simulation.producer import Pace
from simulation.script import RETRY_MS, Script  # a Script is a generator; `yield` waits like `await`
from simulation.scripted.cluster_scenario import ScriptedCluster
from simulation.scripted.scenario import TOPIC
from simulation.scripted.transaction_scenario import ScriptedTransactions
from simulation.simple_client import SimpleClient
from simulation.world import Host

SERVED_WITHIN_MS = 12_000  # the time allowed for recovery after the faults
RECORD_BYTES = 4000


class ScriptedGrowth(ScriptedCluster):
    """A scripted run with an operator. To keep it short, one producer writes to `partition`, and no group reads."""

    under_test: GrowingCluster
    pace = Pace(records_max=4, pause_ms_max=200, long_every=10**9)
    unanswered = 0  # how many of the operator's requests are still being retried

    def _set_up(self) -> Script:
        self.under_test.served_within_ms = SERVED_WITHIN_MS
        self.groups, self.observer.groups = {}, []
        while not all(host.ready for host in self.hosts):
            yield self.admin.sleep(*RETRY_MS)
        self.topics[TOPIC] = (yield from self.admin.create_topic(TOPIC, 1)), 1
        self._add_producer("source", TOPIC, *self.topics[TOPIC], idempotent=True)
        self.admin_is_done = True

    def _is_at_work(self) -> bool:  # whether the script may start
        return self.acknowledged > 0

    @cached_property
    def operator(self) -> Operator:
        return Operator(self.simulation, "operator", self.under_test.brokers)

    def repeated(self, request: Callable[[], Script], *done_before: ErrorCode) -> Script:
        """Retry an operator's request until it succeeds, or an error in `done_before` shows that an earlier try succeeded."""
        self.unanswered += 1
        while (yield from request()) not in (ErrorCode.NONE, *done_before):
            yield self.operator.sleep(*RETRY_MS)
        self.unanswered -= 1

    def retry_until_done(self, request: Callable[[], Script], *done_before: ErrorCode) -> None:
        """Run the simulation until `repeated` has succeeded with this request."""
        self.complete("succeeded", self.operator, self.repeated(request, *done_before))
        self.audit.scan()

    def wait_for_writes(self) -> None:
        self.wait_for_more("acknowledged records", lambda: self.acknowledged, self.pace.records_max + 1)

    def restart(self, host: Host) -> None:
        self.kill(host)
        host.start()
        self.wait_until(f"{host.name} is ready", lambda: host.ready)

    def state(self, key: PartitionKey) -> PartitionView:
        return self.audit.view.partitions[key]

    def outsider(self, key: PartitionKey) -> Host:
        """A broker that has no replica of the partition."""
        return next(host for host in self.hosts if host.config.is_broker and self.id_of(host) not in self.state(key).replicas)

    def move_request(self, key: PartitionKey, target: Sequence[Host] | None) -> Script:
        return self.operator.move(
            self.state(key).topic, key[1], None if target is None else [self.id_of(host) for host in target]
        )

    def move(self, key: PartitionKey, target: Sequence[Host] | None) -> None:
        """Begin a reassignment, or cancel one with None."""
        self.retry_until_done(lambda: self.move_request(key, target), ErrorCode.NO_REASSIGNMENT_IN_PROGRESS)

    def wait_until_moved(self, key: PartitionKey) -> None:
        state = self.state(key)
        self.wait_until("the move has ended", lambda: not state.is_moving and len(state.isr) == len(state.replicas))

    def fill_topic(self, name: str, records: int) -> list[PartitionKey]:
        """Create a topic with two partitions, and write `records` records of RECORD_BYTES to each."""
        client = SimpleClient(self.simulation, f"{name}-writer", self.under_test.brokers)

        def fill() -> Script:
            topic_id = yield from client.create_topic(name, 2)
            keys = {client.partition_of(name, key): key for key in "abcdefgh"}  # one record key for each partition
            for key in [*keys.values()] * records:
                yield from client.produce(name, key, "x" * RECORD_BYTES)
            return topic_id

        topic_id = self.complete("filled its topic", client, fill())
        return [(topic_id, 0), (topic_id, 1)]

    def copied(self, host: Host, key: PartitionKey) -> int:
        """The end of a replica's log; 0 if the host has none."""
        log = self.audit.disks[self.id_of(host)].logs.get(key)
        return log.end if log is not None else 0

    def read_from(self, host: Host, key: PartitionKey, *, near: Host) -> None:
        """Fetch the whole partition from one replica, as a consumer in the rack of `near`."""
        reader = self.under_test.reader
        self.complete("fetched", reader, reader.fetch(key, self.id_of(host), near.settings["broker.rack"], 0))

    def other_voters(self) -> list[Host]:
        """The committed voters without the active controller."""
        return [self.audit.hosts[node_id] for node_id in self.under_test.voters.committed if node_id != self.audit.controller]

    def removal_request(self, host: Host) -> Callable[[], Script]:
        """Return a function that requests the removal of a voter, with the directory id that the quorum has for it now."""
        directory = self.under_test.voters.committed[self.id_of(host)]
        return lambda: self.operator.remove_voter(self.id_of(host), directory)

    def remove_voter(self, host: Host) -> None:
        self.retry_until_done(self.removal_request(host), ErrorCode.VOTER_NOT_FOUND)

    def add_voter(self, host: Host) -> None:
        self.retry_until_done(lambda: self.operator.add_voter(host), ErrorCode.DUPLICATE_VOTER)

    def append_change(self, request: Callable[[], Script], *, until_committed: bool = False) -> None:
        """Send a change of the voters, and run until the leader has appended it, or committed it."""
        voters = self.under_test.voters
        appended, committed = voters.appended, voters.committed
        before = len(appended)

        def repeat() -> Script:
            while len(appended) == before:
                yield from request()
                yield self.operator.sleep(*RETRY_MS)

        self.operator.spawn(repeat())
        self.wait_until("the leader has appended new voters", lambda: len(appended) > before)
        if until_committed:
            self.wait_until("they are committed", lambda: voters.committed != committed)


class ScriptedGrowthWithTransactions(ScriptedTransactions, ScriptedGrowth):
    """The helpers of both base classes, with the exactly-once workload as the only client."""
