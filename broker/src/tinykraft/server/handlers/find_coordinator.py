"""FindCoordinator (API key 10), versions 0-6: which broker coordinates a group, a transactional id or a share partition.

The first request creates the coordinator's internal topic; until it exists the error is COORDINATOR_NOT_AVAILABLE, and clients
retry.
"""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.find_coordinator import Coordinator, FindCoordinatorRequest, FindCoordinatorResponse

from tinykraft.authorizer.port import CLUSTER_ACTION, DESCRIBE_GROUP, DESCRIBE_TRANSACTION
from tinykraft.metadata.features import why_no_share_groups, why_no_transactions
from tinykraft.server.services import BrokerServices, CloseConnection, RequestContext

GROUP_KEY, TRANSACTION_KEY, SHARE_KEY = 0, 1, 2
BATCHED_SINCE, SHARE_KEY_SINCE = 4, 6  # the first request versions with several keys, and with keys of share partitions
NOBODY = -1  # the node id and port in a response that names no coordinator


def handle(request: FindCoordinatorRequest, context: RequestContext, broker: BrokerServices) -> FindCoordinatorResponse:
    if broker.is_cut_off():
        # After any response, also an error, librdkafka would ask here again for as long as the connection is open.
        raise CloseConnection("this broker reaches no other node, so the client must ask another one for its coordinator")
    if context.api_version >= BATCHED_SINCE:
        return FindCoordinatorResponse(
            coordinators=[_find(key, request.key_type, context, broker) for key in request.coordinator_keys], error_message=None
        )
    found = _find(request.key, request.key_type, context, broker)
    return FindCoordinatorResponse(
        error_code=found.error_code, error_message=found.error_message, node_id=found.node_id, host=found.host, port=found.port
    )


def _find(key: str, key_type: int, context: RequestContext, broker: BrokerServices) -> Coordinator:
    try:
        leader = _leader_of(key, key_type, context, broker)
        registered = broker.metadata.image.brokers.get(leader)
        endpoint = registered.endpoint(context.listener_name) if registered is not None else None
        if endpoint is None:
            raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE)
    except KafkaError as error:
        return Coordinator(key=key, node_id=NOBODY, port=NOBODY, error_code=error.code, error_message=error.message)
    return Coordinator(key=key, node_id=leader, host=endpoint.host, port=endpoint.port, error_message=None)


def _leader_of(key: str, key_type: int, context: RequestContext, broker: BrokerServices) -> int:
    """Return the coordinator's node id: the leader of the internal topic's partition for this key. Raises KafkaError."""
    if key_type == GROUP_KEY:
        broker.authorizer.check(context, DESCRIBE_GROUP, key)
        return broker.groups.leader_of(key)
    if key_type == SHARE_KEY and context.api_version >= SHARE_KEY_SINCE:
        broker.authorizer.check(context, CLUSTER_ACTION)
        if reason := why_no_share_groups(broker.metadata.image):
            raise KafkaError(ErrorCode.COORDINATOR_NOT_AVAILABLE, reason)
        return broker.persister.coordinator.leader_of_text(key)  # the key is GROUP:TOPIC_ID:PARTITION
    if key_type != TRANSACTION_KEY:
        why = f"key type {key_type} is not supported, only groups (0), transactional ids (1) and, from version 6 on, shares (2)"
        broker.missing.note(context, why)  # logs a warning, once for each client
        raise KafkaError(ErrorCode.INVALID_REQUEST, why)
    broker.authorizer.check(context, DESCRIBE_TRANSACTION, key)
    if reason := why_no_transactions(broker.metadata.image):
        broker.missing.note(context, reason)
        # Permissions are not the cause, but this is the only error on which every client stops and shows the reason.
        raise KafkaError(ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, reason)
    return broker.transactions.leader_of(key)
