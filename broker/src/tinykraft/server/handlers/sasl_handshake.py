"""SaslHandshake (API key 17), versions 0-1: rejected where no login is expected. `connections.authentication` handles logins."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

from tinykraft.server.missing import SASL
from tinykraft.server.services import NodeServices, RequestContext


def handle(request: SaslHandshakeRequest, context: RequestContext, broker: NodeServices) -> SaslHandshakeResponse:
    if not broker.config.security_protocol(context.listener_name).uses_sasl:
        broker.missing.note(context, SASL)  # log, once for each client, that this listener has no SASL
    return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)
