"""The messages of Kafka's Envelope API (key 58), which lets a broker forward a client's request to the controller."""

from tinykraft_wire.protocol.message import Record, Request, Response
from tinykraft_wire.protocol.types import blob, boolean, int16, string


class EnvelopeRequest(Request, key=58, versions="0", flexible="0+", listeners=("controller",)):
    """The request and who sent it."""

    request_data: bytes = blob()
    request_principal: bytes | None = blob(nullable="0+")
    client_host_address: bytes = blob()


class EnvelopeResponse(Response, key=58, versions="0", flexible="0+"):
    """The response to the request."""

    response_data: bytes | None = blob(nullable="0+", default=None)
    error_code: int = int16()


class DefaultPrincipalData(Record, versions="0", flexible="0+"):
    """What `request_principal` holds, after two bytes for its version."""

    type: str = string()
    name: str = string()
    token_authenticated: bool = boolean()
