"""Decides whether a simulated power cut or disk loss is one that replication must survive. That limit is the "disk budget".

Any number of processes may die, at any time. A host may lose power, and with it data that was not fsynced, if each of its
partitions has another replica with all committed records, running or not: one in the ISR or the ELR (eligible leader replicas)
that is not *torn*. A replica is torn from a power cut until its host is back in all its ISRs. A power cut after a clean stop
loses nothing, and neither does any when every record is fsynced before it is acknowledged.

A host may lose its whole disk (be *wiped*) under the same condition, regardless of fsyncs, and only once the previously wiped
host is back in all its ISRs, because the quorum must also keep a copy of the committed metadata. Every other node
that has started must also have been ready once. Until then its metadata log may be empty too, and a majority of empty logs
cannot be told from a new cluster (ADR 0087).
"""

from collections.abc import Mapping

from tinykraft.storage.simulated import CrashMode

from simulation.metadata_view import MetadataView, PartitionView
from simulation.world import Host


class Budget:
    """Tracks the hosts that have lost data, and counts in `exceeded` the losses that were too many. `hosts` is by node id."""

    def __init__(self, view: MetadataView, hosts: Mapping[int, Host]) -> None:
        self._view = view
        self._hosts = hosts
        self._ids = {host.name: node_id for node_id, host in hosts.items()}
        # Hosts whose power failed and that have not been in all their ISRs since.
        self.torn: dict[int, None] = {}  # Used as an ordered set.
        # The torn hosts that have lost their whole disk.
        self.wiped: set[int] = set()
        self._once_ready: set[int] = set()
        self.exceeded = 0
        # True if the brokers fsync before they acknowledge, so that no power cut may lose an acknowledged record.
        self.unlimited = False

    def allows(self, host: Host, mode: CrashMode) -> bool:
        """Return whether every partition would still have an intact replica after this crash."""
        if mode != "torn" or self.unlimited:  # The mode "torn" is a power cut. Any other crash kills only the process.
            return True
        return self._has_other_copies(host)

    def allows_wipe(self, host: Host) -> bool:
        """Return whether every partition and the metadata would survive the loss of this host's disk."""
        starting = {node_id for node_id, other in self._hosts.items() if other.incarnations and not other.ready}
        maybe_empty = self.wiped | (starting - self._once_ready)
        return maybe_empty <= {self._ids[host.name]} and self._has_other_copies(host)

    def wipe(self, host: Host) -> None:
        """Record the loss of a disk."""
        self.exceeded += not self.allows_wipe(host)
        self.torn[self._ids[host.name]] = None
        self.wiped.add(self._ids[host.name])

    def _has_other_copies(self, host: Host) -> bool:
        dying = self._ids[host.name]
        return all(self._is_safe(partition, dying) for partition in self._view.partitions.values())

    def _is_safe(self, partition: PartitionView, dying: int) -> bool:
        complete = {*partition.isr, *partition.elr} - self.torn.keys()
        return dying not in partition.replicas or bool(complete - {dying})

    def died(self, host: Host, mode: CrashMode) -> bool:
        """Record a crash, and return whether it was within the budget."""
        allowed = self.allows(host, mode)
        self.exceeded += not allowed
        if mode == "torn" and not self.unlimited:
            self.torn[self._ids[host.name]] = None
        return allowed

    def settle(self) -> list[int]:
        """Count hosts that are back in all their ISRs as intact again, and return their node ids."""
        self._once_ready.update(node_id for node_id, host in self._hosts.items() if host.ready)
        back = []
        for node_id in list(self.torn):
            hosted = [partition for partition in self._view.partitions.values() if node_id in partition.replicas]
            if self._hosts[node_id].ready and all(node_id in partition.isr for partition in hosted):
                del self.torn[node_id]
                self.wiped.discard(node_id)
                back.append(node_id)
        return back
