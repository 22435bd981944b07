"""Validates and decides changes to the dynamic configuration of topics, brokers and groups.

AlterConfigs is translated into IncrementalAlterConfigs. This corresponds to Kafka's ``ConfigurationControlManager``. A broker
resource without a name means all brokers. The ELR (KIP-966) holds the replicas outside the ISR that may still be elected.
"""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from enum import IntEnum
from functools import partial

from tinykraft_wire.protocol.acls import AclOperation
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.alter_configs import AlterConfigsRequest, AlterConfigsResponse
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    AlterConfigsResourceResponse,
    IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse,
)
from tinykraft_wire.protocol.messages.metadata_records import ClearElrRecord, ConfigRecord

from tinykraft.config import ConfigError, TopicConfig
from tinykraft.config.definitions import BY_NAME, CORDONED_LOG_DIRS, find_topic, parse_topic
from tinykraft.config.dynamic import check_name, definition, stored_text
from tinykraft.config.groups import check_group, find_group, parse_group
from tinykraft.config.setting import Setting
from tinykraft.controller.context import DecisionContext
from tinykraft.core import Result
from tinykraft.metadata import topic_names
from tinykraft.metadata.features import has_elr, metadata_version
from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE
from tinykraft.metadata.records import CORDON_RECORDS_SINCE, ELR_RECORDS_SINCE

MIN_INSYNC_REPLICAS = "min.insync.replicas"
PARSERS = {TOPIC_RESOURCE: parse_topic, GROUP_RESOURCE: parse_group}
# Bounds of what is stored for one broker or for all, since any name is accepted there.
BROKER_SETTINGS_MAX = 400
NAME_LENGTH_MAX = 255
# The longest string that the older versions of DescribeConfigs can return.
VALUE_BYTES_MAX = 32767


class Operation(IntEnum):
    """An operation of IncrementalAlterConfigs. APPEND and SUBTRACT apply only to lists."""

    SET = 0
    DELETE = 1
    APPEND = 2
    SUBTRACT = 3


def alter_configs(
    request: IncrementalAlterConfigsRequest, context: DecisionContext
) -> Result[Record, IncrementalAlterConfigsResponse]:
    """Decide IncrementalAlterConfigs. The changes to one resource are applied all or not at all."""
    times = Counter((resource.resource_type, resource.resource_name) for resource in request.resources)
    responses: list[AlterConfigsResourceResponse] = []
    records: list[Record] = []
    for resource in request.resources:
        response = AlterConfigsResourceResponse(
            resource_type=resource.resource_type, resource_name=resource.resource_name, error_message=None
        )
        try:
            if times[resource.resource_type, resource.resource_name] > 1:
                raise KafkaError(ErrorCode.INVALID_REQUEST, "Each resource must appear at most once.")
            records += _alter(resource, context)
        except KafkaError as error:
            response.error_code, response.error_message = error.code, error.message
        responses.append(response)
    if metadata_version(context.image) >= ELR_RECORDS_SINCE:
        records += _clear_elr_records(records)
    return Result(IncrementalAlterConfigsResponse(responses=responses), [] if request.validate_only else records)


def _clear_elr_records(changed: Sequence[Record]) -> list[Record]:
    """Clear the ELRs where min.insync.replicas changes: their members may lack records committed afterwards (KIP-966)."""
    records: list[Record] = []
    for record in changed:
        if isinstance(record, ConfigRecord) and record.name == MIN_INSYNC_REPLICAS:
            topic = record.resource_name if record.resource_type == TOPIC_RESOURCE else ""  # "" clears the ELRs of all topics.
            records.append(ClearElrRecord(topic_name=topic))
    return records


def refuse_alter(request: IncrementalAlterConfigsRequest, error: KafkaError) -> IncrementalAlterConfigsResponse:
    return IncrementalAlterConfigsResponse(
        responses=[
            AlterConfigsResourceResponse(
                error_code=error.code,
                error_message=error.message,
                resource_type=resource.resource_type,
                resource_name=resource.resource_name,
            )
            for resource in request.resources
        ]
    )


def replace_configs(request: AlterConfigsRequest, context: DecisionContext) -> Result[Record, AlterConfigsResponse]:
    """Decide AlterConfigs, which replaces all settings of a resource: those that it omits return to their defaults."""
    changes = _as_changes(request)
    for resource in changes.resources:
        named = {item.name for item in resource.configs}
        omitted = sorted(context.image.config(resource.resource_type, resource.resource_name).keys() - named)
        resource.configs += [AlterableConfig(name=name, config_operation=Operation.DELETE, value=None) for name in omitted]
    result = alter_configs(changes, context)
    return Result(AlterConfigsResponse(responses=result.response.responses), result.records)


def refuse_replace(request: AlterConfigsRequest, error: KafkaError) -> AlterConfigsResponse:
    return AlterConfigsResponse(responses=refuse_alter(_as_changes(request), error).responses)


def _as_changes(request: AlterConfigsRequest) -> IncrementalAlterConfigsRequest:
    resources = [
        AlterConfigsResource(
            resource_type=resource.resource_type,
            resource_name=resource.resource_name,
            configs=[
                AlterableConfig(name=item.name, config_operation=Operation.SET, value=item.value) for item in resource.configs
            ],
        )
        for resource in request.resources
    ]
    return IncrementalAlterConfigsRequest(resources=resources, validate_only=request.validate_only)


def _alter(resource: AlterConfigsResource, context: DecisionContext) -> list[Record]:
    """Return a record for each setting of the resource that changes. Raises KafkaError if any change is not allowed."""
    kind, name = resource.resource_type, resource.resource_name
    if context.caller is not None:
        context.authorizer.check_configs(context.caller, AclOperation.ALTER_CONFIGS, kind, name)
    _check_names(resource.configs)
    if kind in PARSERS:
        _check_operations(resource.configs, partial(_setting, kind))
    _check_resource(kind, name, context)
    if kind == BROKER_RESOURCE:
        _check_broker_changes(name, [item for item in resource.configs if item.config_operation != Operation.DELETE])
    current = dict(context.image.config(kind, name))
    after: dict[str, str | None] = {**current}
    changed: list[Record] = []
    for item in resource.configs:
        value = after[item.name] = _new_value(kind, item, current, context)
        if value != current.get(item.name):
            if has_elr(context.image):
                _check_minimum(kind, name, item.name, value)
            changed.append(ConfigRecord(resource_type=kind, resource_name=name, name=item.name, value=value))
    settings = {key: value for key, value in after.items() if value is not None}
    if kind == TOPIC_RESOURCE:
        check_together(settings, context)
        if name not in context.image.topics:  # As in Kafka, invalid settings are reported first.
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, f"The topic '{name}' does not exist.")
    elif kind == GROUP_RESOURCE:
        try:
            check_group(context.config.changed_by(context.dynamic), settings)
        except ConfigError as error:
            raise KafkaError(ErrorCode.INVALID_CONFIG, str(error)) from error
    else:
        _check_size(current, settings)
        _check_cordon(name, settings, context)
        _check_defaults({**context.dynamic, **settings} if name else settings, context)
    return changed


def _check_size(before: Mapping[str, str], after: Mapping[str, str]) -> None:
    if len(after) > max(len(before), BROKER_SETTINGS_MAX):
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"At most {BROKER_SETTINGS_MAX} broker settings are stored; delete some.")
    for name, text in after.items():
        # A trust store in PEM may be longer, and a password is never returned.
        if text != before.get(name) and len(text.encode()) > VALUE_BYTES_MAX and definition(name).type != "password":
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"The value of {name} is longer than {VALUE_BYTES_MAX} bytes.")


def _check_cordon(broker: str, settings: Mapping[str, str], context: DecisionContext) -> None:
    """Allow cordoning (no new replicas in a log directory) only per broker, and only if the metadata version supports it."""
    if not settings.get(CORDONED_LOG_DIRS):
        return
    if not broker:
        problem = f"Cannot update these configs at default cluster level, broker id must be specified: [{CORDONED_LOG_DIRS}]"
        raise KafkaError(ErrorCode.INVALID_REQUEST, problem)
    if metadata_version(context.image) < CORDON_RECORDS_SINCE:
        problem = f"{CORDONED_LOG_DIRS} needs metadata.version 4.3-IV0; raise it with `tinykraft features upgrade`."
        raise KafkaError(ErrorCode.INVALID_CONFIG, problem)


def _check_defaults(dynamic: Mapping[str, str], context: DecisionContext) -> None:
    """Reject broker settings whose topic defaults contradict each other, since every new topic would then fail."""
    try:
        TopicConfig.from_overrides(context.config, {}, dynamic).check()
    except ConfigError as error:
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"as the default of topics, {error}") from error


def check_together(settings: Mapping[str, str], context: DecisionContext) -> None:
    """Raise KafkaError if a topic's settings contradict each other or the defaults."""
    try:
        TopicConfig.from_overrides(context.config, settings, context.dynamic).check()
    except ConfigError as error:
        raise KafkaError(ErrorCode.INVALID_CONFIG, str(error)) from error


def _check_minimum(kind: int, resource: str, name: str, value: str | None) -> None:
    """Keep min.insync.replicas cluster-wide: an ELR is only safe if the controller and all leaders use the same value."""
    if kind == BROKER_RESOURCE and name == MIN_INSYNC_REPLICAS:
        if resource:
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"Broker-level {name} cannot be altered while ELR is enabled.")
        if value is None:
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"Cluster-level {name} cannot be removed while ELR is enabled.")


def _check_broker_changes(broker: str, items: Sequence[AlterableConfig]) -> None:
    # This comes first because checking each name of a huge request would stall the event loop.
    if len(items) > BROKER_SETTINGS_MAX:
        raise KafkaError(ErrorCode.INVALID_CONFIG, f"One request sets at most {BROKER_SETTINGS_MAX} broker settings.")
    _check_operations(items, definition)
    for name in (item.name for item in items):
        if not 0 < len(name) <= NAME_LENGTH_MAX or not name.isprintable():
            raise KafkaError(ErrorCode.INVALID_REQUEST, f"The name of a setting has 1 to {NAME_LENGTH_MAX} printable characters.")
        try:
            check_name(name, for_all_brokers=not broker)
        except ConfigError as error:
            raise KafkaError(ErrorCode.INVALID_REQUEST, str(error)) from error


def _check_names(items: Sequence[AlterableConfig]) -> None:
    names = [item.name for item in items]
    if len(set(names)) < len(names):
        raise KafkaError(ErrorCode.INVALID_REQUEST, "Error due to duplicate config keys")
    without = [item.name for item in items if item.value is None and item.config_operation != Operation.DELETE]
    if without:
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"Null value not supported for : {', '.join(without)}")


def _check_resource(kind: int, name: str, context: DecisionContext) -> None:
    """Raise KafkaError unless the resource is a topic, a group, a registered broker, or all brokers (no name)."""
    if kind == TOPIC_RESOURCE:
        if not name:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "Default topic resources are not allowed.")
        if wrong := topic_names.problem(name):
            raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, wrong)
        return
    if kind == GROUP_RESOURCE:
        if not name:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "Default group resources are not allowed.")
        return
    if kind != BROKER_RESOURCE:
        problem = f"Settings of resource type {kind} cannot be changed; topics (2), brokers (4) and groups (32) can."
        raise KafkaError(ErrorCode.INVALID_REQUEST, problem)
    if name and not name.isdecimal():
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"Node id must be an integer, but it is: {name}")
    # No broker would read the settings of a name such as 01.
    if name and name not in map(str, context.image.brokers):
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"No broker with id {name} is registered.")


def _setting(kind: int, name: str) -> Setting:
    """Return a setting's definition. Raises KafkaError if topics or groups have no such setting."""
    try:
        if kind == TOPIC_RESOURCE:
            return find_topic(name)
        if kind == GROUP_RESOURCE:
            return find_group(name)
    except ConfigError as error:
        raise KafkaError(ErrorCode.INVALID_CONFIG, str(error)) from error
    return definition(name)


def _new_value(kind: int, item: AlterableConfig, current: dict[str, str], context: DecisionContext) -> str | None:
    """Return the setting's validated value after the operation, or None if it is removed."""
    if item.config_operation not in list(Operation):
        raise KafkaError(ErrorCode.INVALID_REQUEST, f"Unknown operation type {item.config_operation} for {item.name}.")
    operation = Operation(item.config_operation)
    if operation is Operation.DELETE:
        return None
    setting = _setting(kind, item.name)
    text = item.value or ""
    if operation is not Operation.SET:
        text = _listed(setting, item, current, context, append=operation is Operation.APPEND)
    try:
        return setting.render(PARSERS[kind](item.name, text)) if kind in PARSERS else stored_text(item.name, text)
    except ConfigError as error:
        # Kafka uses one error code for topic and group settings, and another for broker settings.
        code = ErrorCode.INVALID_CONFIG if kind in PARSERS else ErrorCode.INVALID_REQUEST
        raise KafkaError(code, str(error)) from error


def _check_operations(items: Sequence[AlterableConfig], find: Callable[[str], Setting]) -> None:
    """Refuse APPEND and SUBTRACT for a setting that is not a list. Kafka does this before it validates any name or value."""
    for item in items:
        if item.config_operation in (Operation.APPEND, Operation.SUBTRACT) and find(item.name).type != "list":
            what = Operation(item.config_operation).name
            raise KafkaError(ErrorCode.INVALID_CONFIG, f"Can't {what} to key {item.name} because its type is not LIST.")


def _listed(setting: Setting, item: AlterableConfig, current: dict[str, str], context: DecisionContext, *, append: bool) -> str:
    """Apply APPEND or SUBTRACT to a comma-separated list. If the resource has none, start from this node's static value."""
    before = current.get(item.name)
    if before is None:
        before = setting.render(context.config.value(setting.name) if setting.name in BY_NAME else setting.default or ())
    parts = [part for part in setting.normalized(before).split(",") if part]
    given = (item.value or "").rstrip(",").split(",")  # As in Kafka, entries are not trimmed, and only the last may be empty.
    if append:
        parts += [part for part in given if part not in parts]
    else:
        parts = [part for part in parts if part not in given]
    return ",".join(parts)
