"""The messages of Kafka's ExpireDelegationToken API (key 40), which shortens the lifetime of a delegation token (KIP-48)."""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import blob, int16, int32, int64


class ExpireDelegationTokenRequest(Request, key=40, versions="1-2", flexible="2+", listeners=("broker", "controller")):
    """The token, and how much longer it is to be valid."""

    hmac: bytes = blob()
    expiry_time_period_ms: int = int64()


class ExpireDelegationTokenResponse(Response, key=40, versions="1-2", flexible="2+"):
    """When the token expires."""

    error_code: int = int16()
    expiry_timestamp_ms: int = int64()
    throttle_time_ms: int = int32()
