"""Runs a series of admin requests through one broker, to check that they work in a cluster of tinykraft and Kafka nodes."""

from typing import Any

from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import create_partitions as partitions
from tinykraft_wire.protocol.messages import create_topics as creation
from tinykraft_wire.protocol.messages import delete_topics as deletion
from tinykraft_wire.protocol.messages import describe_quorum as quorum
from tinykraft_wire.protocol.messages import elect_leaders as elections
from tinykraft_wire.protocol.messages import incremental_alter_configs as configs
from tinykraft_wire.protocol.messages import list_partition_reassignments as moves

TIMEOUT_MS = 30_000
TOPIC_RESOURCE, SET, PREFERRED = 2, 0, 0


def refusals(address: str, name: str) -> list[str]:
    """Create, alter, describe and delete the topic `name` through the broker at `address`, and return the errors."""
    with Connections(address, "administrator") as connections:
        broker = connections.any()
        topic = creation.CreatableTopic(name=name, num_partitions=1, replication_factor=3)
        created = broker.ask(creation.CreateTopicsRequest(topics=[topic], timeout_ms=TIMEOUT_MS), creation.CreateTopicsResponse)
        larger = partitions.CreatePartitionsTopic(name=name, count=2, assignments=None)
        grown = broker.ask(
            partitions.CreatePartitionsRequest(topics=[larger], timeout_ms=TIMEOUT_MS), partitions.CreatePartitionsResponse
        )
        change = configs.AlterableConfig(name="retention.ms", config_operation=SET, value="86400000")
        resource = configs.AlterConfigsResource(resource_type=TOPIC_RESOURCE, resource_name=name, configs=[change])
        changed = broker.ask(
            configs.IncrementalAlterConfigsRequest(resources=[resource]), configs.IncrementalAlterConfigsResponse
        )
        metadata = quorum.TopicData(topic_name="__cluster_metadata", partitions=[quorum.PartitionData(partition_index=0)])
        seen = broker.ask(quorum.DescribeQuorumRequest(topics=[metadata]), quorum.DescribeQuorumResponse)
        moving = broker.ask(moves.ListPartitionReassignmentsRequest(topics=None), moves.ListPartitionReassignmentsResponse)
        led = elections.TopicPartitions(topic=name, partitions=[0])
        elected = broker.ask(
            elections.ElectLeadersRequest(election_type=PREFERRED, topic_partitions=[led]), elections.ElectLeadersResponse
        )
        deleted = broker.ask(
            deletion.DeleteTopicsRequest(topics=[deletion.DeleteTopicState(name=name)], timeout_ms=TIMEOUT_MS),
            deletion.DeleteTopicsResponse,
        )
    answers: list[Any] = [*created.topics, *grown.results, *changed.responses, moving, elected, *deleted.responses]
    # A node that does not lead the quorum reports that in these responses.
    answers += [seen, *(partition for topic in seen.topics for partition in topic.partitions)]
    return [
        f"{type(answer).__name__}: {ErrorCode(answer.error_code).name}"
        for answer in answers
        if answer.error_code != ErrorCode.NONE
    ]
