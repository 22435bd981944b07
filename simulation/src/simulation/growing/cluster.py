"""Sets up a simulated cluster whose replicas are reassigned and whose quorum voters change, with the roles given in `kinds`.

After the faults, every reassignment must end, no disk may keep a log that was moved away, and every controller must become a
voter. All replicas of a compacted or internal topic must then have the same value for each key. A run's `kind` names its layout
and workload. `audit` reads the disks and checks them, and `audit.view` is the committed metadata.
"""

from collections.abc import Mapping
from uuid import UUID

from tinykraft.config import BrokerConfig
from tinykraft.config.broker import Endpoint
from tinykraft.metadata.topic_names import SHARE_GROUP_STATE
from tinykraft.node.voters import format_voter
from tinykraft.raft.voter_set import Voter, VoterSet
from tinykraft.storage.simulated_nodes import Directory

from simulation.cluster import Cluster
from simulation.cluster_faults import ClusterFaultPlan
from simulation.growing import kinds
from simulation.growing.assignments import Assignments
from simulation.growing.budget import GrowingBudget
from simulation.growing.changes import ReplicaChanges, VoterChanges
from simulation.growing.kinds import Quorum
from simulation.growing.readers import RackReader
from simulation.growing.voters import VoterIds, Voters
from simulation.replicas import COMPACTED, LATEST, topic_id_of  # COMPACTED and LATEST name two compacted test topics
from simulation.world import CLUSTER_ID, DATA, PORT, Host, Simulation

FAULTS_PAUSE_MS = (500, 2200)  # the range of the interval between two faults
# The key prefix of share group snapshots. Only these are compared, since each replica trims older updates at its own time.
SHARE_SNAPSHOT = b"\x00\x00"


class GrowingCluster(Cluster):
    """A cluster under reconfiguration. The seed chooses the kind of quorum; without `random_faults` it is dynamic."""

    # Overrides: the faults by kind, when they end, the least duration of a run, and the least number of acknowledged records.
    kinds, faults_until_ms, run_ms, acknowledged_min = kinds.KINDS, kinds.FAULTS_UNTIL_MS, 0, 100

    def __init__(self, simulation: Simulation, kind: str, *, random_faults: bool = True) -> None:
        self._shape = kinds.SHAPES[kind]  # the node ids by role
        self._random_faults = random_faults
        self.quorum = simulation.rng("quorum").choice([*Quorum, Quorum.DYNAMIC]) if random_faults else Quorum.DYNAMIC
        self._controllers = self._shape.voters + (() if self.quorum.begins_static else self._shape.spare)
        super().__init__(simulation, kind, kinds.WORKLOAD_SETTINGS[kinds.WORKLOADS[kind]] | kinds.SETTINGS)
        simulation.note("cluster", f"has a {self.quorum.value}")
        self.audit.event_counts[self.quorum.value] += 1
        self.voters = Voters(self.audit, {} if self.quorum.begins_static else self._format())
        self.audit.budget = self._budget = GrowingBudget(self.audit.view, self.nodes, self.voters)  # limits the data loss
        self.assignments = Assignments(self.audit)
        self.reader = RackReader(self.audit, self.assignments, self.brokers)

    def _name(self, node_id: int) -> str:
        return f"broker-{node_id}" if node_id in self._shape.brokers else f"controller-{node_id}"

    def _add_hosts(self, settings: Mapping[str, str]) -> dict[int, Host]:
        common = {**settings, **self._quorum_settings(static=self.quorum.begins_static)}
        ids = sorted({*self._shape.brokers, *self._controllers})
        return {
            node_id: self.simulation.add_host(self._name(node_id), node_id, common | self._own_settings(node_id))
            for node_id in ids
        }

    def _quorum_settings(self, *, static: bool) -> dict[str, str]:
        addresses = {node_id: f"{self._name(node_id)}:{PORT + 1}" for node_id in self._controllers}
        if static:
            return {"controller.quorum.voters": ",".join(f"{node_id}@{address}" for node_id, address in addresses.items())}
        return {"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": ",".join(addresses.values())}

    def _own_settings(self, node_id: int) -> dict[str, str]:
        listeners, settings = {}, {}
        if node_id in self._shape.brokers:
            listeners["broker"] = f"PLAINTEXT://{self._name(node_id)}:{PORT}"
            settings["broker.rack"] = f"rack-{node_id % self._shape.racks}"
        if node_id in self._controllers:
            listeners["controller"] = f"CONTROLLER://{self._name(node_id)}:{PORT + 1}"
            settings["controller.quorum.auto.join.enable"] = str(self.quorum is Quorum.AUTO_JOIN).lower()
        return settings | {"process.roles": ",".join(listeners), "listeners": ",".join(listeners.values())}

    def _format(self) -> VoterIds:
        """Format the voters' disks like `tinykraft format --initial-controllers`, and return their directory ids."""
        rng = self.simulation.rng("directories")
        ids = {node_id: UUID(int=rng.getrandbits(128), version=4) for node_id in self._shape.voters}
        voters = VoterSet.of(
            [Voter(node_id, ids[node_id], (Endpoint("CONTROLLER", self._name(node_id), PORT + 1),)) for node_id in ids]
        )
        for node_id in ids:
            format_voter(self.nodes[node_id].storage, DATA, CLUSTER_ID, node_id, voters)
        return ids

    def plan(self, *, random_faults: bool = True) -> ClusterFaultPlan:
        plan = super().plan(random_faults=random_faults)
        plan.pause_ms = FAULTS_PAUSE_MS
        if self._random_faults:
            ReplicaChanges("operator", self.audit, self._budget, plan).start()
            if self.quorum is not Quorum.STATIC:
                VoterChanges("quorum-operator", self.audit, self._budget, plan).start(self.voters, self.quorum)
        return plan

    def check(self) -> None:
        super().check()
        self.voters.check()
        # Once the quorum is dynamic, remove the static voters from the settings, as an operator would. A restart applies that.
        for host in self.hosts:
            if host.settings["controller.quorum.voters"] and self._has_stored_the_upgrade(host):
                host.settings |= self._quorum_settings(static=False)
                host.config = BrokerConfig(host.settings)

    def _has_stored_the_upgrade(self, host: Host) -> bool:
        return host.ready and host.broker is not None and host.broker.metadata.image.offset >= self.voters.upgraded_at

    def waits_for(self) -> str | None:  # describes what has not recovered yet after the faults, if anything
        return super().waits_for() or self._unfinished_change() or self.removed_log_left()

    def _unfinished_change(self) -> str | None:
        for key, partition in self.audit.view.partitions.items():
            if partition.is_moving:
                return f"the move of {partition.topic}-{key[1]} has not ended"
        if self._random_faults and self.quorum is not Quorum.STATIC:
            return next(
                (f"node {node_id} is no voter" for node_id in self._controllers if not self.voters.has(self.nodes[node_id])), None
            )
        return None

    def removed_log_left(self) -> str | None:
        """Describe a log of an existing topic that a node still has although it is not a replica, or return None."""
        view = self.audit.view
        for node_id, host in self.nodes.items():
            assigned = {
                f"{partition.topic}-{key[1]}" for key, partition in view.partitions.items() if node_id in partition.replicas
            }
            for name, directory in host.storage.inside(DATA).items():
                if name not in assigned and isinstance(directory, Directory) and topic_id_of(directory) in view.topics:
                    return f"{host.name} still has the removed log {name}"
        return None

    def check_end(self) -> None:
        super().check_end()
        for (_, index), partition in self.audit.view.partitions.items():
            if partition.topic in (COMPACTED, LATEST, SHARE_GROUP_STATE):
                prefix = SHARE_SNAPSHOT if partition.topic == SHARE_GROUP_STATE else b""
                self.oracle.compare_states(partition.topic, index, partition.replicas, prefix)
