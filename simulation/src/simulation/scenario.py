"""One complete simulation run: starts brokers and clients, injects faults from a seed, lets all recover, and runs the checks.

The *kind* of a run selects its cluster, clients and faults. `run(seed, kind)` returns an `Outcome`, or raises InvariantBroken
with the command that replays the run. `under_test` is the cluster or single broker, `plan` injects the faults, and the `oracle`
checks the clients' responses. The `observer` is a client that keeps requesting topics and group offsets for the oracle.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from uuid import UUID

from tinykraft.storage.simulated import STILL_OPEN

from simulation import alone, cluster, compacted, faults
from simulation.admin import Admin, Observer
from simulation.compacted import CompactedTopic
from simulation.consumer import Consumer
from simulation.groups import kinds as group_kinds
from simulation.groups.consumer_team import ConsumerTeam  # a "team" runs and checks the members of one group
from simulation.groups.member_faults import MemberFaults
from simulation.groups.share_team import ShareTeam  # for a share group, which reads a topic as a queue (KIP-932)
from simulation.growing import kinds as growing_kinds
from simulation.growing.readers import ReplicaReader
from simulation.oracle import InvariantBroken
from simulation.producer import Pace, Producer
from simulation.replicas import COMPACTED
from simulation.script import Script  # a Script is a generator; `yield` waits like `await`
from simulation.trace import replay_command
from simulation.transactions import kinds as transaction_kinds
from simulation.transactions.application import Application  # the exactly-once workload
from simulation.transactions.worker_faults import WorkerFaults
from simulation.under_test import cluster_of
from simulation.world import Simulation

CHECK_EVERY_MS = 200
# The longest network delay: within a building, between two towns, between countries.
DELAYS_MS = (2, 20, 60)
# The names of the faults that each kind of run draws from.
KINDS = alone.KINDS | cluster.KINDS | transaction_kinds.KINDS | group_kinds.KINDS | growing_kinds.KINDS
# Kinds whose own workload (a transactional application, or a group's `Team`) replaces the usual producers and consumers.
SPECIAL = transaction_kinds.KINDS.keys() | group_kinds.KINDS.keys()
PIPELINED = frozenset({"pipelined", "cluster-pipelined"})  # kinds whose producers have several batches in flight
GROUPS = {"mail": ("article-topic", "comment-topic"), "search": ("article-topic",)}  # consumer group: its topics


@dataclass
class Outcome:
    """The statistics of a run that passed.

    `acknowledged` counts records acknowledged by all in-sync replicas, and `written` also those acknowledged by the leader alone.
    `struck` counts the injected faults, and `occurrences` notable events and error codes, by name. `checks` counts the observer's
    rounds. `beyond_budget` means that more unsynced data was lost at once than replication can survive.
    """

    digest: str  # the hash of the run's event log, which has `lines` lines
    lines: int = 0
    simulated_ms: int = 0
    incarnations: int = 0  # the number of broker starts
    acknowledged: int = 0
    written: int = 0
    lost: int = 0  # records that a power cut was allowed to lose
    struck: dict[str, int] = field(default_factory=dict)
    commits: int = 0
    checks: int = 0
    topics: int = 0
    occurrences: dict[str, int] = field(default_factory=dict)
    beyond_budget: bool = False


class Scenario:
    """One simulation run: clients under faults from a seed, then a time without faults, then the final checks."""

    random_faults = True
    delays_ms: tuple[int, ...] = DELAYS_MS  # the seed chooses one as the longest network delay
    segments_ms: tuple[int, ...] = (1500, 5000, 10**9)  # the seed chooses one as each topic's segment.ms
    pace: Pace | None = None  # the producers' write load; with None, each draws its own

    def __init__(self, seed: int | str, kind: str = "process") -> None:
        self.seed = seed
        self.kind = kind
        self.simulation = Simulation(f"{kind} {seed}")
        self.under_test = cluster_of(self.simulation, kind, random_faults=self.random_faults)
        # A "growing" kind (reassignments and changing voters) borrows the clients of another kind; all others have their own.
        self._workload_kind = workload_kind = growing_kinds.WORKLOADS.get(kind, kind)
        self.hosts = self.under_test.hosts
        self.oracle = self.under_test.oracle
        self._rng = self.simulation.rng("scenario")
        self.simulation.wires.delay_ms_max = self._rng.choice(self.delays_ms)
        if kind in SPECIAL or kind in growing_kinds.KINDS:  # these need many round trips within their timeouts
            self.simulation.wires.delay_ms_max = min(self.simulation.wires.delay_ms_max, transaction_kinds.DELAY_MS_MAX)
        self.producers: list[Producer] = []
        self.consumers: list[Consumer] = []
        self.compacted: CompactedTopic | None = None  # the writer and checking reader of a compacted topic
        self.topics: dict[str, tuple[UUID, int]] = {}  # by name: the topic id and the partition count
        self.groups = {} if workload_kind in SPECIAL else dict(GROUPS)
        self.admin = Admin(self.simulation, self.oracle, "admin", self.under_test.brokers)
        self.observer = Observer(self.simulation, self.oracle, "observer", self.under_test.brokers, list(self.groups))
        self.admin_is_done = False
        # In a run with a group, `MemberFaults` starts the faults later, when the team is set up.
        self.plan = self.under_test.plan(random_faults=self.random_faults and workload_kind not in group_kinds.KINDS)
        self.under_test.start()
        brokers = [host for host in self.hosts if host.config.is_broker]
        self.application = Application(self.admin, brokers) if workload_kind in transaction_kinds.KINDS else None
        self.team: ConsumerTeam | ShareTeam | None = None
        if workload_kind in group_kinds.KINDS:
            team_class = ShareTeam if workload_kind.startswith(group_kinds.SHARE_GROUPS) else ConsumerTeam
            self.team = team_class(self.admin, brokers)
            self.admin.spawn(self._set_up_team(self.team))
        else:
            self.admin.spawn(self._set_up() if self.application is None else self._set_up_application(self.application))
        self._own_workload = self.application or self.team  # None with the usual producers and consumers

    def _set_up_application(self, application: Application) -> Script:
        if self.kind in growing_kinds.KINDS:
            application.make_reader = ReplicaReader
        if self.random_faults:
            WorkerFaults(application, self.plan)  # schedules its own faults
        self.producers.append((yield from application.set_up()))
        self.admin_is_done = True

    def _set_up_team(self, team: ConsumerTeam | ShareTeam) -> Script:
        team.is_unreliable = self.random_faults
        self.producers.append((yield from team.set_up()))
        if self.random_faults:
            MemberFaults(team, self.plan, KINDS[self.kind])  # schedules its own faults
        self.admin_is_done = True

    def _set_up(self) -> Script:
        # Kafka's producer snapshots keep one batch per producer, so a broker detects duplicates of pipelined batches only within
        # a segment. Pipelined runs therefore keep the long default of segment.ms.
        brief_settings = {} if self.kind in PIPELINED else {"segment.ms": "1500"}
        for name, count in self.under_test.topics:
            settings = {} if self.kind in PIPELINED else {"segment.ms": str(self._rng.choice(self.segments_ms))}
            self.topics[name] = ((yield from self.admin.create_topic(name, count, settings)), count)
        if self._workload_kind in compacted.KINDS:
            topic_id = yield from self.admin.create_topic(COMPACTED, 1, compacted.TOPIC_SETTINGS)
            self.compacted = CompactedTopic(
                self.simulation, self.oracle, self.under_test.brokers, topic_id, deletes=self.random_faults
            )
        for number, (name, (topic_id, count)) in enumerate(self.topics.items()):
            self._add_producer(f"p{number}-idem", name, topic_id, count, idempotent=True)
            self._add_producer(f"p{number}-plain", name, topic_id, count, idempotent=False)
        for group in self.groups:
            for _ in range(2):
                self._add_consumer(group)
        if self.random_faults:
            self._churn_members()
        # Until the faults are over, create and delete short-lived ("brief") topics, each with a producer.
        yield from self.admin.churn(self._use_brief_topic, lambda: self.plan.over, brief_settings)
        self.admin_is_done = True

    def _add_producer(self, name: str, topic: str, topic_id: UUID, partitions: int, *, idempotent: bool) -> None:
        self.producers.append(
            Producer(
                self.simulation,
                self.oracle,
                name,
                self.under_test.brokers,
                topic=topic,
                topic_id=topic_id,
                partitions=partitions,
                idempotent=idempotent,
                depth=5 if self.kind in PIPELINED else 1,
                pace=self.pace,
            )
        )

    def _use_brief_topic(self, name: str, topic_id: UUID, partitions: int) -> None:
        self._add_producer(f"{name}.{len(self.producers)}", name, topic_id, partitions, idempotent=len(self.producers) % 2 == 0)

    def _add_consumer(self, group: str) -> None:
        name = f"{group}-{sum(consumer.group == group for consumer in self.consumers)}"
        topics = {topic: self.topics[topic] for topic in self.groups[group]}
        self.consumers.append(Consumer(self.simulation, self.oracle, name, self.under_test.brokers, group=group, topics=topics))

    def _churn_members(self) -> None:
        """Replace a group member now and then."""

        def replace_member() -> None:
            if self.plan.over:
                return
            member = self._rng.choice([consumer for consumer in self.consumers if not consumer.leaving])
            member.leaving = True
            self._add_consumer(member.group)
            self.simulation.later(self._rng.randint(2000, 8000), replace_member)

        self.simulation.later(self._rng.randint(2000, 8000), replace_member)

    @property
    def replay_command(self) -> str:
        return replay_command(self.kind, self.seed)

    @property
    def acknowledged(self) -> int:
        """How many records were acknowledged with acks=all."""
        return sum(len(partition.acknowledged) for partition in self.oracle.partitions.values())

    def run(self) -> Outcome:
        """Run everything. Raises InvariantBroken if a check fails."""
        try:
            self._run()
            if careless := [host.name for host in self.hosts if host.storage.event_counts[STILL_OPEN]]:
                raise InvariantBroken(f"{careless[0]} tried to remove, rename or replace a file, but {STILL_OPEN}")
        except InvariantBroken as error:
            raise InvariantBroken(f"{error}\n{self.simulation.trace.tail}\n\nreplay it: {self.replay_command}") from error
        for host in self.hosts:
            host.storage.has_windows_rules = False  # The caller may now damage the files of nodes that still run.
        partitions = self.oracle.partitions.values()
        occurrences = self.under_test.occurrences()
        if self.compacted is not None:
            occurrences["compacted topic read"] = self.compacted.readings
        if self.application is not None:
            occurrences |= +self.application.history.event_counts  # unary plus drops the zero counts
        if self.team is not None:
            occurrences |= +self.team.event_counts
        occurrences["duplicate answered as one"] = sum(producer.duplicates for producer in self.producers)
        if implied := sum(producer.implied for producer in self.producers):
            occurrences["batch acknowledged by a later one"] = implied
        for producer in self.producers:
            for code, count in producer.refused.items():
                occurrences[code.name] = occurrences.get(code.name, 0) + count
        return Outcome(
            digest=self.simulation.trace.digest,
            lines=self.simulation.trace.count,
            simulated_ms=self.simulation.clock.now_ms,
            incarnations=sum(host.incarnations for host in self.hosts),
            acknowledged=self.acknowledged,
            written=sum(producer.written for producer in self.producers),
            lost=sum(len(partition.lost) for partition in partitions),
            struck=self.plan.struck,
            commits=sum(commits.count for commits in self.oracle.commits.values()),
            checks=self.observer.checks,
            topics=len(self.oracle.topics),
            occurrences=occurrences,
            beyond_budget=self.under_test.beyond_budget,
        )

    def _run(self) -> None:
        simulation, under_test = self.simulation, self.under_test
        _, longest_pause_ms = faults.PAUSE_MS  # between two faults
        simulation.run_until(under_test.faults_until_ms + longest_pause_ms, lambda: self.plan.over)
        # Faults may have kept the ISRs too small for most of the time, so the producers continue until they have written enough.
        deadline_ms = simulation.clock.now_ms + 2 * under_test.served_within_ms
        simulation.run_until(deadline_ms, self._has_enough)
        self._finish()

    def _has_enough(self) -> bool:  # whether the run has done enough work for its checks to mean something
        if self.application is not None:
            return self.application.history.event_counts["transaction committed"] >= transaction_kinds.COMMITS_MIN
        if self.team is not None:
            return self.admin_is_done and self.team.has_enough
        return self.acknowledged >= self.under_test.acknowledged_min

    def _finish(self) -> None:
        """Stop the producers, wait until everything is served, and check the end."""
        simulation = self.simulation
        if self.team is None:  # a team stops its producer itself
            for producer in self.producers:
                producer.stopping = True
        if self.compacted is not None:
            self.compacted.stopping = True
        if self._own_workload is not None:
            self._own_workload.finish()
        # Fsyncs that were queued on a slow disk stay slow, so the time allowed for recovery starts after the last of them.
        disks_idle_ms = simulation.clock.now_ms + max(host.storage.queued_fsyncs_ms for host in self.hosts)
        deadline_ms = disks_idle_ms + self.under_test.served_within_ms
        while (missing := self.waits_for()) is not None:
            if simulation.clock.now_ms >= deadline_ms:
                raise InvariantBroken(f"{self.under_test.served_within_ms} ms after the last fault, {missing}")
            simulation.run_until(simulation.clock.now_ms + CHECK_EVERY_MS)
        # Wait for a last round of the observer. A group's `Team` has done its own final check.
        if self.team is None:
            if self.oracle.responses_lag:  # so far, the oracle has tolerated outdated metadata
                self._wait_for_current_responses()
            self._wait_for_checks(2)  # the first of these rounds may have begun earlier
        self.under_test.check_end()
        if self._own_workload is not None:
            self._own_workload.check_end()

    def _wait_for_current_responses(self) -> None:
        """Wait until all brokers have the final metadata, and then let the observer check their responses strictly."""

        def offsets() -> list[int]:
            return [host.broker.metadata.image.offset if host.broker is not None else -1 for host in self.hosts]

        newest, limit_ms = max(offsets()), self.under_test.served_within_ms
        if not self.simulation.run_until(self.simulation.clock.now_ms + limit_ms, lambda: min(offsets()) >= newest):
            raise InvariantBroken(f"in peace, the brokers' metadata stays at the offsets {offsets()} for {limit_ms} ms")
        self._wait_for_checks(1)  # an older response may still be in flight
        self.oracle.responses_lag = False

    def _wait_for_checks(self, count: int) -> None:
        target_count = self.observer.checks + count
        deadline_ms = self.simulation.clock.now_ms + self.under_test.served_within_ms
        self.simulation.run_until(deadline_ms, lambda: self.observer.checks >= target_count)

    def waits_for(self) -> str | None:
        """Describe the first thing that has not finished or recovered yet, or return None."""
        # The replicas cannot converge while a group's workload still writes.
        if self.team is not None and not self.team.is_done:
            return self.team.doing
        if (missing := self.under_test.waits_for()) is not None:
            return missing
        if not self.admin_is_done:
            return f"the admin waits for {self.admin.doing}"
        for producer in self.producers:
            if producer.unanswered and producer.topic_id not in self.oracle.doomed:
                return f"{producer.name} has {producer.unanswered} batches without an answer"
        if self._own_workload is not None:
            return None if self._own_workload.is_done else self._own_workload.doing
        return self._unread()

    def _unread(self) -> str | None:
        if self.compacted is not None and not self.compacted.is_done:
            return f"nobody has read all of the topic {COMPACTED}"
        for group, topics in self.groups.items():
            missed = self.oracle.missed(group, [self.topics[topic][0] for topic in topics])
            if missed:
                doing = {consumer.name: consumer.doing for consumer in self.consumers if consumer.group == group}
                return f"group {group} has not got {missed[0]} and {len(missed) - 1} more; its members wait for {doing}"
        return None


def run(seed: int | str, kind: str = "process", prepare: Callable[[Scenario], None] = lambda scenario: None) -> Outcome:
    """Run one seed of a kind. `prepare` may change the scenario before it starts."""
    scenario = Scenario(seed, kind)
    prepare(scenario)
    return scenario.run()
