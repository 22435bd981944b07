"""ListConfigResources (API key 74), versions 0-1: the names of everything that has settings (KIP-1142).

Version 0 asks for subscriptions to client metrics only. This broker has none of those.
A group is listed when it has settings of its own.
"""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.list_config_resources import (
    ConfigResource,
    ListConfigResourcesRequest,
    ListConfigResourcesResponse,
)

from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE
from tinykraft.server.services import BrokerServices, RequestContext

BROKER_LOGGER_RESOURCE, CLIENT_METRICS_RESOURCE = 8, 16  # Kafka's codes for these resource types


def handle(request: ListConfigResourcesRequest, context: RequestContext, broker: BrokerServices) -> ListConfigResourcesResponse:
    image = broker.metadata.image
    live = [str(node_id) for node_id in sorted(image.brokers) if broker.reachable(node_id, context.listener_name)]
    names: dict[int, list[str]] = {CLIENT_METRICS_RESOURCE: []}  # by the resource types that this request version supports
    if context.api_version >= 1:
        groups = [name for kind, name in image.configs if kind == GROUP_RESOURCE]
        names |= {GROUP_RESOURCE: groups, BROKER_LOGGER_RESOURCE: live, BROKER_RESOURCE: live, TOPIC_RESOURCE: list(image.topics)}
    wanted = set(request.resource_types or names)
    if not wanted <= names.keys():
        return ListConfigResourcesResponse(error_code=ErrorCode.UNSUPPORTED_VERSION)
    found = [ConfigResource(resource_name=name, resource_type=kind) for kind in names if kind in wanted for name in names[kind]]
    return ListConfigResourcesResponse(config_resources=found)
