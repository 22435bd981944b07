"""DescribeCluster (API key 60), versions 0-2: list the cluster's brokers or, on a controller listener, its controllers (KIP-919).

Each registered node is listed with its address on the listener that the request came in on. This corresponds to Kafka's
``AuthHelper.computeDescribeClusterResponse`` and ``ControllerRegistrationsPublisher``.
"""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_cluster import (
    DescribeClusterBroker,
    DescribeClusterRequest,
    DescribeClusterResponse,
)

from tinykraft.authorizer.port import ALTER_CLUSTER
from tinykraft.server.security.authorized_operations import cluster_operations
from tinykraft.server.services import NodeServices, RequestContext

BROKERS, CONTROLLERS = 1, 2
NAMES = {BROKERS: "BROKER", CONTROLLERS: "CONTROLLER"}
# Before this version there were no endpoint types, and no error codes for them.
ENDPOINT_TYPES_SINCE = 1


def handle(request: DescribeClusterRequest, context: RequestContext, broker: NodeServices) -> DescribeClusterResponse:
    kind = CONTROLLERS if context.listener_name in broker.config.controller_listener_names else BROKERS
    if kind == CONTROLLERS and not broker.authorizer.allows(context, ALTER_CLUSTER):
        error = ALTER_CLUSTER.denial()
        return DescribeClusterResponse(error_code=error.code, error_message=error.message)
    if request.endpoint_type != kind:
        return _mismatch(request.endpoint_type, kind, context)
    if kind == BROKERS:
        found = _brokers(request, context, broker)
        # A broker names itself as the controller, since it forwards admin requests. -1 means none.
        controller = broker.node_id if any(node.broker_id == broker.node_id for node in found) else -1
    else:
        # Clients of a controller listener send their next requests to the active controller.
        found = _controllers(context, broker)
        leader_id = broker.quorum.leader_id
        controller = leader_id if any(node.broker_id == leader_id for node in found) else -1
    response = DescribeClusterResponse(cluster_id=broker.cluster_id, controller_id=controller, brokers=found, endpoint_type=kind)
    if request.include_cluster_authorized_operations:
        response.cluster_authorized_operations = cluster_operations(broker.authorizer, context)
    return response


def _mismatch(wanted: int, kind: int, context: RequestContext) -> DescribeClusterResponse:
    if wanted in NAMES:
        code = ErrorCode.MISMATCHED_ENDPOINT_TYPE
        text = f"The request was sent to an endpoint of type {NAMES[kind]}, but we wanted an endpoint of type {NAMES[wanted]}"
    else:
        code, text = ErrorCode.UNSUPPORTED_ENDPOINT_TYPE, f"Unsupported endpoint type {wanted}"
    if context.api_version < ENDPOINT_TYPES_SINCE:
        code = ErrorCode.INVALID_REQUEST
    return DescribeClusterResponse(error_code=code, error_message=text)


def _brokers(request: DescribeClusterRequest, context: RequestContext, broker: NodeServices) -> list[DescribeClusterBroker]:
    return [
        DescribeClusterBroker(broker_id=node_id, host=endpoint.host, port=endpoint.port, rack=node.rack, is_fenced=node.fenced)
        for node_id, node in sorted(broker.metadata.image.brokers.items())
        if (endpoint := node.endpoint(context.listener_name)) is not None and (not node.fenced or request.include_fenced_brokers)
    ]


def _controllers(context: RequestContext, broker: NodeServices) -> list[DescribeClusterBroker]:
    return [
        DescribeClusterBroker(broker_id=node_id, host=endpoint.host, port=endpoint.port)
        for node_id, node in sorted(broker.metadata.image.controllers.items())
        if (endpoint := node.endpoint(context.listener_name)) is not None
    ]
