"""Measures produce throughput with a client that does no work per record, so that the broker is the limit.

confluent-kafka needs more CPU time for a record than either broker does. This client encodes one Produce request for each
partition in advance, and sends it again and again. Both brokers get the same bytes, and every response is checked.
"""

import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import RecordBatchBuilder
from waiting import wait_until

from bench.broker.measurements import PARTITIONS, PRODUCER, TIMEOUT_SECONDS, create_topic, delete_topic, size_name
from bench.harness.brokers import Broker
from bench.harness.usage import cpu_seconds
from bench.report.table import Figures

VERSION = 10  # of Produce; the one that librdkafka sends
# Requests on one connection that are not acknowledged yet, as in Kafka's own client (max.in.flight.requests.per.connection).
IN_FLIGHT = 5
LENGTH_BYTES = 4
# A record's framing inside a batch takes at most this much.
RECORD_OVERHEAD_BYTES = 12


def produce(broker: Broker, topic: str, record_bytes: int, total_bytes: int) -> Figures:
    """Measure throughput and CPU time of one broker, with full batches and acks=all.

    Each partition has its own connection, because Apache Kafka handles one request of a connection at a time.
    """
    create_topic(broker, topic)
    batch, records = _full_batch(record_bytes)
    requests = total_bytes // record_bytes // records // PARTITIONS
    with ExitStack() as stack, ThreadPoolExecutor(PARTITIONS) as pool:
        senders = [stack.enter_context(closing(Sender(broker, topic, index, batch))) for index in range(PARTITIONS)]
        for sender in senders:
            wait_until(sender.is_served, f"the leader of a partition of {topic}", TIMEOUT_SECONDS)
        cpu, began = cpu_seconds(broker.pids), time.monotonic()
        list(pool.map(lambda sender: sender.send(requests), senders))
        seconds, used = time.monotonic() - began, cpu_seconds(broker.pids) - cpu
    delete_topic(broker, topic)
    gigabytes = PARTITIONS * requests * records * record_bytes / 1e9
    what = f"produce {size_name(record_bytes)} encoded in advance"
    return {f"{what}, MB/s": gigabytes * 1000 / seconds, f"{what}, CPU-s per GB": used / gigabytes}


def _full_batch(record_bytes: int) -> tuple[bytes, int]:
    """Return a batch of random values, as large as those of the other producers, and its number of records."""
    builder, now_ms = RecordBatchBuilder(), time.time_ns() // 1_000_000
    while builder.size + record_bytes + RECORD_OVERHEAD_BYTES <= PRODUCER["batch.size"]:
        builder.append(now_ms, None, os.urandom(record_bytes))
    return builder.build(), builder.count


class Sender:
    """A connection that sends one batch to one partition repeatedly. Without a producer id, no broker drops it as a duplicate."""

    def __init__(self, broker: Broker, topic: str, partition: int, batch: bytes) -> None:
        data = TopicProduceData(name=topic, partition_data=[PartitionProduceData(index=partition, records=batch)])
        request = ProduceRequest(acks=-1, timeout_ms=int(TIMEOUT_SECONDS * 1000), topic_data=[data])
        header = encode_request_header(RequestHeader(ApiKey.PRODUCE, VERSION, 0, "bench"), flexible=True)
        body = b"".join([header, *codec.encode(request, VERSION)])
        self._frame = len(body).to_bytes(LENGTH_BYTES) + body
        host, _, port = broker.bootstrap_servers.rpartition(":")
        self._socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._responses = self._socket.makefile("rb")

    def is_served(self) -> bool:
        """Send the batch once, and return whether it was appended. A new partition may have no leader yet."""
        self._socket.sendall(self._frame)
        return self._next_error() is ErrorCode.NONE

    def send(self, count: int) -> None:
        """Send the batch `count` times, and wait for all acknowledgements. Raises RuntimeError if one has an error."""
        for number in range(count + IN_FLIGHT):
            if number >= IN_FLIGHT and (error := self._next_error()) is not ErrorCode.NONE:
                raise RuntimeError(f"a batch was refused with {error.name}")
            if number < count:
                self._socket.sendall(self._frame)

    def _next_error(self) -> ErrorCode:
        frame = self._responses.read(int.from_bytes(self._responses.read(LENGTH_BYTES)))
        response = codec.decode(ProduceResponse, VERSION, frame, response_header_size(ApiKey.PRODUCE, flexible=True))
        return ErrorCode(response.responses[0].partition_responses[0].error_code)

    def close(self) -> None:
        self._responses.close()
        self._socket.close()
