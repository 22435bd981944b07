"""AlterReplicaLogDirs (API key 34), versions 1-2: confirms that replicas are in this broker's only log directory.

Nothing ever moves. ``kafka-reassign-partitions`` sends this request for a plan that names directories, as its rollback plans do.
"""

from collections.abc import Callable

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.alter_replica_log_dirs import (
    AlterReplicaLogDirPartitionResult,
    AlterReplicaLogDirsRequest,
    AlterReplicaLogDirsResponse,
    AlterReplicaLogDirTopicResult,
)

from tinykraft.server.services import BrokerServices, RequestContext

# Kafka moves a replica through a directory whose name ends in a period, 32 hexadecimal digits and "-future".
FUTURE_SUFFIX_LENGTH, FILE_NAME_MAX = 40, 255


def handle(request: AlterReplicaLogDirsRequest, context: RequestContext, broker: BrokerServices) -> AlterReplicaLogDirsResponse:
    def code(path: str, name: str, index: int) -> ErrorCode:
        if len(f"{name}-{index}") + FUTURE_SUFFIX_LENGTH > FILE_NAME_MAX:
            return ErrorCode.INVALID_TOPIC_EXCEPTION
        if path != broker.logs.directory:
            return ErrorCode.LOG_DIR_NOT_FOUND
        registration = broker.metadata.image.brokers.get(broker.node_id)
        if registration is not None and registration.is_cordoned:  # The directory is closed to new replicas.
            return ErrorCode.INVALID_REPLICA_ASSIGNMENT
        topic = broker.metadata.image.topics.get(name)
        if topic is None or index not in topic.partitions:
            return ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        # The tool retries on this error, until its reassignment has created the replica.
        return ErrorCode.NONE if (name, index) in broker.replicas.partitions else ErrorCode.REPLICA_NOT_AVAILABLE

    return _response(request, code)


def refuse(request: AlterReplicaLogDirsRequest, version: int, error: KafkaError) -> AlterReplicaLogDirsResponse:
    """Build the error response. `api_table` calls this instead of `handle` if the client lacks the API's permission."""
    return _response(request, lambda *_: error.code)


def _response(request: AlterReplicaLogDirsRequest, code: Callable[[str, str, int], ErrorCode]) -> AlterReplicaLogDirsResponse:
    # As in Kafka, the last directory counts for a partition that is named more than once.
    paths = {(topic.name, index): entry.path for entry in request.dirs for topic in entry.topics for index in topic.partitions}
    results: dict[str, AlterReplicaLogDirTopicResult] = {}
    for (name, index), path in paths.items():
        result = AlterReplicaLogDirPartitionResult(partition_index=index, error_code=code(path, name, index))
        results.setdefault(name, AlterReplicaLogDirTopicResult(topic_name=name)).partitions.append(result)
    return AlterReplicaLogDirsResponse(results=list(results.values()))
