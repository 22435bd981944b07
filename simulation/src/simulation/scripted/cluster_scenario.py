"""Helpers for fault scripts on a simulated cluster: they find leaders and ISRs, and inject faults between brokers.

States are read from the disks and the committed metadata (`audit`). The invariants are checked after every change of a disk, so
that even a violation that lasts for a millisecond is found.
"""

from collections.abc import Callable
from typing import Self

from tinykraft.coordinator.runtime import partition_of
from tinykraft.metadata.topic_names import CLUSTER_METADATA, CONSUMER_OFFSETS

from simulation.cluster import OFFSETS_PARTITIONS, Cluster
from simulation.cluster_faults import ClusterFaultPlan
from simulation.disk_view import PartitionKey
from simulation.replicas import LogView
from simulation.scripted.scenario import TOPIC, ScriptedScenario
from simulation.world import PORT, Host


class ScriptedCluster(ScriptedScenario):
    """A scripted run on a cluster, with steps for leaders, the ISR, and faults between brokers."""

    under_test: Cluster
    plan: ClusterFaultPlan

    def __init__(self, script: Callable[[Self], None], kind: str, seed: int | str) -> None:
        super().__init__(script, kind, seed)
        self.under_test.run_ms = 0  # no minimum duration
        self.audit = self.under_test.audit
        self._checked_changes = 0

    def _run_for(self, duration_ms: int, condition: Callable[[], object]) -> bool:  # also checks after each disk change
        def checked() -> object:
            changes = sum(host.storage.changes for host in self.hosts)
            if changes != self._checked_changes:
                self._checked_changes = changes
                self.under_test.check()
            return condition()

        return super()._run_for(duration_ms, checked)

    @property
    def controller(self) -> Host:
        return self.audit.hosts[self.audit.controller]

    def others(self, *hosts: Host) -> list[Host]:  # all hosts except these
        return [host for host in self.hosts if host not in hosts]

    def id_of(self, host: Host) -> int:
        return host.config.node_id

    def leader(self, key: PartitionKey) -> Host:
        return self.audit.hosts[self.audit.view.partitions[key].leader]

    def followers(self, key: PartitionKey) -> list[Host]:
        """Return a partition's followers, in the order in which an election considers them."""
        partition = self.audit.view.partitions[key]
        return [self.audit.hosts[node_id] for node_id in partition.replicas if node_id != partition.leader]

    def isr(self, key: PartitionKey) -> set[Host]:
        return {self.audit.hosts[node_id] for node_id in self.audit.view.partitions[key].isr}

    def is_fenced(self, host: Host) -> bool:
        return self.audit.view.brokers[self.id_of(host)].fenced

    def log(self, host: Host, key: PartitionKey) -> LogView:
        return self.audit.disks[self.id_of(host)].logs[key]

    def metadata_log(self, host: Host) -> LogView:
        return next(log for log in self.audit.disks[self.id_of(host)].logs.values() if log.topic == CLUSTER_METADATA)

    def committed_end(self, key: PartitionKey) -> int:
        """The offset after the last record that a client knows to be committed."""
        return max(self.audit.committed[key]) + 1

    def key_of(self, topic: str, index: int) -> PartitionKey:
        return next(key for key, partition in self.audit.view.partitions.items() if (partition.topic, key[1]) == (topic, index))

    def offsets_partition(self, group: str) -> PartitionKey:
        """The partition whose leader is the coordinator of a group."""
        return self.key_of(CONSUMER_OFFSETS, partition_of(group, OFFSETS_PARTITIONS))

    def partition_away_from_controller(self) -> PartitionKey:
        """A partition of TOPIC whose leader can fail without an election in the quorum."""
        topic_id, count = self.topics[TOPIC]
        keys = [(topic_id, index) for index in range(count)]
        controller = self.controller
        # The controller leads all partitions if it was the only unfenced broker at their creation. A restart moves the leaders.
        if all(self.leader(key) is controller for key in keys):
            self.kill(controller)
            for key in keys:
                self.wait_for_new_leader(key, controller)
            controller.start()
            self.wait_until("all replicas are in sync", lambda: all(self.isr(key) == set(self.hosts) for key in keys))
        return next(key for key in keys if self.leader(key) is not self.controller)

    def wait_for_new_leader(self, key: PartitionKey, old: Host) -> None:
        others = [self.id_of(host) for host in self.others(old)]
        self.wait_until(f"another than {old.name} leads", lambda: self.audit.view.partitions[key].leader in others)

    def isolate(self, host: Host) -> None:
        """Cut a broker off from the others; clients still reach it."""
        for other in self.others(host):
            self.wires.part(host.name, other.name)  # blocks one direction on the simulated network
            self.wires.part(other.name, host.name)
        self._count("isolate")  # for the run's statistics of faults

    def cut_off_from_quorum(self, host: Host) -> None:
        """Block a host's quorum traffic, so that its metadata goes stale while replication and clients continue."""
        self.wires.cut_off(host.name, PORT + 1)  # the controller's port
        self._count("quorum-cut")

    def replace_disk(self, host: Host) -> None:
        """Give a host whose broker is down an empty disk."""
        self.audit.replace_disk(host)
        self._count("wipe")

    def stop_replication(self, leader: Host, *followers: Host) -> None:
        """Close these followers' connections to a leader, and block new ones. The quorum uses another port, and continues."""
        address, names = (leader.name, PORT), {follower.name for follower in followers}
        self.wires.full.add(address)  # as if the listener's accept backlog were full
        for transport in list(self.wires.transports.values()):
            if transport.remote == address and transport.local[0] in names:
                transport.cut()
        self._count("backlog-full")

    def turn_clients_away(self, host: Host) -> None:
        """Block a host's listener for clients and followers until `resume_replication`. Its own fetches continue."""
        address = (host.name, PORT)
        self.wires.full.add(address)
        for transport in list(self.wires.transports.values()):
            if transport.remote == address:
                transport.cut()
        self._count("backlog-full")

    def resume_replication(self, leader: Host) -> None:
        self.wires.full.discard((leader.name, PORT))

    def cut_connections(self, host: Host, other: Host) -> None:
        self.wires.cut_connections(host.name, other.name)
        self.wires.cut_connections(other.name, host.name)
        self._count("cut")
