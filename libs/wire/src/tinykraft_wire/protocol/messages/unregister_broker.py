"""The messages of Kafka's UnregisterBroker API (key 64), which removes a broker from the cluster's metadata for good."""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import int16, int32, string


class UnregisterBrokerRequest(Request, key=64, versions="0", flexible="0+", listeners=("broker", "controller")):
    broker_id: int = int32()


class UnregisterBrokerResponse(Response, key=64, versions="0", flexible="0+"):
    throttle_time_ms: int = int32()
    error_code: int = int16()
    error_message: str | None = string(nullable="0+")
