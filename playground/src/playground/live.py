"""The simulated cluster that runs while the browser playground is open: three brokers, a producer and two consumer groups.

`Live.do` applies the user's actions, such as killing a broker, and simulated time passes only in `Live.advance`. The simulation's
`oracle` records what clients were told, and checks the brokers' guarantees against that all the time. A `Script` is a generator
that yields what it waits for on the simulated clock. `under_test` has the brokers, and `cluster` only reads their state.
The checks are in `simulation.audit` and `simulation.cluster_oracle`.
"""

import logging
import time
from collections import deque
from collections.abc import Callable
from typing import Any
from uuid import UUID

from simulation.admin import Admin
from simulation.cluster import Cluster as ClusterUnderTest
from simulation.consumer import Consumer
from simulation.oracle import InvariantBroken
from simulation.producer import Pace, Producer
from simulation.script import Script
from simulation.world import Host, Simulation
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest

from playground.journey import Journey, Topic
from playground.values import Cluster, Values, Watch
from simulation import cluster

SEED = "tab"
TOPIC, PARTITIONS = "article-topic", 3
GROUPS = ("popular", "read-view")
PACE = Pace(records_max=3, pause_ms_max=2000, long_every=10, filler_max=40, filler_long=40)  # Sizes and pauses of the writes.
# The topic keeps only the last five minutes, so that memory does not grow while a page is open for hours.
RETENTION = {"segment.ms": "60000", "retention.ms": "300000"}
BROKERS = {  # The settings of every broker.
    "log.retention.check.interval.ms": "10000",
    "offsets.topic.segment.bytes": "1048576",
    # Each request costs CPU time in the browser, so idle brokers poll less often.
    "replica.fetch.wait.max.ms": "2000",
    "metadata.max.idle.interval.ms": "5000",
    "metadata.log.segment.ms": "60000",
    "metadata.log.max.snapshot.interval.ms": "60000",
    "metadata.max.retention.ms": "300000",
    "offsets.load.buffer.size": "500000",
}
FORGET_EVERY_MS = 10_000  # How often the oracle drops the records that retention has deleted.
# The interval and the number of polls with which `restore` waits for all replicas to be in sync.
BALANCE_MS, BALANCE_TRIES = 100, 300
PREFERRED = 0  # Kafka's election type that makes a partition's first replica its leader.
# The names of the methods that the user may call through `do`.
ACTIONS = frozenset({"kill", "start", "pause", "resume", "part", "mend", "fill", "free", "restore", "send"})
ROOM_LEFT_BYTES = 100  # What `fill` leaves free on a disk.
LINES_MAX = 200


class Lines(logging.Handler):
    """Keeps the brokers' latest log messages, each with the simulated time."""

    def __init__(self, now_ms: Callable[[], int]) -> None:
        super().__init__(logging.INFO)
        self._now_ms = now_ms
        self.lines: deque[tuple[int, str]] = deque(maxlen=LINES_MAX)

    def emit(self, record: logging.LogRecord) -> None:
        self.lines.append((self._now_ms(), record.getMessage()))


class Live:
    """The simulated cluster that runs while the page is open, with a producer and two consumer groups."""

    def __init__(self, seed: str = SEED) -> None:
        self.simulation = Simulation(seed)
        self.under_test = ClusterUnderTest(self.simulation, "cluster", BROKERS)
        self.cluster = Cluster(self.simulation, self.under_test.hosts, self.under_test.oracle, GROUPS)
        self.admin = Admin(self.simulation, self.under_test.oracle, "admin", self.under_test.brokers)
        self.topic_id: UUID | None = None
        self.consumers: list[Consumer] = []
        self.broken: str | None = None  # The message of a violated invariant. Once it is set, simulated time stops.
        self._watch = Watch(self.simulation, self.cluster)  # Takes a snapshot whenever the cluster changes.
        self._journey: Journey | None = None
        self._journey_count = 0
        self._log = Lines(lambda: self.simulation.clock.now_ms)
        logger = logging.getLogger("tinykraft")
        logger.handlers, logger.propagate = [self._log], False
        logger.setLevel(logging.INFO)
        self.under_test.oracle.expires = True  # Records that retention deletes do not count as lost.
        self.under_test.start()
        for host in self.under_test.hosts:
            host.restart_after_ms = None  # A killed broker stays down until the user starts it.
        self.admin.spawn(self._set_up())
        self.simulation.later(FORGET_EVERY_MS, self._forget_expired_records)

    def _set_up(self) -> Script:
        # Wait for all brokers, because one that is ready before the others would lead every partition.
        while not all(host.ready for host in self.under_test.hosts):
            yield self.admin.sleep(20)
        self.topic_id = yield from self.admin.create_topic(TOPIC, PARTITIONS, dict(RETENTION))
        self.writer("writer", PACE)
        for group in GROUPS:
            topics = {TOPIC: (self.topic_id, PARTITIONS)}
            member = Consumer(self.simulation, self.under_test.oracle, group, self.under_test.brokers, group=group, topics=topics)
            self.consumers.append(member)

    def writer(self, name: str, pace: Pace) -> Producer:
        """Start a producer that writes to every partition with acks=all."""
        assert self.topic_id is not None, "the topic is there when the page is"
        return Producer(
            self.simulation,
            self.under_test.oracle,
            name,
            self.under_test.brokers,
            topic=TOPIC,
            topic_id=self.topic_id,
            partitions=PARTITIONS,
            idempotent=True,
            pace=pace,
        )

    def _forget_expired_records(self) -> None:
        self.under_test.oracle.forget_expired()
        self.simulation.later(FORGET_EVERY_MS, self._forget_expired_records)

    @property
    def is_ready(self) -> bool:
        """Whether the first record has been acknowledged."""
        return any(partition.acknowledged for partition in self.under_test.oracle.partitions.values())

    def advance(self, by_ms: int, budget_ms: float) -> int:
        """Simulate up to `by_ms`, but stop after `budget_ms` of real time. Returns the simulated milliseconds."""
        began_ms = self.simulation.clock.now_ms
        real_deadline = time.perf_counter() + budget_ms / 1000
        try:
            if self.broken is None:
                self.simulation.run_until(began_ms + by_ms, lambda: time.perf_counter() > real_deadline)
        except InvariantBroken as error:
            self.broken = str(error)
        return self.simulation.clock.now_ms - began_ms

    @property
    def has_changed(self) -> bool:
        """Whether brokers, network or metadata have changed since the last `update`."""
        return bool(self._watch.changes)

    def update(self) -> Values:
        """Return the current snapshot, and the changes and log messages since the last call."""
        changes, lines = list(self._watch.changes), list(self._log.lines)
        self._watch.changes.clear()
        self._log.lines.clear()
        return {
            "now": self.cluster.snapshot(),
            "changes": changes,
            "log": lines,
            "journey": self._journey.values() if self._journey is not None else None,
            "broken": self.broken,
        }

    def do(self, what: str, *arguments: Any) -> None:
        """Apply a user's action: call the method named `what`, which must be in ACTIONS."""
        assert what in ACTIONS, f"nobody can {what}"
        getattr(self, what)(*arguments)

    def host(self, node_id: int) -> Host:
        return self.under_test.nodes[node_id]

    def kill(self, node_id: int) -> None:
        if self.host(node_id).broker is not None:
            self.host(node_id).crash()

    def start(self, node_id: int) -> None:
        self.host(node_id).start()

    def pause(self, node_id: int) -> None:
        if self.host(node_id).ready and not self.host(node_id).paused:
            self.host(node_id).pause()

    def resume(self, node_id: int) -> None:
        self.host(node_id).resume()

    def part(self, node_id: int, other: int) -> None:
        """Cut the network between two brokers, until `mend` reconnects them. Their clients still reach both."""
        for source, target in ((node_id, other), (other, node_id)):
            self.simulation.wires.part(self.host(source).name, self.host(target).name)

    def mend(self, node_id: int, other: int) -> None:
        for source, target in ((node_id, other), (other, node_id)):
            self.simulation.wires.mend(self.host(source).name, self.host(target).name)

    def fill(self, node_id: int) -> None:
        """Fill a broker's disk almost completely, until `free` lifts the limit."""
        storage = self.host(node_id).storage
        storage.capacity_bytes = storage.used_bytes + ROOM_LEFT_BYTES

    def free(self, node_id: int) -> None:
        self.host(node_id).storage.capacity_bytes = None

    def restore(self) -> None:
        """Repair all faults, start stopped brokers, and return each partition to its preferred leader."""
        self.simulation.wires.heal()
        for node_id in self.under_test.nodes:
            self.resume(node_id)
            self.free(node_id)
            self.start(node_id)
        self.admin.spawn(self._balance())

    def _balance(self) -> Script:
        """Wait until all replicas are in sync, then request the election of the preferred leaders."""
        for _ in range(BALANCE_TRIES):
            if self.is_whole():
                yield self.admin.send_request(ElectLeadersRequest(election_type=PREFERRED, topic_partitions=None))
                return
            yield self.admin.sleep(BALANCE_MS)

    def is_whole(self) -> bool:
        """Return whether every broker is ready and every replica is in sync."""
        return all(host.ready for host in self.under_test.hosts) and all(
            len(self.cluster.isr(TOPIC, index)) == len(cluster.IDS) for index in range(PARTITIONS)
        )

    def is_balanced(self) -> bool:
        """Whether each partition is led by the first of its replicas."""
        partitions = self.cluster.snapshot()["partitions"]
        return all(partition["leader"] == partition["replicas"][0] for partition in partitions)

    def send(self, key: str, text: str) -> None:
        """Write the user's record, and time its path to the replicas and consumer groups (its "journey")."""
        assert self.topic_id is not None, "the topic is there when the page is"
        self._journey_count += 1
        self._journey = Journey(
            self.under_test, self.cluster, Topic(TOPIC, self.topic_id, PARTITIONS), self._journey_count, (key, text)
        )
