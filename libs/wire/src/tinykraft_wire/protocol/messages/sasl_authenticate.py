"""SaslAuthenticate (36): one token of a login, and the broker's reply (KIP-152).

1 says how long the session lasts (KIP-368), 2 is flexible.
"""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import blob, int16, int64, string


class SaslAuthenticateRequest(Request, key=36, versions="0-2", flexible="2+", listeners=("broker", "controller")):
    """The client's token."""

    auth_bytes: bytes = blob()


class SaslAuthenticateResponse(Response, key=36, versions="0-2", flexible="2+"):
    """The broker's token; a lifetime of 0 has no end."""

    error_code: int = int16()
    error_message: str | None = string(nullable="0+")
    auth_bytes: bytes = blob()
    session_lifetime_ms: int = int64("1+", ignorable=True)
