"""Starts, cancels and lists partition reassignments, as Kafka's ``ReplicationControlManager`` does.

No request completes a reassignment. `elections.PartitionChange` does that in the first change of the partition after which the
rules in `assignment` allow it, usually when the leader adds the last new replica to the ISR.
"""

from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
    ReassignablePartition,
    ReassignablePartitionResponse,
    ReassignableTopicResponse,
)
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
    OngoingPartitionReassignment,
    OngoingTopicReassignment,
)

from tinykraft.controller.assignment import Assignment
from tinykraft.controller.context import RECORDS_PER_REQUEST_MAX, DecisionContext
from tinykraft.controller.elections import change_partition, is_active, topic_config
from tinykraft.controller.placement import check_assignment
from tinykraft.core import Result
from tinykraft.metadata.image import MetadataImage, TopicImage


def alter_reassignments(
    request: AlterPartitionReassignmentsRequest, context: DecisionContext
) -> Result[Record, AlterPartitionReassignmentsResponse]:
    """Start or cancel each partition's reassignment. Of several changes to one partition, the last takes effect."""
    may_resize = request.allow_replication_factor_change
    response = AlterPartitionReassignmentsResponse(allow_replication_factor_change=may_resize, error_message=None)
    records: dict[tuple[str, int], Record] = {}
    for topic in request.topics:
        results = []
        for requested in topic.partitions:
            result = ReassignablePartitionResponse(partition_index=requested.partition_index, error_message=None)
            try:
                if len(records) >= RECORDS_PER_REQUEST_MAX:
                    problem = f"One request changes at most {RECORDS_PER_REQUEST_MAX} partitions; send this one again."
                    raise KafkaError(ErrorCode.POLICY_VIOLATION, problem)
                if (record := _alter(topic.name, requested, context, may_resize=may_resize)) is not None:
                    records[topic.name, requested.partition_index] = record
            except KafkaError as error:
                result.error_code, result.error_message = error.code, error.message
            results.append(result)
        response.responses.append(ReassignableTopicResponse(name=topic.name, partitions=results))
    return Result(response, list(records.values()))


def _alter(name: str, requested: ReassignablePartition, context: DecisionContext, *, may_resize: bool) -> Record | None:
    """Return the record that starts or cancels one reassignment, or None if nothing changes. Raises KafkaError if refused."""
    topic, index = context.image.topics.get(name), requested.partition_index
    if topic is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"Unable to find a topic named {name}.")
    if index not in topic.partitions:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"Unable to find partition {name}:{index}.")
    current = Assignment.of(topic.partitions[index])
    if requested.replicas is None:  # The request cancels the reassignment, which restores the original replicas.
        _check_cancel(topic, index, current, context)
        wanted = Assignment(current.original)
    else:
        check_assignment(context, requested.replicas, current.replicas)
        if not may_resize and len(requested.replicas) != len(current.target):
            problem = f"The replication factor is changed from {len(current.target)} to {len(requested.replicas)}"
            raise KafkaError(ErrorCode.INVALID_REPLICATION_FACTOR, problem)
        wanted = current.towards(requested.replicas)
    return change_partition(context, topic, index, partial(is_active, context), assignment=wanted)


def _check_cancel(topic: TopicImage, index: int, current: Assignment, context: DecisionContext) -> None:
    """Raise KafkaError if there is nothing to cancel, or if cancelling could lose records that only new replicas have."""
    if not current.is_reassigning:
        raise KafkaError(ErrorCode.NO_REASSIGNMENT_IN_PROGRESS)
    is_unclean = set(topic.partitions[index].isr).isdisjoint(current.original)
    if is_unclean and not topic_config(context, topic.name).unclean_leader_election_enable:
        raise KafkaError(
            ErrorCode.INVALID_REPLICA_ASSIGNMENT,
            f"Unable to revert partition assignment for {topic.name}:{index} because it would require an unclean leader "
            "election.",
        )


def refuse_alter(request: AlterPartitionReassignmentsRequest, error: KafkaError) -> AlterPartitionReassignmentsResponse:
    refused = partial(ReassignablePartitionResponse, error_code=error.code, error_message=error.message)
    topics = [
        ReassignableTopicResponse(
            name=topic.name, partitions=[refused(partition_index=requested.partition_index) for requested in topic.partitions]
        )
        for topic in request.topics
    ]
    return AlterPartitionReassignmentsResponse(error_code=error.code, error_message=error.message, responses=topics)


def list_reassignments(
    request: ListPartitionReassignmentsRequest, context: DecisionContext
) -> Result[Record, ListPartitionReassignmentsResponse]:
    return Result(ListPartitionReassignmentsResponse(error_message=None, topics=moving(context.image, request)))


def moving(image: MetadataImage, request: ListPartitionReassignmentsRequest) -> list[OngoingTopicReassignment]:
    """Return the requested partitions that are being reassigned. As in Kafka, unknown ones are left out."""
    if request.topics is None:
        wanted = {name: list(topic.partitions) for name, topic in image.topics.items()}
    else:
        wanted = {topic.name: topic.partition_indexes for topic in request.topics if topic.name in image.topics}
    found = [OngoingTopicReassignment(name=name, partitions=_of(image.topics[name], wanted[name])) for name in sorted(wanted)]
    return [topic for topic in found if topic.partitions]


def _of(topic: TopicImage, indexes: list[int]) -> list[OngoingPartitionReassignment]:
    """Describe the reassignments in progress among these partitions of a topic."""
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


def refuse_list(request: ListPartitionReassignmentsRequest, error: KafkaError) -> ListPartitionReassignmentsResponse:
    topics = [
        OngoingTopicReassignment(
            name=topic.name, partitions=[OngoingPartitionReassignment(partition_index=index) for index in topic.partition_indexes]
        )
        for topic in request.topics or ()
    ]
    return ListPartitionReassignmentsResponse(error_code=error.code, error_message=error.message, topics=topics)


DECISIONS = {  # For `manager`: each request's handler, and the function that builds its error response.
    AlterPartitionReassignmentsRequest: (alter_reassignments, refuse_alter),
    ListPartitionReassignmentsRequest: (list_reassignments, refuse_list),
}
