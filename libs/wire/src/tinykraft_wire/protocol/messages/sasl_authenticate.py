"""The messages of Kafka's SaslAuthenticate API (key 36), which exchanges one token of a SASL login (KIP-152).

Version 1 adds the session's lifetime (KIP-368).
"""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import blob, int16, int64, string


class SaslAuthenticateRequest(Request, key=36, versions="0-2", flexible="2+", listeners=("broker", "controller")):
    """The client's token."""

    auth_bytes: bytes = blob()


class SaslAuthenticateResponse(Response, key=36, versions="0-2", flexible="2+"):
    """The broker's token. A session lifetime of 0 means unlimited."""

    error_code: int = int16()
    error_message: str | None = string(nullable="0+")
    auth_bytes: bytes = blob()
    session_lifetime_ms: int = int64("1+", ignorable=True)
