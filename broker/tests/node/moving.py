"""Test harness: three simulated brokers with helpers to write records, set throttles and reassign partitions."""

from typing import Any

from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE
from tinykraft.replication.manager import ReplicaManager
from tinykraft.replication.partition import Partition
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    ReassignablePartition,
    ReassignableTopic,
)
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.record.builder import build_batch

from .machines import Machines


class Moving(Machines):
    """Each broker is in its own rack, `r1` to `r3`, and topics have one partition.

    The brokers are running, and `cluster[n]` is the machine of broker n.
    """

    def __init__(self, **settings: str) -> None:
        super().__init__(min_insync_replicas="1", **settings)
        for node_id, machine in self.machines.items():
            self.settings["broker.rack"] = f"r{node_id}"
            machine.start()
        self.until(lambda: all(machine.ready for machine in self.up))

    def replicas(self, node_id: int) -> ReplicaManager:
        return self[node_id].broker.services.replicas

    def replica(self, node_id: int, name: str = "t") -> Partition:
        """Return a broker's replica of a topic, by default of `t`."""
        return self.replicas(node_id).find(name, 0)

    def write(self, value: bytes | None, name: str = "t", *, key: bytes = b"k", count: int = 1, **header: Any) -> None:
        """Append batches of one record at the leader, in no time."""
        leader, batch = self.partition(name).leader, build_batch([(key, value)], self.time.wall_ms(), **header)
        for _ in range(count):
            self.replicas(leader).append(self.replica(leader, name), batch, 1)

    def configure(self, resource: str | int, name: str, value: object) -> None:
        """Set a setting of a topic, or of the broker with this id. None deletes it."""
        change = AlterableConfig(name=name, config_operation=int(value is None), value=str(value))
        kind = TOPIC_RESOURCE if isinstance(resource, str) else BROKER_RESOURCE
        changes = AlterConfigsResource(resource_type=kind, resource_name=str(resource), configs=[change])
        (result,) = self.ask(
            1 if isinstance(resource, str) else resource, IncrementalAlterConfigsRequest(resources=[changes])
        ).responses
        assert not result.error_code, result

    def throttle(self, side: str, rate: int | None, *names: str) -> None:
        for node_id in self.machines:
            self.configure(node_id, f"{side}.replication.throttled.rate", rate)
        for name in names:
            self.configure(name, f"{side}.replication.throttled.replicas", "*")

    def reassign(self, **targets: list[int] | None) -> None:
        """Begin the moves, and wait until every running broker knows them."""
        epochs = {name: self.partition(name).partition_epoch for name in targets}
        topics = [ReassignableTopic(name=name, partitions=[ReassignablePartition(replicas=to)]) for name, to in targets.items()]
        response = self.ask(1, AlterPartitionReassignmentsRequest(topics=topics))
        assert [topic.partitions[0].error_code for topic in response.responses] == [0] * len(targets), response
        name, epoch = epochs.popitem()
        self.until(
            lambda: all(machine.broker.metadata.image.topics[name].partitions[0].partition_epoch > epoch for machine in self.up)
        )

    def wait_until_moved(self, *names: str) -> int:
        return sum(self.until(lambda name=name: not self.partition(name).adding) for name in names)

    def move(self, **targets: list[int]) -> int:
        """Return how many milliseconds the moves took. Afterwards every running broker knows that they are complete."""
        self.reassign(**targets)
        took_ms = self.wait_until_moved(*targets)
        self.run(600)
        return took_ms
