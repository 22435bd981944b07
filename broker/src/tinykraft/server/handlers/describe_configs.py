"""DescribeConfigs (API key 32), versions 1-4: settings of topics, brokers and groups, and where each value comes from.

This corresponds to Kafka's ``ConfigHelper``. Loggers and client metrics are not supported as resources.
"""

from tinykraft_wire.protocol.acls import AclOperation
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.describe_configs import (
    DescribeConfigsRequest,
    DescribeConfigsResource,
    DescribeConfigsResourceResult,
    DescribeConfigsResponse,
    DescribeConfigsResult,
    DescribeConfigsSynonym,
)

from tinykraft.authorizer.port import CONFIG_OWNERS
from tinykraft.clock.slices import Steps, finish
from tinykraft.config.entries import ConfigEntry, DynamicSettings, broker_entries, cluster_entries, group_entries, topic_entries
from tinykraft.metadata import topic_names
from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE
from tinykraft.server.services import NodeServices, Reply, RequestContext

# A small request is handled at once (`finish`). For a larger one `handle` returns a generator, which yields to other requests.
RESOURCES_AT_ONCE, RESOURCES_PER_STEP = 50, 5


def handle(request: DescribeConfigsRequest, context: RequestContext, broker: NodeServices) -> Reply | Steps[Reply]:
    steps = _describe_all(request, context, broker)
    return finish(steps) if len(request.resources) <= RESOURCES_AT_ONCE else steps


def _describe_all(request: DescribeConfigsRequest, context: RequestContext, broker: NodeServices) -> Steps[Reply]:
    response = DescribeConfigsResponse()
    unknown = min({resource.resource_type for resource in request.resources} - CONFIG_OWNERS.keys(), default=None)
    for number, resource in enumerate(request.resources, 1):
        response.results.append(_describe(resource, request, context, broker, unknown))
        if number % RESOURCES_PER_STEP == 0:
            yield
    return response


def _describe(
    resource: DescribeConfigsResource,
    request: DescribeConfigsRequest,
    context: RequestContext,
    broker: NodeServices,
    unknown: int | None,
) -> DescribeConfigsResult:
    result = DescribeConfigsResult(resource_type=resource.resource_type, resource_name=resource.resource_name, error_message=None)
    try:
        if unknown is not None:  # As in Kafka, this fails every resource of the request.
            raise _unsupported(unknown)
        broker.authorizer.check_configs(context, AclOperation.DESCRIBE_CONFIGS, resource.resource_type, resource.resource_name)
        entries = _entries(resource.resource_type, resource.resource_name, broker)
    except KafkaError as error:
        result.error_code, result.error_message = error.code, error.message
        return result
    wanted = resource.configuration_keys
    result.configs = [_shown(entry, request) for entry in entries if not wanted or entry.name in wanted]
    return result


def _entries(kind: int, name: str, broker: NodeServices) -> list[ConfigEntry]:
    image = broker.metadata.image
    dynamic = DynamicSettings(image.config(BROKER_RESOURCE, str(broker.node_id)), image.config(BROKER_RESOURCE, ""))
    if kind == TOPIC_RESOURCE:
        if topic_names.problem(name) is not None:
            raise KafkaError(ErrorCode.INVALID_TOPIC_EXCEPTION, topic_names.problem(name))
        if name not in image.topics:
            raise KafkaError(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
        return topic_entries(broker.config, image.config(TOPIC_RESOURCE, name), dynamic)
    if kind == GROUP_RESOURCE:
        if not name:
            raise KafkaError(ErrorCode.INVALID_REQUEST, "Group name must not be empty")
        return group_entries(broker.config, image.config(GROUP_RESOURCE, name), dynamic)
    if kind != BROKER_RESOURCE:
        raise _unsupported(kind)
    if name == "":  # The empty name stands for the defaults of all brokers.
        return cluster_entries(broker.config, dynamic)
    if name != str(broker.node_id):
        raise KafkaError(
            ErrorCode.INVALID_REQUEST, f"Unexpected broker id, expected {broker.node_id} or empty string, but received {name}"
        )
    return broker_entries(broker.config, dynamic)


def _unsupported(kind: int) -> KafkaError:
    problem = f"Unsupported resource type: {kind}; topics (2), brokers (4) and groups (32) can be described."
    return KafkaError(ErrorCode.INVALID_REQUEST, problem)


def _shown(entry: ConfigEntry, request: DescribeConfigsRequest) -> DescribeConfigsResourceResult:
    synonyms = entry.synonyms if request.include_synonyms else []
    return DescribeConfigsResourceResult(
        name=entry.name,
        value=entry.value,
        read_only=entry.read_only,
        config_source=entry.source,
        is_sensitive=entry.sensitive,
        synonyms=[DescribeConfigsSynonym(name=synonym.name, value=synonym.value, source=synonym.source) for synonym in synonyms],
        config_type=entry.type,
        documentation=entry.doc if request.include_documentation else None,
    )
