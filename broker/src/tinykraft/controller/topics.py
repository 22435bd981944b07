"""Decides CreateTopics, DeleteTopics and CreatePartitions requests, as Kafka's ``ReplicationControlManager`` does.

Each topic succeeds or fails on its own, unless the request has too many partitions. A `refuse_*` function fails all of them. A
handler changes nothing: it reads the metadata (`context.image`), and returns a `Result` with the response and the records to
append.
"""

from collections import Counter
from collections.abc import Mapping
from typing import NamedTuple

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.create_partitions import (
    CreatePartitionsRequest,
    CreatePartitionsResponse,
    CreatePartitionsTopic,
    CreatePartitionsTopicResult,
)
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfigs,
    CreatableTopicResult,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from tinykraft_wire.protocol.messages.delete_topics import DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse
from tinykraft_wire.protocol.messages.metadata_records import ConfigRecord, RemoveTopicRecord, TopicRecord
from tinykraft_wire.protocol.types import UUID, ZERO_UUID

from tinykraft.authorizer.port import (
    ALTER_TOPIC,
    CREATE_IN_CLUSTER,
    CREATE_TOPIC,
    DELETE_IN_CLUSTER,
    DELETE_TOPIC,
    DESCRIBE_TOPIC,
    DESCRIBE_TOPIC_CONFIGS,
)
from tinykraft.config import ConfigError
from tinykraft.config.definitions import find_topic, parse_topic
from tinykraft.config.entries import DynamicSettings, topic_entries
from tinykraft.controller.assignment import Assignment
from tinykraft.controller.configs import check_together
from tinykraft.controller.context import RECORDS_PER_REQUEST_MAX, DecisionContext
from tinykraft.controller.placement import check_assignment, new_partition, place
from tinykraft.core import Result
from tinykraft.metadata import topic_names
from tinykraft.metadata.image import TOPIC_RESOURCE, TopicImage

PARTITIONS_PER_REQUEST_MAX = RECORDS_PER_REQUEST_MAX
TOO_MANY_PARTITIONS = KafkaError(ErrorCode.POLICY_VIOLATION, "Excessively large number of partitions per request.")


def has_work(request: CreateTopicsRequest | CreatePartitionsRequest | DeleteTopicsRequest, context: DecisionContext) -> bool:
    """Whether any topic's answer depends on the metadata. Kafka refuses the others before it looks at the request's deadline."""
    if isinstance(request, DeleteTopicsRequest):
        single = [state for state, times in Counter(_wanted(request)).items() if times == 1]
        is_valid = any((state.name is None) != (state.topic_id == ZERO_UUID) for state in single)
        return is_valid and bool(context.config.value("delete.topic.enable"))
    if isinstance(request, CreateTopicsRequest):
        return bool(_admitted(request, context))
    times = Counter(topic.name for topic in request.topics)
    return any(count == 1 and context.allows(ALTER_TOPIC, name, quiet=True) for name, count in times.items())


def _admitted(request: CreateTopicsRequest, context: DecisionContext) -> list[CreatableTopic]:
    """Return the topics that are named once, and that the caller may create."""
    times = Counter(topic.name for topic in request.topics)
    single = [topic for topic in request.topics if times[topic.name] == 1 and topic.name != topic_names.CLUSTER_METADATA]
    if context.allows(CREATE_IN_CLUSTER, quiet=True):
        return single
    return [topic for topic in single if context.allows(CREATE_TOPIC, topic.name, quiet=True)]


def create_topics(request: CreateTopicsRequest, context: DecisionContext) -> Result[Record, CreateTopicsResponse]:
    """Create topics with their partitions and settings. A topic that the request names twice is refused."""
    if sum(_wanted_partitions(topic, context) for topic in _admitted(request, context)) > PARTITIONS_PER_REQUEST_MAX:
        return Result(refuse_create(request, TOO_MANY_PARTITIONS))
    times = Counter(topic.name for topic in request.topics)
    flat = {_flat(name): name for name in context.image.topics}
    results, records = [], []
    for topic in request.topics:
        if times[topic.name] > 1:
            continue
        try:
            result, decided = _create(topic, context, flat)
            results.append(result)
            records += decided
        except KafkaError as error:
            results.append(_refused(topic.name, error))
    results += [_refused(name, KafkaError(ErrorCode.INVALID_REQUEST, "Duplicate topic name.")) for name in _repeated(times)]
    return Result(CreateTopicsResponse(topics=results), [] if request.validate_only else records)


def _wanted_partitions(topic: CreatableTopic, context: DecisionContext) -> int:
    if topic.assignments:
        return len(topic.assignments)
    return int(context.config.num_partitions) if topic.num_partitions == -1 else max(topic.num_partitions, 0)


def _repeated(times: Mapping[str, int]) -> list[str]:
    return [name for name, count in times.items() if count > 1]


def _refused(name: str, error: KafkaError) -> CreatableTopicResult:
    return CreatableTopicResult(name=name, error_code=error.code, error_message=error.message)


def refuse_create(request: CreateTopicsRequest, error: KafkaError) -> CreateTopicsResponse:
    return CreateTopicsResponse(topics=[_refused(name, error) for name in dict.fromkeys(topic.name for topic in request.topics)])


def _create(
    topic: CreatableTopic, context: DecisionContext, flat: Mapping[str, str]
) -> tuple[CreatableTopicResult, list[Record]]:
    """Return one new topic's result and records, or raise KafkaError. `flat` maps `_flat(name)` to each existing name."""
    _check_name(topic.name, context, flat)
    overrides = _check_configs(topic, context)
    assignments = _assignments(topic, context)
    topic_id = context.randomness.uuid4()
    records: list[Record] = [TopicRecord(name=topic.name, topic_id=topic_id)]
    records += [
        ConfigRecord(resource_type=TOPIC_RESOURCE, resource_name=topic.name, name=name, value=value)
        for name, value in overrides.items()
    ]
    records += [new_partition(context, topic_id, index, replicas) for index, replicas in enumerate(assignments)]
    if not context.allows(DESCRIBE_TOPIC_CONFIGS, topic.name, quiet=True):
        code = ErrorCode.TOPIC_AUTHORIZATION_FAILED
        return CreatableTopicResult(name=topic.name, topic_id=topic_id, error_message=None, topic_config_error_code=code), records
    # Unlike DescribeConfigs, Kafka's response has the values as they were given.
    given = {item.name: item.value or "" for item in topic.configs}
    shown = topic_entries(context.config, given, DynamicSettings(cluster=context.dynamic))
    result = CreatableTopicResult(
        name=topic.name,
        topic_id=topic_id,
        error_message=None,
        num_partitions=len(assignments),
        replication_factor=len(assignments[0]),
        configs=[CreatableTopicConfigs(name=e.name, value=e.value, config_source=e.source, read_only=False) for e in shown],
    )
    return result, records


def _flat(name: str) -> str:
    """Return the name as metrics spell it, with underscores for periods. Two topics may not differ only in that."""
    return name.replace(".", "_")


def _check_name(name: str, context: DecisionContext, flat: Mapping[str, str]) -> None:
    if name == topic_names.CLUSTER_METADATA:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"Creation of internal topic {name} is prohibited.")
    if not (context.allows(CREATE_IN_CLUSTER, quiet=True) or context.allows(CREATE_TOPIC, name)):
        raise KafkaError(ErrorCode.TOPIC_AUTHORIZATION_FAILED, "Authorization failed.")
    wrong = topic_names.problem(name)
    if wrong is not None:
        raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, wrong)
    if name in context.image.topics:
        raise KafkaError(ErrorCode.TOPIC_ALREADY_EXISTS, f"Topic '{name}' already exists.")
    if (other := flat.get(_flat(name))) is not None:
        raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, f"Topic '{name}' collides with existing topic: {other}")


def _check_configs(topic: CreatableTopic, context: DecisionContext) -> dict[str, str]:
    """Return a new topic's settings in their canonical form. Raises KafkaError if they are invalid."""
    overrides: dict[str, str] = {}
    for item in topic.configs:
        if item.value is None:
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"Null value not supported for topic configs: {item.name}")
        try:
            value = parse_topic(item.name, item.value)
        except ConfigError as error:
            raise KafkaError(ErrorCode.INVALID_CONFIG, str(error)) from error
        overrides[item.name] = find_topic(item.name).render(value)
    check_together(overrides, context)
    return overrides


def _assignments(topic: CreatableTopic, context: DecisionContext) -> list[list[int]]:
    if topic.assignments:
        return _manual_assignments(topic, context)
    if topic.replication_factor == 0 or topic.replication_factor < -1:
        raise KafkaError(
            ErrorCode.INVALID_REPLICATION_FACTOR, "Replication factor must be larger than 0, or -1 to use the default value."
        )
    if topic.num_partitions == 0 or topic.num_partitions < -1:
        raise KafkaError(ErrorCode.INVALID_PARTITIONS, "Number of partitions was set to an invalid non-positive value.")
    partitions = context.config.num_partitions if topic.num_partitions == -1 else topic.num_partitions
    factor = context.config.default_replication_factor if topic.replication_factor == -1 else topic.replication_factor
    return place(context, partitions, factor)


def _manual_assignments(topic: CreatableTopic, context: DecisionContext) -> list[list[int]]:
    if topic.replication_factor != -1:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, "A manual partition assignment was specified, but replication factor was not set to -1."
        )
    if topic.num_partitions != -1:
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, "A manual partition assignment was specified, but numPartitions was not set to -1."
        )
    found: dict[int, list[int]] = {}
    for item in topic.assignments:
        if item.partition_index in found:
            raise KafkaError(
                ErrorCode.INVALID_REPLICA_ASSIGNMENT,
                f"Found multiple manual partition assignments for partition {item.partition_index}",
            )
        check_assignment(context, item.broker_ids)
        found[item.partition_index] = list(item.broker_ids)
    if sorted(found) != list(range(len(found))):
        raise KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, "partitions should be a consecutive 0-based integer sequence")
    if len({len(replicas) for replicas in found.values()}) > 1:
        raise KafkaError(ErrorCode.INVALID_REPLICA_ASSIGNMENT, "Inconsistent replication factor between partitions.")
    return [found[index] for index in range(len(found))]


def delete_topics(request: DeleteTopicsRequest, context: DecisionContext) -> Result[Record, DeleteTopicsResponse]:
    """Delete topics by name or id, as Kafka's ``ControllerApis.deleteTopics`` does. One that is named twice is refused."""
    topics: dict[UUID, None] = {}
    results: list[DeletableTopicResult] = []
    for state, times in Counter(_wanted(request)).items():
        try:
            if times > 1:
                what = "name" if state.name is not None else "id"
                raise KafkaError(ErrorCode.INVALID_REQUEST, f"Duplicate topic {what}.")
            topic = _find(state, context)
            if not (context.allows(DELETE_IN_CLUSTER, quiet=True) or context.allows(DELETE_TOPIC, topic.name)):
                shown = topic.name if _may_see(topic.name, context, quiet=True) else state.name  # Do not leak its name.
                results.append(_undeleted(state._replace(name=shown), DELETE_TOPIC.denial()))
                continue
            if topic.topic_id in topics:
                raise KafkaError(ErrorCode.INVALID_REQUEST, "The provided topic name maps to an ID that was already supplied.")
            topics[topic.topic_id] = None
            results.append(DeletableTopicResult(name=topic.name, topic_id=topic.topic_id))
        except KafkaError as error:
            results.append(_undeleted(state, error))
    return Result(DeleteTopicsResponse(responses=results), [RemoveTopicRecord(topic_id=topic_id) for topic_id in topics])


class _Wanted(NamedTuple):  # A topic to delete, given by name or by id.
    name: str | None
    topic_id: UUID = ZERO_UUID


def _wanted(request: DeleteTopicsRequest) -> list[_Wanted]:
    return [_Wanted(name) for name in request.topic_names] + [_Wanted(state.name, state.topic_id) for state in request.topics]


def _undeleted(state: _Wanted, error: KafkaError) -> DeletableTopicResult:
    return DeletableTopicResult(name=state.name, topic_id=state.topic_id, error_code=error.code, error_message=error.message)


def refuse_delete(request: DeleteTopicsRequest, error: KafkaError) -> DeleteTopicsResponse:
    return DeleteTopicsResponse(responses=[_undeleted(state, error) for state in dict.fromkeys(_wanted(request))])


def _may_see(name: str, context: DecisionContext, *, quiet: bool = False) -> bool:
    """Return whether the caller, who wants to delete the topic, may learn that it exists."""
    return context.allows(DELETE_IN_CLUSTER, quiet=True) or context.allows(DESCRIBE_TOPIC, name, quiet=quiet)


def _find(state: _Wanted, context: DecisionContext) -> TopicImage:
    """Return the topic to delete. Raises KafkaError if deletion is off, or the topic is unknown or hidden from the caller."""
    if not context.config.value("delete.topic.enable"):
        raise KafkaError(ErrorCode.TOPIC_DELETION_DISABLED, "Topic deletion is disabled.")
    if state.name is not None and state.topic_id != ZERO_UUID:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "You may not specify both topic name and topic id.")
    if state.name is not None:
        if not _may_see(state.name, context):
            raise DESCRIBE_TOPIC.denial()
        topic = context.image.topics.get(state.name)
        if topic is None:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, "This server does not host this topic-partition.")
        return topic
    if state.topic_id == ZERO_UUID:
        raise KafkaError(ErrorCode.INVALID_REQUEST, "Neither topic name nor id were specified.")
    topic = context.image.topic_by_id(state.topic_id)
    if topic is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_ID, "This server does not host this topic ID.")
    return topic


def create_partitions(request: CreatePartitionsRequest, context: DecisionContext) -> Result[Record, CreatePartitionsResponse]:
    times = Counter(topic.name for topic in request.topics)
    results = [_not_grown(name, KafkaError(ErrorCode.INVALID_REQUEST, "Duplicate topic name.")) for name in _repeated(times)]
    records: list[Record] = []
    for topic in request.topics:
        if times[topic.name] > 1:
            continue
        try:
            records += _add_partitions(topic, context)
            results.append(CreatePartitionsTopicResult(name=topic.name))
        except KafkaError as error:
            results.append(_not_grown(topic.name, error))
    if len(records) > PARTITIONS_PER_REQUEST_MAX:
        return Result(refuse_partitions(request, TOO_MANY_PARTITIONS))
    return Result(CreatePartitionsResponse(results=results), [] if request.validate_only else records)


def _not_grown(name: str, error: KafkaError) -> CreatePartitionsTopicResult:
    return CreatePartitionsTopicResult(name=name, error_code=error.code, error_message=error.message)


def refuse_partitions(request: CreatePartitionsRequest, error: KafkaError) -> CreatePartitionsResponse:
    return CreatePartitionsResponse(
        results=[_not_grown(name, error) for name in dict.fromkeys(topic.name for topic in request.topics)]
    )


def _add_partitions(topic: CreatePartitionsTopic, context: DecisionContext) -> list[Record]:
    """Return the records that grow a topic to the requested count, with its replication factor, or raise KafkaError."""
    if not context.allows(ALTER_TOPIC, topic.name):
        raise ALTER_TOPIC.denial()
    known = context.image.topics.get(topic.name)
    if known is None:
        raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    existing = len(known.partitions)
    if topic.count == existing:
        raise KafkaError(ErrorCode.INVALID_PARTITIONS, f"Topic already has {existing} partition(s).")
    if topic.count < existing:
        raise KafkaError(
            ErrorCode.INVALID_PARTITIONS,
            f"The topic {topic.name} currently has {existing} partition(s); {topic.count} would not be an increase.",
        )
    more = topic.count - existing
    if more > PARTITIONS_PER_REQUEST_MAX:
        raise TOO_MANY_PARTITIONS
    factor = len(Assignment.of(known.partitions[0]).target)
    if topic.assignments is None:
        replicas = place(context, more, factor)
    else:
        replicas = [list(assignment.broker_ids) for assignment in topic.assignments]
        if len(replicas) != more:
            raise KafkaError(
                ErrorCode.INVALID_REPLICA_ASSIGNMENT,
                f"Attempted to add {more} additional partition(s), but only {len(replicas)} assignment(s) were specified.",
            )
        for broker_ids in replicas:
            check_assignment(context, broker_ids)
            if len(broker_ids) != factor:
                raise KafkaError(
                    ErrorCode.INVALID_REPLICA_ASSIGNMENT,
                    f"The manual partition assignment includes a partition with {len(broker_ids)} replica(s), "
                    f"the others have {factor}.",
                )
    return [new_partition(context, known.topic_id, existing + number, broker_ids) for number, broker_ids in enumerate(replicas)]
