"""The messages of Kafka's AllocateProducerIds API (key 67), which gives a broker a block of producer ids from the controller."""

from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.types import int16, int32, int64


class AllocateProducerIdsRequest(Request, key=67, versions="0", flexible="0+", listeners=("controller",)):
    """The broker that asks for a block of ids."""

    broker_id: int = int32()
    broker_epoch: int = int64(default=-1)


class AllocateProducerIdsResponse(Response, key=67, versions="0", flexible="0+"):
    """The first id of the block and its length."""

    throttle_time_ms: int = int32()
    error_code: int = int16()
    producer_id_start: int = int64()
    producer_id_len: int = int32()
