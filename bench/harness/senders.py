"""Clients that encode a request once and send it repeatedly, so that they need far less CPU time than a broker.

Both sides get the same bytes, and the error codes of every response are checked.
"""

import socket
from abc import ABC, abstractmethod
from collections.abc import Iterable

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.offset_commit import (
    OffsetCommitRequest,
    OffsetCommitRequestPartition,
    OffsetCommitRequestTopic,
    OffsetCommitResponse,
)
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from waiting import wait_until

# The versions that librdkafka sends.
PRODUCE_VERSION = 10
OFFSET_COMMIT_VERSION = 9
# Requests on one connection that are not acknowledged yet, as in Kafka's own client (max.in.flight.requests.per.connection).
IN_FLIGHT = 5
LENGTH_BYTES = 4
TIMEOUT_SECONDS = 120


def produce_request(topic: str, partitions: Iterable[int], batch: bytes) -> ProduceRequest:
    """Return a request with acks=all that appends `batch` to each of the partitions."""
    batches = [PartitionProduceData(index=index, records=batch) for index in partitions]
    topic_data = TopicProduceData(name=topic, partition_data=batches)
    return ProduceRequest(acks=-1, timeout_ms=TIMEOUT_SECONDS * 1000, topic_data=[topic_data])


def _framed(request: Request, version: int) -> bytes:
    header = encode_request_header(RequestHeader(request.API_KEY, version, 0, "bench"), flexible=True)
    body = b"".join([header, *codec.encode(request, version)])
    return len(body).to_bytes(LENGTH_BYTES) + body


class Sender(ABC):
    """A connection to `address` (host:port) that always sends the same request."""

    def __init__(self, address: str, request: Request, version: int) -> None:
        self._frame = _framed(request, version)
        self._response_header_bytes = response_header_size(request.API_KEY, flexible=True)
        host, _, port = address.rpartition(":")
        self._socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._responses = self._socket.makefile("rb")

    def wait_until_served(self) -> None:
        """Send the request until it succeeds once. A new partition may have no leader yet, and a new group no coordinator."""

        def is_served() -> bool:
            self.send()
            return not any(self._next_error_codes())

        wait_until(is_served, "the broker accepts the request", TIMEOUT_SECONDS)

    def send(self) -> None:
        self._socket.sendall(self._frame)

    def receive(self) -> None:
        """Wait for the next response. Raises RuntimeError if it has an error."""
        for code in self._next_error_codes():
            if code:
                raise RuntimeError(f"a request was refused with {ErrorCode(code).name}")

    def send_pipelined(self, count: int) -> None:
        """Send the request `count` times with several in flight, and wait for all responses."""
        for number in range(count + IN_FLIGHT):
            if number >= IN_FLIGHT:
                self.receive()
            if number < count:
                self.send()

    def close(self) -> None:
        self._responses.close()
        self._socket.close()

    def _next_error_codes(self) -> list[int]:
        length = int.from_bytes(self._responses.read(LENGTH_BYTES))
        frame = self._responses.read(length)
        return self._error_codes(frame[self._response_header_bytes :])

    @abstractmethod
    def _error_codes(self, body: bytes) -> list[int]:
        """Decode a response, and return the error code of each partition."""


class BatchSender(Sender):
    """Appends one batch to some partitions. Without a producer id, no broker drops it as a duplicate."""

    def __init__(self, address: str, topic: str, partitions: Iterable[int], batch: bytes) -> None:
        super().__init__(address, produce_request(topic, partitions, batch), PRODUCE_VERSION)

    def _error_codes(self, body: bytes) -> list[int]:
        (topic,) = codec.decode(ProduceResponse, PRODUCE_VERSION, body).responses
        return [partition.error_code for partition in topic.partition_responses]


class CommitSender(Sender):
    """Commits a group's offsets of some partitions, as a consumer with manual assignment does."""

    def __init__(self, address: str, group: str, topic: str, partitions: Iterable[int]) -> None:
        offsets = [OffsetCommitRequestPartition(partition_index=index, committed_offset=1) for index in partitions]
        request = OffsetCommitRequest(group_id=group, topics=[OffsetCommitRequestTopic(name=topic, partitions=offsets)])
        super().__init__(address, request, OFFSET_COMMIT_VERSION)

    def _error_codes(self, body: bytes) -> list[int]:
        (topic,) = codec.decode(OffsetCommitResponse, OFFSET_COMMIT_VERSION, body).topics
        return [partition.error_code for partition in topic.partitions]
