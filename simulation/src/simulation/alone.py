"""Sets up simulation runs with a single broker: its settings, the faults of each kind of run, and the final checks.

Faults are injected until FAULTS_UNTIL_MS of virtual time. The oracle records what clients were promised, and checks it.
"""

from collections.abc import Mapping

from simulation import faults
from simulation.faults import FaultPlan
from simulation.oracle import InvariantBroken, Oracle
from simulation.world import Simulation

BROKER = "broker-1"
FAULTS_UNTIL_MS = 18_000
# The time to recover after the faults. It allows twice for a dead member (6 s), a rebalance (5 s) and a lost response (15 s).
SERVED_WITHIN_MS = 60_000
# A run must have this many records acknowledged with acks=all. Only those are guaranteed, so fewer would prove little.
ACKNOWLEDGED_MIN = 200
SETTINGS = {
    "offsets.topic.num.partitions": "2",
    # Small enough that the coordinator's logs are compacted every few commits.
    "offsets.load.buffer.size": "10000",
    "group.initial.rebalance.delay.ms": "100",
    "log.flush.offset.checkpoint.interval.ms": "3000",
    "replica.high.watermark.checkpoint.interval.ms": "1000",
    "auto.create.topics.enable": "false",
}
# By kind of run: the names of the faults that it draws from at random (see `faults`). Listing one twice doubles its chance.
KINDS = {
    "process": (*faults.PROCESS_DEATHS, *faults.CLEAN_STOPS, *faults.NETWORK_FAULTS),
    "pipelined": (*faults.PROCESS_DEATHS, *faults.NETWORK_FAULTS),
    "machine": (*faults.PROCESS_DEATHS, *faults.MACHINE_DEATHS, *faults.CLEAN_STOPS, *faults.NETWORK_FAULTS),
    "disk": (*faults.PROCESS_DEATHS, *faults.CLEAN_STOPS, *faults.DISK_FAULTS, *faults.DISK_FAULTS),
    "everything": (
        *faults.PROCESS_DEATHS,
        *faults.MACHINE_DEATHS,
        *faults.CLEAN_STOPS,
        *faults.NETWORK_FAULTS,
        *faults.DISK_FAULTS,
    ),
}


class SingleBroker:
    """A single broker as the system under test. It has the same interface as `cluster.Cluster`."""

    kinds: Mapping[str, tuple[str, ...]] = KINDS
    faults_until_ms = FAULTS_UNTIL_MS
    served_within_ms = SERVED_WITHIN_MS
    acknowledged_min = ACKNOWLEDGED_MIN
    topics = (("article-topic", 3), ("comment-topic", 2))  # Names and partition counts.
    beyond_budget = False  # Only a cluster can lose more disks than replication survives (see `budget`).

    def __init__(self, simulation: Simulation, kind: str, settings: Mapping[str, str] | None = None) -> None:
        self.simulation = simulation
        self.kind = kind
        self.host = simulation.add_host(BROKER, 1, {**SETTINGS, **(settings or {})})
        self.hosts = [self.host]
        self.brokers: str | tuple[str, ...] = BROKER
        self.oracle = Oracle(simulation.note)
        self.oracle.survives_power_cuts = self.oracle.new_leaders_catch_up = simulation.fsyncs
        simulation.watchers.append(self.oracle)

    def plan(self, *, random_faults: bool = True) -> FaultPlan:
        return FaultPlan(self.simulation, self.hosts, self.kinds[self.kind] if random_faults else (), self.faults_until_ms)

    def start(self) -> None:
        self.host.start()

    def waits_for(self) -> str | None:
        """Describe what has not yet recovered from the faults, or return None."""
        return None if self.host.ready else "the broker is not ready"

    def check_end(self) -> None:
        """Check that the broker had no unexpected errors, and that it stops and restarts cleanly."""
        if self.host.fatal:
            raise InvariantBroken(f"the broker gave up: {self.host.fatal[0]}")
        if self.host.not_started and not set(faults.DISK_FAULTS) & set(self.kinds[self.kind]):
            raise InvariantBroken(f"the broker did not start: {self.host.not_started[0]}")
        self.host.stop()
        simulation, incarnations = self.simulation, self.host.incarnations  # The number of the broker's starts so far.
        simulation.run_until(
            simulation.clock.now_ms + SERVED_WITHIN_MS, lambda: self.host.ready and self.host.incarnations > incarnations
        )
        if not self.host.ready:
            raise InvariantBroken("the broker did not come back from a clean stop")

    def occurrences(self) -> dict[str, int]:
        return {}  # Only a cluster counts notable events, such as leader changes.
