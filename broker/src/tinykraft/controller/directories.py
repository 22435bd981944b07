"""Records in which log directory a broker has each of its replicas (AssignReplicasToDirs, KIP-858).

A tinykraft broker has one directory, which is recorded with each new replica, so it sends this request only after its disk was
replaced. `context.image` is the cluster's metadata. This corresponds to Kafka's
``ReplicationControlManager.handleAssignReplicasToDirs``.
"""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.assign_replicas_to_dirs import (
    AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse,
    ResponseDirectoryData,
    ResponsePartitionData,
    ResponseTopicData,
)
from tinykraft_wire.protocol.messages.metadata_records import PartitionChangeRecord
from tinykraft_wire.protocol.types import UUID, ZERO_UUID

from tinykraft.controller.context import DecisionContext
from tinykraft.controller.elections import change_partition, is_active
from tinykraft.controller.recovery import on_new_disks
from tinykraft.core import Result
from tinykraft.metadata.features import metadata_version
from tinykraft.metadata.image import NO_LEADER, PartitionImage, TopicImage
from tinykraft.metadata.records import DIRECTORY_RECORDS_SINCE


def assign_replicas(
    request: AssignReplicasToDirsRequest, context: DecisionContext
) -> Result[Record, AssignReplicasToDirsResponse]:
    """Decide each replica's assignment on its own. A stale broker epoch fails the whole request."""
    if metadata_version(context.image) < DIRECTORY_RECORDS_SINCE:
        return Result(AssignReplicasToDirsResponse(error_code=ErrorCode.UNSUPPORTED_VERSION))
    broker = context.image.brokers.get(request.broker_id)
    if broker is None or broker.epoch != request.broker_epoch:
        return Result(AssignReplicasToDirsResponse(error_code=ErrorCode.STALE_BROKER_EPOCH))
    response = AssignReplicasToDirsResponse()
    records: list[Record] = []
    for directory in request.directories:
        result = ResponseDirectoryData(id=directory.id)
        response.directories.append(result)
        for requested in directory.topics:
            topic = context.image.topic_by_id(requested.topic_id)
            codes = {}
            for index in (data.partition_index for data in requested.partitions):
                partition = topic.partitions.get(index) if topic is not None else None
                codes[index] = _refusal(context, topic, partition, request.broker_id)
                if topic is not None and partition is not None and codes[index] is ErrorCode.NONE:
                    records += _assign(context, topic, index, request.broker_id, directory.id)
            partitions = [ResponsePartitionData(partition_index=index, error_code=code) for index, code in codes.items()]
            result.topics.append(ResponseTopicData(topic_id=requested.topic_id, partitions=partitions))
    return Result(response, records)


def _refusal(context: DecisionContext, topic: TopicImage | None, partition: PartitionImage | None, broker_id: int) -> ErrorCode:
    if topic is None:
        return ErrorCode.UNKNOWN_TOPIC_ID
    if partition is None:
        return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    is_awaited = partition.leader == NO_LEADER and context.sessions.may_report(broker_id)  # Apache Kafka's brokers are not.
    if is_awaited and broker_id in on_new_disks(context, partition):
        # The old directory is the only stored sign that the log was lost, which the election needs. The broker asks again.
        return ErrorCode.LEADER_NOT_AVAILABLE
    return ErrorCode.NONE if broker_id in partition.replicas else ErrorCode.NOT_LEADER_OR_FOLLOWER


def _assign(context: DecisionContext, topic: TopicImage, index: int, broker_id: int, directory: UUID) -> list[Record]:
    """Return the record that sets a replica's directory, if needed. An unregistered directory takes it out of the ISR."""
    before = topic.partitions[index]
    known = before.directories or (ZERO_UUID,) * len(before.replicas)  # ZERO_UUID means unassigned.
    record = None
    if directory not in context.image.brokers[broker_id].directories:
        record = change_partition(
            context,
            topic,
            index,
            lambda replica: replica != broker_id and is_active(context, replica),  # The replicas that may become leader.
            target_isr=tuple(replica for replica in before.isr if replica != broker_id),
        )
    by_replica = dict(zip(before.replicas, known, strict=True)) | {broker_id: directory}
    # The ISR change may also have completed a reassignment, which changes the list of replicas.
    replicas = before.replicas if record is None or record.replicas is None else record.replicas
    directories = [by_replica[replica] for replica in replicas]
    if record is None and directories == list(known):
        return []
    record = record or PartitionChangeRecord(partition_id=index, topic_id=topic.topic_id)
    record.directories = directories
    return [record]
