"""AlterUserScramCredentials (API key 51), version 0: set or delete SCRAM passwords. It is forwarded to the controller."""

from tinykraft_wire.protocol.errors import KafkaError
from tinykraft_wire.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
)

from tinykraft.controller.scram import refuse_alter
from tinykraft.server.handler_support.in_parts import forward
from tinykraft.server.services import DEFERRED, Deferred, NodeServices, RequestContext


def handle(request: AlterUserScramCredentialsRequest, context: RequestContext, broker: NodeServices) -> Deferred:
    forward(request, context, broker)
    return DEFERRED  # The response is sent later, through `context.respond`.


def refuse(request: AlterUserScramCredentialsRequest, version: int, error: KafkaError) -> AlterUserScramCredentialsResponse:
    """Build the error response. `api_table` calls this instead of `handle` if the client lacks the API's permission."""
    return refuse_alter(request, error)
