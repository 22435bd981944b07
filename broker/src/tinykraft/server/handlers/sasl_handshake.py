"""SaslHandshake (API key 17), versions 0-1: refused, as by a PLAINTEXT listener of Kafka."""

from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

from tinykraft.server.missing import SASL
from tinykraft.server.services import BrokerServices, RequestContext


def handle(request: SaslHandshakeRequest, context: RequestContext, broker: BrokerServices) -> SaslHandshakeResponse:
    broker.missing.note(context, SASL)
    return SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)
