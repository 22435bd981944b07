"""ExpireDelegationToken (API key 40), versions 1-2: refused, as by Kafka with delegation tokens switched off."""

from tinykraft_wire.protocol.messages.expire_delegation_token import ExpireDelegationTokenRequest, ExpireDelegationTokenResponse

from tinykraft.server.handler_support.delegation_tokens import error_timestamp, refusal
from tinykraft.server.services import NodeServices, RequestContext


def handle(request: ExpireDelegationTokenRequest, context: RequestContext, broker: NodeServices) -> ExpireDelegationTokenResponse:
    code = refusal(context, broker)  # logs a warning, and picks the error code by whether the client is authenticated
    return ExpireDelegationTokenResponse(error_code=code, expiry_timestamp_ms=error_timestamp(code))
