"""Sets up simulation runs with three or five brokers: their settings, the faults of each kind of run, and the final checks.

Each node is broker and controller, on a host of its own. Timeouts are shorter than the defaults, so that a minute is enough.
`Audit` checks the brokers' disks, and `ClusterOracle` checks what clients were promised. "Peace" is the time after the faults.
"""

from collections import Counter
from collections.abc import Mapping

from simulation import cluster_faults as faults
from simulation import disk_faults, impostors, network_faults
from simulation.audit import Audit
from simulation.calm import FencingCheck
from simulation.cluster_faults import ClusterFaultPlan
from simulation.cluster_oracle import ClusterOracle
from simulation.disk_view import PartitionKey
from simulation.oracle import InvariantBroken
from simulation.replicas import COMPACTED
from simulation.world import PORT, Host, Simulation

IDS = (1, 2, 3)
OFFSETS_PARTITIONS = 2
FIVE_IDS = (1, 2, 3, 4, 5)


def _voters(ids: tuple[int, ...]) -> str:
    return ",".join(f"{node_id}@broker-{node_id}:{PORT + 1}" for node_id in ids)


SETTINGS = {
    "controller.quorum.voters": _voters(IDS),
    "controller.quorum.election.timeout.ms": "500",
    "controller.quorum.fetch.timeout.ms": "1000",
    "controller.quorum.request.timeout.ms": "1000",
    "metadata.log.max.record.bytes.between.snapshots": "4000",
    "metadata.max.retention.bytes": "1000",
    "broker.heartbeat.interval.ms": "1000",
    "broker.session.timeout.ms": "3000",
    "default.replication.factor": "3",
    "min.insync.replicas": "2",
    "replica.lag.time.max.ms": "1500",
    "replica.fetch.backoff.ms": "200",
    "replica.high.watermark.checkpoint.interval.ms": "2000",
    "leader.imbalance.check.interval.seconds": "10",
    "log.flush.offset.checkpoint.interval.ms": "5000",
    "offsets.topic.replication.factor": "3",
    "offsets.topic.num.partitions": str(OFFSETS_PARTITIONS),
    # Small enough that the coordinators' logs are compacted every few commits.
    "offsets.load.buffer.size": "10000",
    "group.initial.rebalance.delay.ms": "100",
    "group.min.session.timeout.ms": "3000",
    "auto.create.topics.enable": "false",
    # Roughly the number that the clients of a run need.
    "max.connections": "40",
}
# Runs with this suffix have five nodes. Topics keep three replicas; coordinators' topics get four, to survive losing two.
FIVE = "-five"
FIVE_SETTINGS = {
    "controller.quorum.voters": _voters(FIVE_IDS),
    "offsets.topic.replication.factor": "4",
    "transaction.state.log.replication.factor": "4",
    "max.connections": "50",
    # All other runs check every record, so these cover the brokers that trust a batch's header.
    "log.record.validation.enable": "false",
}
FAULTS_UNTIL_MS = 48_000
RUN_MS = 61_000  # The least duration of a run, in virtual time.
# A run must have this many records acknowledged with acks=all. Only those are guaranteed, so fewer would prove little.
ACKNOWLEDGED_MIN = 500
# The time to recover after the faults: twice the timeouts of a request (4 s), a session (3 s) and a connection attempt
# to a silent host (10 s).
SERVED_WITHIN_MS = 35_000
# Time for replicas to converge: consumers' commits keep leaders ahead of followers, and high watermarks are stored every 2 s.
PEACE_MS = 5000
CHECK_EVERY_MS = 100
_COMMON_FAULTS = (
    *faults.DEATHS,
    *faults.RESTARTS,
    *faults.NETWORK,
    *network_faults.FAULTS,
    *impostors.FAULTS,
    *disk_faults.NAMES,
    *faults.PAUSES,
    *faults.TOGETHER,  # Of several brokers at once.
    *faults.ORDERS,  # Of several brokers in a dangerous sequence.
)
# By kind of run (a named configuration): the names of the faults that it draws from. Repeating a name raises its chance.
KINDS = {
    "cluster": _COMMON_FAULTS,
    "cluster-pipelined": _COMMON_FAULTS,
    "cluster-compacted": (*_COMMON_FAULTS, *faults.POWER_CUTS, *faults.POWER_CUTS, *["scanner"] * 6),
    "cluster-disk": (*_COMMON_FAULTS, *faults.POWER_CUTS, *faults.POWER_CUTS, *faults.DISKS, *faults.DISKS),
    "cluster-beyond": (*_COMMON_FAULTS, *faults.POWER_CUTS, *faults.POWER_CUTS, *faults.POWER_CUTS, *faults.DISKS),
    "cluster-flushed": (*_COMMON_FAULTS, *faults.POWER_CUTS * 3, *faults.POWER_CUTS_TOGETHER * 4, *faults.DISKS),
    "cluster-wiped": (*_COMMON_FAULTS, *faults.POWER_CUTS, *faults.WIPES * 4, *faults.QUORUM_CUTS, *["scanner"] * 6),
    "cluster-five": (*_COMMON_FAULTS, *faults.POWER_CUTS, *faults.WIPES * 3, *faults.QUORUM_CUTS * 3),
}
# Runs with unlimited power cuts and without fsync, which may lose more than replication can survive (see `budget`).
BEYOND_BUDGET = frozenset({"cluster-beyond"})


class Cluster:
    """Three or five brokers as the cluster under test."""

    kinds: Mapping[str, tuple[str, ...]] = KINDS
    faults_until_ms = FAULTS_UNTIL_MS
    served_within_ms = SERVED_WITHIN_MS
    run_ms = RUN_MS
    acknowledged_min = ACKNOWLEDGED_MIN
    topics = (("article-topic", 2), ("comment-topic", 1))  # Names and partition counts.

    def __init__(self, simulation: Simulation, kind: str, settings: Mapping[str, str] | None = None) -> None:
        self.simulation = simulation
        self.kind = kind
        size_settings = FIVE_SETTINGS if kind.endswith(FIVE) else {}
        settings = {**SETTINGS, **size_settings, **(settings or {})}
        self.nodes = self._add_hosts(settings)
        self.hosts = list(self.nodes.values())
        self.brokers: str | tuple[str, ...] = tuple(host.name for host in self.hosts if host.config.is_broker)
        self.audit = Audit(simulation, self.nodes)
        # Fsync does not protect against a lost disk, so a run that loses disks keeps one replica untouched.
        self.audit.budget.unlimited = simulation.fsyncs and set(faults.WIPES).isdisjoint(self.kinds[kind])
        self.oracle = ClusterOracle(simulation.note, self.audit, OFFSETS_PARTITIONS)
        simulation.watchers.append(self.oracle)

    def _add_hosts(self, settings: Mapping[str, str]) -> dict[int, Host]:
        ids = FIVE_IDS if self.kind.endswith(FIVE) else IDS
        return {node_id: self.simulation.add_host(f"broker-{node_id}", node_id, settings) for node_id in ids}

    def plan(self, *, random_faults: bool = True) -> ClusterFaultPlan:
        names = self.kinds[self.kind] if random_faults else ()
        return ClusterFaultPlan(
            self.simulation, self.audit, names, self.faults_until_ms, beyond_budget=self.kind in BEYOND_BUDGET
        )

    def start(self) -> None:
        self._fencing_check = FencingCheck(self.simulation, self.hosts, self.audit.view)
        for host in self.hosts:
            host.start()
        self.simulation.later(CHECK_EVERY_MS, self._check_periodically)

    def check(self) -> None:
        """Run the checks that apply at any time. Raises InvariantBroken if an invariant is violated."""
        self.audit.scan()
        self.oracle.check_starts()
        self._fencing_check.check()

    def _check_periodically(self) -> None:
        self.check()
        self.simulation.later(CHECK_EVERY_MS, self._check_periodically)

    def waits_for(self) -> str | None:
        """Describe what has not recovered yet (a broker, an ISR, log ends or high watermarks), or return None."""
        for host in self.hosts:
            if not host.ready:
                return f"{host.name} is not ready"
        self.audit.scan()
        for key, partition in self.audit.view.partitions.items():
            if len(partition.isr) < len(partition.replicas) or partition.leader < 0:
                return f"{partition.topic}-{key[1]} has leader {partition.leader} and ISR {list(partition.isr)}"
            if partition.topic == COMPACTED:  # The compacted test topic, which the client in `compacted` checks instead.
                continue
            if len(ends := self._ends(key)) > 1:
                return f"the replicas of {partition.topic}-{key[1]} end at {sorted(ends)}"
            if (marks := self.audit.high_watermarks(key)) != ends:
                return f"the replicas of {partition.topic}-{key[1]} end at {ends}, and have noted high watermarks {sorted(marks)}"
        return None

    def _ends(self, key: PartitionKey) -> set[int]:
        """The log end offsets of the replicas."""
        logs = [self.audit.disks[node_id].logs.get(key) for node_id in self.audit.view.partitions[key].replicas]
        return {log.end if log is not None else -1 for log in logs}

    def check_end(self) -> None:
        """Check, after all faults have ended, that no broker had an unexpected error and that all replicas converge."""
        for host in self.hosts:
            fatal = [reason for reason in host.fatal if not disk_faults.is_excused(reason)]
            not_started = [reason for reason in host.not_started if not disk_faults.is_excused(reason)]
            if fatal:
                raise InvariantBroken(f"{host.name} gave up: {fatal[0]}")
            if not_started and not set(faults.DISKS) & set(self.kinds[self.kind]):  # A faulty disk may prevent a start.
                raise InvariantBroken(f"{host.name} did not start: {not_started[0]}")
        self.simulation.run_until(max(self.run_ms, self.simulation.clock.now_ms + 1000))
        deadline_ms = self.simulation.clock.now_ms + PEACE_MS
        while (problem := self.waits_for()) is not None:
            if self.simulation.clock.now_ms >= deadline_ms:
                raise InvariantBroken(f"in peace, {problem}")
            self.simulation.run_until(self.simulation.clock.now_ms + CHECK_EVERY_MS)
        self.oracle.finish()
        if not self.simulation.run_until(self.simulation.clock.now_ms + PEACE_MS, self._has_one_metadata_offset):
            raise InvariantBroken("in peace, the brokers do not reach the same offset of the metadata")
        self.audit.compare_images()

    def _has_one_metadata_offset(self) -> bool:
        return len({host.broker.metadata.image.offset if host.broker is not None else -1 for host in self.hosts}) == 1

    def occurrences(self) -> dict[str, int]:
        """Count the notable events of this run, such as controller changes, which show what the run has exercised."""
        counts = self.audit.event_counts + self.audit.view.event_counts + disk_faults.occurrences(self.hosts)
        for disk in self.audit.disks.values():
            for log in disk.logs.values():
                counts += Counter({f"{log.topic} compacted": log.compactions})
        return {**counts, "acks=1 record lost": self.oracle.weak_lost()}

    @property
    def beyond_budget(self) -> bool:
        return self.audit.budget.exceeded > 0
