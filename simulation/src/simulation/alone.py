"""Sets up simulation runs with a single broker: its settings, the faults of each kind of run, and the final checks."""

from collections.abc import Mapping

from simulation import faults
from simulation.faults import FaultPlan
from simulation.oracle import InvariantBroken, Oracle
from simulation.world import Simulation

BROKER = "broker-1"
FAULTS_UNTIL_MS = 18_000
# A dead member is detected after 6 s, a rebalance takes 5, a lost response 15: all of it twice.
SERVED_WITHIN_MS = 60_000
# Only records acknowledged with acks=all are guaranteed, so a run with few of them proves little.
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
# The names of the faults that each kind of run draws from (see `faults`).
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
    topics = (("article-topic", 3), ("comment-topic", 2))
    beyond_budget = False

    def __init__(self, simulation: Simulation, kind: str, settings: Mapping[str, str] | None = None) -> None:
        self.simulation = simulation
        self.kind = kind
        self.host = simulation.add_host(BROKER, 1, {**SETTINGS, **(settings or {})})
        self.hosts = [self.host]
        self.brokers: str | tuple[str, ...] = BROKER
        self.oracle = Oracle(simulation.note)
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
        simulation, incarnations = self.simulation, self.host.incarnations
        simulation.run_until(
            simulation.clock.now_ms + SERVED_WITHIN_MS, lambda: self.host.ready and self.host.incarnations > incarnations
        )
        if not self.host.ready:
            raise InvariantBroken("the broker did not come back from a clean stop")

    def occurrences(self) -> dict[str, int]:
        return {}
