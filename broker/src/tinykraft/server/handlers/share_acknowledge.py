"""ShareAcknowledge (API key 79), versions 1-2: accept, release, reject or renew records, and maybe end the share session."""

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.share_acknowledge import (
    PartitionData,
    ShareAcknowledgeRequest,
    ShareAcknowledgeResponse,
    ShareAcknowledgeTopicResponse,
)
from tinykraft_wire.protocol.types import UUID

from tinykraft.server.handler_support.share_requests import Outcomes, ShareRequest
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(
    request: ShareAcknowledgeRequest, context: RequestContext, broker: BrokerServices
) -> ShareAcknowledgeResponse | Deferred:
    try:
        asked = ShareRequest(request, context, broker)  # validates it; `named` has the acknowledgements of each partition
        session = broker.share_partitions.sessions.resume(asked.group_id, asked.member_id, request.share_session_epoch)
    except KafkaError as error:
        return ShareAcknowledgeResponse(error_code=error.code, error_message=error.message)
    # Store the acknowledgements, and then respond. `outcomes` has each partition's error, or None.
    asked.acknowledge(session, asked.named, lambda outcomes: context.respond(_response(asked, outcomes)))
    return DEFERRED


def _response(asked: ShareRequest, outcomes: Outcomes) -> ShareAcknowledgeResponse:
    topics: dict[UUID, list[PartitionData]] = {}
    hints = []
    for key, error in outcomes.items():
        data = PartitionData(partition_index=key.partition)
        topics.setdefault(key.topic_id, []).append(data)
        if error is not None:
            data.error_code, data.error_message = error.code, error.message
            if hint := asked.leader_hint(key, error):  # the current leader, if the client asked the wrong broker
                data.current_leader = hint
                hints.append(hint)
    return ShareAcknowledgeResponse(
        acquisition_lock_timeout_ms=asked.lock_ms,
        responses=[ShareAcknowledgeTopicResponse(topic_id=topic_id, partitions=found) for topic_id, found in topics.items()],
        node_endpoints=asked.endpoints(hints),
    )
