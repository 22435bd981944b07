"""AlterPartitionReassignments (API key 45), versions 0-1: start or cancel replica moves. It is forwarded to the controller."""

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.alter_partition_reassignments import (
    AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse,
)

from tinykraft.controller.reassignments import refuse_alter
from tinykraft.server.handler_support.in_parts import forward
from tinykraft.server.services import DEFERRED, BrokerServices, Deferred, RequestContext


def handle(request: AlterPartitionReassignmentsRequest, context: RequestContext, broker: BrokerServices) -> Deferred:
    forward(request, context, broker)
    return DEFERRED  # The response is sent later, through `context.respond`.


def refuse(request: AlterPartitionReassignmentsRequest, version: int, error: KafkaError) -> AlterPartitionReassignmentsResponse:
    """Build the error response. `api_table` calls this instead of `handle` if the client lacks the API's permission."""
    return refuse_alter(request, error)
