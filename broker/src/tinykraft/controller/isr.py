"""Decides the ISR changes that partition leaders request with AlterPartition.

A change is accepted only if its leader epoch and partition epoch are current, and every member of the new ISR is registered,
unfenced, not shutting down, and fetching under its current broker epoch. This corresponds to Kafka's
``ReplicationControlManager.alterPartition``, with one addition: a leader may leave itself out of the ISR to hand over to another
member, which Kafka rejects (docs/adr/0017).

The three epochs detect different kinds of stale request. The leader epoch grows when the partition's leader changes. The
partition epoch grows with every change of the partition, also of its ISR. A broker gets a new broker epoch when it registers
after a restart, in which it may have lost records.
"""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.alter_partition import (
    AlterPartitionRequest,
    AlterPartitionResponse,
    BrokerState,
    PartitionData,
    ResponsePartitionData,
    ResponseTopicData,
)

from tinykraft.controller.context import DecisionContext
from tinykraft.controller.elections import RECOVERED, RECOVERING, change_partition, is_active
from tinykraft.core import Result
from tinykraft.metadata.image import MetadataImage, PartitionImage, TopicImage

ANY_EPOCH = -1


def alter_partition(request: AlterPartitionRequest, context: DecisionContext) -> Result[Record, AlterPartitionResponse]:
    """Decide each partition's ISR change on its own. A stale broker epoch fails the whole request."""
    broker = context.image.brokers.get(request.broker_id)
    if broker is None or broker.epoch != request.broker_epoch:
        return Result(AlterPartitionResponse(error_code=ErrorCode.STALE_BROKER_EPOCH))
    response = AlterPartitionResponse()
    records: list[Record] = []
    for requested in request.topics:
        topic = context.image.topic_by_id(requested.topic_id)
        result = ResponseTopicData(topic_id=requested.topic_id)
        response.topics.append(result)
        for data in requested.partitions:
            result.partitions.append(_alter(request.broker_id, topic, data, context, records))
    return Result(response, records)


def _alter(
    leader_id: int, topic: TopicImage | None, data: PartitionData, context: DecisionContext, records: list[Record]
) -> ResponsePartitionData:
    """Decide one partition's change, add its record to `records`, and return the resulting state or an error."""
    partition = topic.partitions.get(data.partition_index) if topic is not None else None
    code = ErrorCode.UNKNOWN_TOPIC_ID if topic is None else _refusal(leader_id, partition, data, context)
    if topic is None or partition is None or code is not ErrorCode.NONE:
        return ResponsePartitionData(partition_index=data.partition_index, error_code=code)
    record = change_partition(
        context,
        topic,
        data.partition_index,
        lambda replica: is_active(context, replica),
        target_isr=tuple(member.broker_id for member in _members(data)),
        leader_recovery_state=data.leader_recovery_state,
    )
    after = partition
    if record is not None:
        records.append(record)
        after = _after(context.image, topic, data.partition_index, record)
        if after.leader != leader_id:
            # The leader has left itself out of the ISR, or has completed a reassignment that removes it. The change is made, and
            # this code tells it that it no longer leads.
            return ResponsePartitionData(partition_index=data.partition_index, error_code=ErrorCode.NEW_LEADER_ELECTED)
    return ResponsePartitionData(
        partition_index=data.partition_index,
        leader_id=after.leader,
        leader_epoch=after.leader_epoch,
        isr=list(after.isr),
        leader_recovery_state=after.leader_recovery_state,
        partition_epoch=after.partition_epoch,
    )


def _members(data: PartitionData) -> list[BrokerState]:
    """Return the requested ISR with broker epochs. Version 2 of the request has none, so any epoch matches."""
    return data.new_isr_with_epochs or [BrokerState(broker_id=broker_id, broker_epoch=ANY_EPOCH) for broker_id in data.new_isr]


def _after(image: MetadataImage, topic: TopicImage, index: int, record: Record) -> PartitionImage:
    """Return the partition as it will be once `record` is applied. The image itself is not changed."""
    return image.apply([record], image.offset + 1).topics[topic.name].partitions[index]


def _refusal(leader_id: int, partition: PartitionImage | None, data: PartitionData, context: DecisionContext) -> ErrorCode:
    if partition is None:
        return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    if data.leader_epoch > partition.leader_epoch or data.partition_epoch > partition.partition_epoch:
        # The leader knows newer metadata, so this controller is no longer the active one.
        return ErrorCode.NOT_CONTROLLER
    if data.leader_epoch < partition.leader_epoch:
        return ErrorCode.FENCED_LEADER_EPOCH
    if leader_id != partition.leader:
        return ErrorCode.INVALID_REQUEST
    if data.partition_epoch < partition.partition_epoch:
        return ErrorCode.INVALID_UPDATE_VERSION
    return _refusal_of_members(partition, data, context)


def _refusal_of_members(partition: PartitionImage, data: PartitionData, context: DecisionContext) -> ErrorCode:
    """Return why the proposed members are refused, or NONE.

    After an unclean election a partition is RECOVERING, until its leader reports RECOVERED in such a request (KIP-704).
    """
    members = _members(data)
    ids = [member.broker_id for member in members]
    valid = bool(ids) and len(set(ids)) == len(ids) and all(broker_id in partition.replicas for broker_id in ids)
    state = data.leader_recovery_state
    # A request may say RECOVERING only if its ISR has one member, and the partition has not already become RECOVERED.
    recovers = state == RECOVERING and (len(ids) > 1 or partition.leader_recovery_state == RECOVERED)
    if not valid or recovers or state not in (RECOVERED, RECOVERING):
        return ErrorCode.INVALID_REQUEST
    for member in members:
        known = context.image.brokers.get(member.broker_id)
        if known is None or known.fenced or known.in_controlled_shutdown:
            return ErrorCode.INELIGIBLE_REPLICA
        if member.broker_epoch not in (ANY_EPOCH, known.epoch):
            return ErrorCode.INELIGIBLE_REPLICA
    return ErrorCode.NONE
