"""RenewDelegationToken (API key 39), versions 1-2: refused, as by Kafka with delegation tokens switched off."""

from tinykraft_wire.protocol.messages.renew_delegation_token import RenewDelegationTokenRequest, RenewDelegationTokenResponse

from tinykraft.server.handler_support.delegation_tokens import error_timestamp, refusal
from tinykraft.server.services import NodeServices, RequestContext


def handle(request: RenewDelegationTokenRequest, context: RequestContext, broker: NodeServices) -> RenewDelegationTokenResponse:
    code = refusal(context, broker)  # logs a warning, and picks the error code by whether the client is authenticated
    return RenewDelegationTokenResponse(error_code=code, expiry_timestamp_ms=error_timestamp(code))
