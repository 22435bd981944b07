"""TxnOffsetCommit (API key 28), versions 0-5: store the offsets of a group as part of a transaction.

The request is converted to an OffsetCommit on behalf of a producer. The offsets are written to the group's partition of
`__consumer_offsets`, so the transaction coordinator first verifies that this partition belongs to the transaction. From version 5
on, the coordinator adds the partition instead (KIP-890).
"""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
    OffsetCommitResponsePartition,
)
from tinykraft_wire.protocol.messages.txn_offset_commit import (
    TxnOffsetCommitRequest,
    TxnOffsetCommitResponse,
    TxnOffsetCommitResponsePartition,
    TxnOffsetCommitResponseTopic,
)
from tinykraft_wire.record.batch import NO_SEQUENCE

from tinykraft.authorizer.port import READ_GROUP
from tinykraft.coordinator.journal import APPEND_ERRORS, Producer
from tinykraft.coordinator.runtime import partition_of
from tinykraft.group.offsets import commit_error
from tinykraft.metadata.topic_names import CONSUMER_OFFSETS
from tinykraft.replication.partition import Partition
from tinykraft.server.handlers.offset_commit import merge, take_unknown
from tinykraft.server.producing.verifier import Verdicts
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

ADDS_PARTITION_SINCE = 5
# Errors that older clients do not know, each with the first version that has it and its substitute in earlier ones.
LATER_ERRORS: dict[int, tuple[int, ErrorCode]] = {
    ErrorCode.COORDINATOR_LOAD_IN_PROGRESS: (2, ErrorCode.COORDINATOR_NOT_AVAILABLE),
    ErrorCode.TRANSACTION_ABORTABLE: (4, ErrorCode.INVALID_TXN_STATE),
}


def handle(
    request: TxnOffsetCommitRequest, context: RequestContext, broker: BrokerServices
) -> TxnOffsetCommitResponse | Deferred:
    version = context.api_version
    if not broker.authorizer.allows(context, READ_GROUP, request.group_id):
        return refuse(request, version, READ_GROUP.denial())
    commit = _as_commit(request)
    refused = take_unknown(commit, context, broker)  # removes unknown and unauthorized partitions, and returns their errors
    if not commit.topics:
        return _response(OffsetCommitResponse(topics=refused), version)

    def respond(response: OffsetCommitResponse) -> None:
        merge(response, refused)
        context.respond(_response(response, version))

    def verified(verdicts: Verdicts) -> None:
        ((code, guard),) = verdicts.values()  # the guard lets the append detect that the transaction has ended meanwhile
        if code is not ErrorCode.NONE:
            respond(commit_error(commit, APPEND_ERRORS.get(code, code)))  # a log's error becomes a coordinator's error
        elif request.producer_id < 0:
            # This is reached only with verification switched off. Without a producer id, nothing could ever end the transaction.
            respond(commit_error(commit, ErrorCode.INVALID_PRODUCER_ID_MAPPING))
        else:
            broker.groups.offset_commit(commit, version, respond, Producer(request.producer_id, request.producer_epoch, guard))

    try:
        partition = _offsets_partition(request.group_id, broker)
    except KafkaError as error:
        respond(commit_error(commit, APPEND_ERRORS.get(error.code, error.code)))
        return DEFERRED
    broker.verifier.verify(
        request.transactional_id,
        request.producer_id,
        request.producer_epoch,
        {partition: NO_SEQUENCE},  # offset commits have no sequence numbers
        add=version >= ADDS_PARTITION_SINCE,
        on_done=verified,
    )
    return DEFERRED


def _offsets_partition(group_id: str, broker: BrokerServices) -> Partition:
    """Return the group's partition of `__consumer_offsets`. Raises KafkaError if it is not on this node."""
    if not group_id:
        raise KafkaError(ErrorCode.INVALID_GROUP_ID)
    count = broker.groups.runtime.topic.partition_count()
    return broker.replicas.find(CONSUMER_OFFSETS, partition_of(group_id, max(count, 1)))


def _as_commit(request: TxnOffsetCommitRequest) -> OffsetCommitRequest:
    return OffsetCommitRequest(
        group_id=request.group_id,
        generation_id_or_member_epoch=request.generation_id,
        member_id=request.member_id,
        group_instance_id=request.group_instance_id,
        topics=[
            OffsetCommitRequestTopic(
                name=topic.name,
                partitions=[
                    OffsetCommitRequestPartition(
                        partition_index=partition.partition_index,
                        committed_offset=partition.committed_offset,
                        committed_leader_epoch=partition.committed_leader_epoch,
                        committed_metadata=partition.committed_metadata,
                    )
                    for partition in topic.partitions
                ],
            )
            for topic in request.topics
        ],
    )


def _response(response: OffsetCommitResponse, version: int) -> TxnOffsetCommitResponse:
    def convert(result: OffsetCommitResponsePartition) -> TxnOffsetCommitResponsePartition:
        since, substitute = LATER_ERRORS.get(result.error_code, (0, ErrorCode.NONE))
        code = result.error_code if version >= since else substitute
        return TxnOffsetCommitResponsePartition(partition_index=result.partition_index, error_code=code)

    result = TxnOffsetCommitResponse()
    for topic in response.topics:
        result.topics.append(TxnOffsetCommitResponseTopic(name=topic.name, partitions=list(map(convert, topic.partitions))))
    return result


def refuse(request: TxnOffsetCommitRequest, version: int, error: KafkaError) -> TxnOffsetCommitResponse:
    return _response(commit_error(_as_commit(request), error.code), version)
