"""SaslAuthenticate (API key 36), versions 0-2: rejected outside a login. `connections.authentication` handles logins."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse

from tinykraft.server.services import NodeServices, RequestContext


def handle(request: SaslAuthenticateRequest, context: RequestContext, broker: NodeServices) -> SaslAuthenticateResponse:
    message = "SaslAuthenticate request received after successful authentication"
    return SaslAuthenticateResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE, error_message=message)
