"""The messages of Kafka's SaslHandshake API (key 17), which selects the SASL mechanism with which a client logs in.

After version 1 the tokens are sent in SaslAuthenticate requests, and after version 0 without a request header.
"""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import array, int16, string


class SaslHandshakeRequest(Request, key=17, versions="0-1", listeners=("broker", "controller")):
    """The mechanism that the client wants."""

    mechanism: str = string()


class SaslHandshakeResponse(Response, key=17, versions="0-1"):
    """The mechanisms that the listener has."""

    error_code: int = int16()
    mechanisms: list[str] = array(string)
