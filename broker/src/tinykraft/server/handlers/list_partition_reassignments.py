"""ListPartitionReassignments (API key 46), version 0: partitions that are being moved.

The controller answers, so that a client sees a move that it has just started. If no controller responds, this node answers from
its own metadata, because ``kafka-topics --describe`` sends this request and is needed most while the quorum is down.
"""

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)

from tinykraft.controller.reassignments import moving, refuse_list
from tinykraft.server.handler_support.in_parts import NO_CONTROLLER
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext

# The client gets the local response after `FALLBACK_MS`. The forwarded request has a longer timeout, because its expiry closes
# the connection that the requests of other clients share.
FALLBACK_MS, FORWARD_TIMEOUT_MS = 2_000, 15_000


def handle(
    request: ListPartitionReassignmentsRequest, context: RequestContext, broker: BrokerServices
) -> ListPartitionReassignmentsResponse | Deferred:
    # `moving` returns the requested partitions that are being reassigned, according to this node's metadata.
    def local_response() -> ListPartitionReassignmentsResponse:
        return ListPartitionReassignmentsResponse(error_message=None, topics=moving(broker.metadata.image, request))

    if broker.quorum.leader_id < 0:  # no controller is active
        return local_response()
    has_responded = False  # the controller's response and the fallback timer race, and the first one wins

    def respond(response: ListPartitionReassignmentsResponse) -> None:
        nonlocal has_responded
        if not has_responded:
            has_responded = True
            fallback.cancel()
            context.respond(local_response() if response.error_code in NO_CONTROLLER else response)

    fallback = broker.clock.call_at(broker.clock.monotonic_ms() + FALLBACK_MS, lambda: respond(local_response()))
    request.timeout_ms = FORWARD_TIMEOUT_MS
    broker.controller.submit(request, context.api_version, respond, context)
    return DEFERRED


def refuse(request: ListPartitionReassignmentsRequest, version: int, error: KafkaError) -> ListPartitionReassignmentsResponse:
    return refuse_list(request, error)
