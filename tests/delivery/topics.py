"""Creates, grows, reads and deletes the topics of one run, and moves their leaders. It talks to the brokers without a proxy."""

import time
from collections.abc import Callable
from contextlib import closing

from confluent_kafka import Consumer, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, NewPartitions, NewTopic
from delivery.ledger import Log
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.failures import Failure
from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages import alter_partition_reassignments as moves
from tinykraft_wire.protocol.messages import elect_leaders as elections
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic, MetadataResponse
from waiting import TIMEOUT_SECONDS, wait_until

CLIENT_ID = "administrator"
TIMEOUT_MS = 30_000
PREFERRED_ELECTION = 0


class Topics:
    """The topics whose names begin with `prefix`. Each has a replica on every broker."""

    def __init__(self, bootstrap_servers: str, prefix: str) -> None:
        self.partition_counts: dict[str, int] = {}
        self._servers, self._prefix = bootstrap_servers, prefix
        self._broker_count = len(bootstrap_servers.split(","))
        self._settings = {"bootstrap.servers": bootstrap_servers, "log_level": 0}

    def create(self, partitions: int) -> str:
        """Create a topic and return its name. Some brokers may not know it yet, which is a fault worth meeting."""
        name = f"{self._prefix}-{len(self.partition_counts)}"
        admin = AdminClient(self._settings)
        admin.create_topics([NewTopic(name, partitions, self._broker_count)])[name].result(TIMEOUT_SECONDS)
        self.partition_counts[name] = partitions
        return name

    def add_partition(self, topic: str) -> None:
        """Add a partition, and wait until all brokers know it. A client fails a record for a partition that is not listed."""
        self.partition_counts[topic] += 1
        admin = AdminClient(self._settings)
        admin.create_partitions([NewPartitions(topic, self.partition_counts[topic])])[topic].result(TIMEOUT_SECONDS)
        self.settled_leaders(topic)

    def delete_all(self) -> None:
        admin = AdminClient(self._settings)
        for deleted in admin.delete_topics(list(self.partition_counts)).values():
            deleted.result(TIMEOUT_SECONDS)

    def settled_leaders(self, topic: str) -> list[int]:
        """Return the leader of each partition, once all replicas are in sync and all brokers agree."""
        views: list[list[int]] = []

        def is_settled() -> bool:
            try:
                views[:] = self._leaders_in_sync(topic)
            except (Failure, KafkaError):
                return False
            return views == views[:1] * self._broker_count and bool(views) and len(views[0]) == self.partition_counts[topic]

        wait_until(is_settled, f"all replicas of {topic} are in sync")
        return views[0]

    def _leaders_in_sync(self, topic: str) -> list[list[int]]:
        """Ask each broker for the leaders of those partitions whose replicas are all in sync."""
        request = MetadataRequest(topics=[MetadataRequestTopic(name=topic)], allow_auto_topic_creation=False)
        with Connections(self._servers, CLIENT_ID) as connections:
            responses = [connections.node(node_id).ask(request, MetadataResponse) for node_id in connections.node_ids()]
        views = [sorted(response.topics[0].partitions, key=lambda state: state.partition_index) for response in responses]
        return [[state.leader_id for state in view if len(state.isr_nodes) == self._broker_count] for view in views]

    def elect_next_leaders(self, topic: str, leaders: list[int]) -> None:
        """Make the broker after each of `leaders` the partition's preferred replica, and wait until it leads."""
        count = self._broker_count
        replicas = [[(leader + step) % count + 1 for step in range(count)] for leader in leaders]
        partitions = [moves.ReassignablePartition(partition_index=index, replicas=ids) for index, ids in enumerate(replicas)]
        reorder = moves.AlterPartitionReassignmentsRequest(
            topics=[moves.ReassignableTopic(name=topic, partitions=partitions)], timeout_ms=TIMEOUT_MS
        )
        elect = elections.ElectLeadersRequest(
            election_type=PREFERRED_ELECTION,
            topic_partitions=[elections.TopicPartitions(topic=topic, partitions=list(range(len(leaders))))],
            timeout_ms=TIMEOUT_MS,
        )

        def has_moved() -> bool:
            # Both requests may be repeated, so one that fails is simply sent again.
            with Connections(self._servers, CLIENT_ID) as connections:
                connections.any().ask(reorder, moves.AlterPartitionReassignmentsResponse)
                connections.any().ask(elect, elections.ElectLeadersResponse)
            return self.settled_leaders(topic) == [ids[0] for ids in replicas]

        wait_until(has_moved, f"the leaders of {topic} have moved")

    def read(self, topic: str, number_of: Callable[[bytes], int]) -> list[Log]:
        """Return the log of each partition. `number_of` finds the number in a record's value."""
        partitions = [TopicPartition(topic, index, 0) for index in range(len(self.settled_leaders(topic)))]
        logs: list[dict[int, int]] = [{} for _ in partitions]
        settings = {"group.id": "reader", "enable.auto.commit": False, "fetch.wait.max.ms": 20}
        with closing(Consumer(self._settings | settings)) as consumer:
            ends = [_end_offset(consumer, partition) for partition in partitions]
            consumer.assign(partitions)
            deadline = time.monotonic() + TIMEOUT_SECONDS
            while any(len(log) < end for log, end in zip(logs, ends, strict=True)):
                assert time.monotonic() < deadline, f"{list(map(len, logs))} of {ends} records of {topic} were read"
                for message in consumer.consume(1000, 0.05):
                    assert message.error() is None, message.error()
                    logs[message.partition()][message.offset()] = number_of(message.value())
        return list(logs)


def _end_offset(consumer: Consumer, partition: TopicPartition) -> int:
    """Return the high watermark. A new leader refuses to tell it until it is sure of it (KIP-207)."""
    found: list[int] = []

    def is_told() -> bool:
        try:
            found[:] = consumer.get_watermark_offsets(partition, TIMEOUT_SECONDS)
        except KafkaException:
            return False
        return True

    wait_until(is_told, f"the end offset of {partition.topic}-{partition.partition}")
    return found[1]
