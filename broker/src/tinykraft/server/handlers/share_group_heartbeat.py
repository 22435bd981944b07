"""ShareGroupHeartbeat (API key 76), version 1: join a share group, stay in it, and leave it (KIP-932)."""

from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.share_group_heartbeat import ShareGroupHeartbeatRequest

from tinykraft.group.membership import Client
from tinykraft.group.share.heartbeat import Heartbeat, check_heartbeat, heartbeat_error
from tinykraft.metadata.features import why_no_share_groups
from tinykraft.server.handler_support.subscriptions import check_subscribed
from tinykraft.server.services import DEFERRED, BrokerServices, Reply, RequestContext


def handle(request: ShareGroupHeartbeatRequest, context: RequestContext, broker: BrokerServices) -> Reply:
    if (why := why_no_share_groups(broker.metadata.image)) is not None:
        broker.missing.note(context, why)  # log, once for each client, why share groups are switched off
        return heartbeat_error(KafkaError(ErrorCode.UNSUPPORTED_VERSION, why))
    try:
        check_heartbeat(request)
        check_subscribed(request.subscribed_topic_names or [], context, broker)  # their number, and the client's permissions
        shares = broker.groups.runtime.find(request.group_id).shares  # the share groups of the coordinator shard for this id
    except KafkaError as error:
        return heartbeat_error(error)
    Heartbeat(shares, request, Client(context.client_id or "", f"/{context.client_host}"), context.respond).handle()
    return DEFERRED  # `Heartbeat` sends the response. The slash above is how Kafka shows hosts, following Java.
