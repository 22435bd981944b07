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
    return DEFERRED


def refuse(request: AlterPartitionReassignmentsRequest, version: int, error: KafkaError) -> AlterPartitionReassignmentsResponse:
    return refuse_alter(request, error)
