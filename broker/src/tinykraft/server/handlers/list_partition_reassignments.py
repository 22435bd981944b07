"""ListPartitionReassignments (API key 46), version 0: partitions that are being moved.

Only Apache Kafka's controllers reassign partitions, but clients may ask a broker of ours about it. As in Kafka, unknown topics
are left out.
"""

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)

from tinykraft.metadata.image import MetadataImage, TopicImage
from tinykraft.server.services import BrokerServices, RequestContext


def handle(
    request: ListPartitionReassignmentsRequest, context: RequestContext, broker: BrokerServices
) -> ListPartitionReassignmentsResponse:
    return ListPartitionReassignmentsResponse(error_message=None, topics=moving(broker.metadata.image, request))


def moving(image: MetadataImage, request: ListPartitionReassignmentsRequest) -> list[OngoingTopicReassignment]:
    if request.topics is None:
        asked = {name: list(topic.partitions) for name, topic in image.topics.items()}
    else:
        asked = {one.name: one.partition_indexes for one in request.topics if one.name in image.topics}
    found = [OngoingTopicReassignment(name=name, partitions=_of(image.topics[name], asked[name])) for name in sorted(asked)]
    return [topic for topic in found if topic.partitions]


def _of(topic: TopicImage, indexes: list[int]) -> list[OngoingPartitionReassignment]:
    known = {index: topic.partitions[index] for index in sorted(set(indexes)) if index in topic.partitions}
    return [
        OngoingPartitionReassignment(
            partition_index=index,
            replicas=list(partition.replicas),
            adding_replicas=list(partition.adding),
            removing_replicas=list(partition.removing),
        )
        for index, partition in known.items()
        if partition.adding or partition.removing
    ]


def refuse(request: ListPartitionReassignmentsRequest, version: int, error: KafkaError) -> ListPartitionReassignmentsResponse:
    topics = [
        OngoingTopicReassignment(
            name=topic.name, partitions=[OngoingPartitionReassignment(partition_index=one) for one in topic.partition_indexes]
        )
        for topic in request.topics or ()
    ]
    return ListPartitionReassignmentsResponse(error_code=error.code, error_message=error.message, topics=topics)
