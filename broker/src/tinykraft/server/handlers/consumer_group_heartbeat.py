"""ConsumerGroupHeartbeat (API key 68), versions 0-1: join a consumer group, stay in it, and leave it (KIP-848)."""

from functools import partial

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.consumer_group_heartbeat import (
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupHeartbeatResponse,
)

from tinykraft.authorizer.port import DESCRIBE_TOPIC
from tinykraft.group.consumer.heartbeat import check_heartbeat, heartbeat_error
from tinykraft.group.membership import Client
from tinykraft.metadata.features import why_no_consumer_groups
from tinykraft.server.handler_support.subscriptions import check_subscribed
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(
    request: ConsumerGroupHeartbeatRequest, context: RequestContext, broker: BrokerServices
) -> ConsumerGroupHeartbeatResponse | Deferred:
    if (why := why_no_consumer_groups(broker.metadata.image, broker.config)) is not None:
        broker.missing.note(context, why)  # Logs once for each client that the protocol is turned off.
        return heartbeat_error(KafkaError(ErrorCode.UNSUPPORTED_VERSION, why))
    try:
        check_subscribed(request.subscribed_topic_names or [], context, broker)  # The client must be allowed to describe them.
        assignors = broker.config.value("group.consumer.assignors")
        check_heartbeat(request, context.api_version, assignors, is_strict=broker.config.value("request.strict.enable"))
        heartbeats = broker.groups.runtime.find(request.group_id).heartbeats  # Raises unless this broker coordinates the group.
    except KafkaError as error:
        return heartbeat_error(error)
    client = Client(context.client_id or "", f"/{context.client_host}")  # Kafka shows hosts with a leading slash.
    # The last argument limits a regex subscription to the topics that the client may describe, without logging denials.
    heartbeats.handle(request, client, context.respond, partial(broker.authorizer.allows, context, DESCRIBE_TOPIC, quiet=True))
    return DEFERRED  # The response is sent later, through `context.respond`.
