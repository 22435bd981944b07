"""Takes snapshots of a simulated Kafka cluster as JSON-ready values, which the browser playground draws as a map.

A stopped broker's logs are shown as they were last seen. `Watch` collects a snapshot whenever brokers or metadata change.
A `Host` is a simulated machine. Its `broker` is None while stopped, and may lack `controller` or `services` (the replicas).
"""

from collections import deque
from collections.abc import Sequence
from math import inf
from typing import Any

from simulation.oracle import Oracle
from simulation.world import Host, Simulation
from tinykraft.coordinator.runtime import partition_of
from tinykraft.metadata.image import MetadataImage
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS, TRANSACTION_STATE

Values = dict[str, Any]
WATCH_MS = 10  # How often `Watch` checks for a change, in simulated time.
CHANGES_MAX = 1000  # At most this many snapshots wait for the page to fetch them; the oldest are dropped.
NOBODY = -1  # The leader id of a partition that has no leader.


class Cluster:
    """Reads the state of simulated brokers. `oracle` has recorded the clients' writes and commits; `groups` are those to show."""

    def __init__(self, simulation: Simulation, hosts: Sequence[Host], oracle: Oracle, groups: Sequence[str]) -> None:
        self._simulation = simulation
        self._hosts = {host.config.node_id: host for host in hosts}
        self._oracle = oracle
        self._groups = groups
        # The last known metadata and log end offsets, which are shown while brokers are down.
        self._last_image: MetadataImage | None = None
        self._ends: dict[tuple[int, str, int], int] = {}

    def snapshot(self) -> Values:
        """Return the current brokers, partitions and groups, and the counts of acknowledged and lost records."""
        image = self._image()
        topics = sorted(image.topics.items()) if image is not None else []
        user_topics = [(name, topic) for name, topic in topics if name not in (CONSUMER_OFFSETS, TRANSACTION_STATE)]
        return {
            "at_ms": self._simulation.clock.now_ms,
            "controller": self.controller(),
            "brokers": [self._broker(node_id, host) for node_id, host in self._hosts.items()],
            "partitions": [
                self._partition(name, index, partition)
                for name, topic in user_topics
                for index, partition in sorted(topic.partitions.items())
            ],
            "groups": [self._group(group, image) for group in self._groups],
            # `expired` counts the acknowledged records that retention has deleted since.
            "acknowledged": sum(len(history.acknowledged) + history.expired for history in self._oracle.partitions.values()),
            "lost": sum(len(history.lost) for history in self._oracle.partitions.values()),
        }

    def signature(self) -> object:
        """Return a cheap value that changes whenever the brokers, the network or the metadata change."""
        wires = self._simulation.wires  # The simulated network. It `is_whole` while no link is cut.
        hosts = [(host.broker is None, host.ready, host.paused, host.storage.capacity_bytes) for host in self._hosts.values()]
        image = self._image()
        return (hosts, wires.is_whole, self.controller(), image.offset if image is not None else None)

    def controller(self) -> int | None:
        """The active controller; None without one."""
        for node_id, host in self._hosts.items():
            if (
                host.broker is not None
                and not host.paused
                and hasattr(host.broker, "controller")
                and host.broker.controller.active
            ):
                return node_id
        return None

    def leader(self, topic: str, index: int) -> int | None:
        """The leader of a partition in the latest metadata; None without one."""
        image = self._image()
        topic_metadata = image.topics.get(topic) if image is not None else None
        leader = topic_metadata.partitions[index].leader if topic_metadata is not None else NOBODY
        return leader if leader != NOBODY else None

    def isr(self, topic: str, index: int) -> list[int]:
        image = self._image()
        return list(image.topics[topic].partitions[index].isr) if image is not None else []

    def coordinator(self, group: str) -> int | None:
        """The leader of the partition that keeps the group's offsets."""
        image = self._image()
        offsets_topic = image.topics.get(CONSUMER_OFFSETS) if image is not None else None
        if offsets_topic is None:
            return None
        return self.leader(CONSUMER_OFFSETS, partition_of(group, len(offsets_topic.partitions)))

    def end(self, node_id: int, topic: str, index: int) -> int | None:
        """Return the end offset of a broker's replica, now or when it was last seen, or None if it never was."""
        broker = self._hosts[node_id].broker
        services = getattr(broker, "services", None)
        replica = services.replicas.partitions.get((topic, index)) if services is not None else None
        if replica is not None:
            self._ends[node_id, topic, index] = replica.log.log_end_offset
        return self._ends.get((node_id, topic, index))

    def _image(self) -> MetadataImage | None:
        """Return the newest metadata of any running broker (`opened`: its start succeeded), or else the last that was seen."""
        images = [host.broker.metadata.image for host in self._hosts.values() if host.broker is not None and host.opened]
        self._last_image = max(
            (image for image in images if image.topics), key=lambda image: image.offset, default=self._last_image
        )
        return self._last_image

    def _broker(self, node_id: int, host: Host) -> Values:
        state = "off" if host.broker is None else "paused" if host.paused else "ready" if host.ready else "starting"
        wires = self._simulation.wires  # `passes` tells whether the link from one host to another works.
        others = [other for other in self._hosts.values() if other is not host]
        unreachable_ids = [
            other.config.node_id
            for other in others
            if not wires.passes(other.name, host.name) or not wires.passes(host.name, other.name)
        ]
        disk_is_full = host.storage.capacity_bytes is not None  # A disk gets a capacity only to simulate that it is full.
        values = {"id": node_id, "state": state, "disk_is_full": disk_is_full, "apart_from": unreachable_ids}
        return values if host.config.is_broker else values | {"controller_only": True}

    def _partition(self, topic: str, index: int, partition: Any) -> Values:
        leader = self._hosts.get(partition.leader)
        services = getattr(leader.broker, "services", None) if leader is not None else None
        leader_replica = services.replicas.partitions.get((topic, index)) if services is not None else None
        return {
            "topic": topic,
            "index": index,
            "leader": partition.leader if partition.leader != NOBODY else None,
            "epoch": partition.leader_epoch,
            "replicas": list(partition.replicas),
            "isr": list(partition.isr),
            "ends": {str(node_id): self.end(node_id, topic, index) for node_id in partition.replicas},
            "committed_end": leader_replica.high_watermark if leader_replica is not None else None,
        }

    def _group(self, group: str, image: MetadataImage | None) -> Values:
        # `commits.sent` has the offset of each commit by its number. `settled` is the last acknowledged number, or -1 for none.
        offsets = {
            f"{topic}-{index}": commits.sent[commits.settled] if commits.settled >= 0 else 0
            for (name, topic, index), commits in self._oracle.commits.items()
            if name == group
        }
        return {"name": group, "coordinator": self.coordinator(group), "offsets": offsets}


class Watch:
    """Takes snapshots of the simulated cluster when it changes, and at a minimum rate."""

    def __init__(
        self, simulation: Simulation, cluster: Cluster, *, changes_max: int | None = CHANGES_MAX, at_least_every_ms: float = inf
    ) -> None:
        self._simulation = simulation
        self._cluster = cluster
        self._at_least_every_ms = at_least_every_ms
        self._snapshot_ms = 0
        self._signature: object = None
        self.changes: deque[Values] = deque(maxlen=changes_max)
        self.poll()

    def poll(self) -> None:
        signature, now_ms = self._cluster.signature(), self._simulation.clock.now_ms
        if signature != self._signature or now_ms - self._snapshot_ms >= self._at_least_every_ms:
            self._signature, self._snapshot_ms = signature, now_ms
            self.changes.append(self._cluster.snapshot())
        self._simulation.later(WATCH_MS, self.poll)
