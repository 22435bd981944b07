"""A writer and readers for fault tests. Record n is stored at offset n and derived from n, so readers can verify every byte.

Some readers restart from offset 0 repeatedly, and others pause in the middle of a response. The faults and final checks are in
`test_readers_under_faults`.
"""

import random
import socket
import threading
import time
from collections.abc import Iterator, Sequence

from confluent_kafka import Consumer, KafkaError, Message, Producer, TopicPartition
from tinykraft.testing.cluster import Cluster
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchResponse, FetchTopic
from tinykraft_wire.record.batch import iter_batches
from tinykraft_wire.record.records import iter_records

TOPIC = "read"
RECORD_BYTES = 30_000
PAUSE_SECONDS = 0.005
IN_FLIGHT_MAX = 100
# Longer than any fault.
DELIVERY_TIMEOUT_SECONDS = 120
END_TIMEOUT_SECONDS = 120.0
# How long all readers together may take for each record, on a busy machine.
SECONDS_PER_RECORD = 0.01
# More than the sockets between broker and client hold.
ASKED_BYTES = 16 << 20
# The last version that names topics.
FETCH_VERSION = 12
SOCKET_TIMEOUT_SECONDS = 5.0
QUIET = {"log_level": 2, "reconnect.backoff.ms": 50, "reconnect.backoff.max.ms": 500}
_NOISE = random.Random(1).randbytes(2 * RECORD_BYTES)


def value_of(number: int) -> bytes:
    start = number * 7919 % RECORD_BYTES
    return number.to_bytes(8, "big") + _NOISE[start : start + RECORD_BYTES]


class Writer(threading.Thread):
    """Writes one record after the other until `finish`."""

    def __init__(self, bootstrap_servers: str) -> None:
        super().__init__(daemon=True)
        self.acknowledged = 0
        self.failures: list[str] = []
        self.stopped = threading.Event()
        settings = {"enable.idempotence": True, "delivery.timeout.ms": DELIVERY_TIMEOUT_SECONDS * 1000, "linger.ms": 2}
        self._producer = Producer({"bootstrap.servers": bootstrap_servers, **settings, **QUIET})

    def run(self) -> None:
        sent = 0
        while not self.stopped.is_set():
            if len(self._producer) < IN_FLIGHT_MAX:
                self._producer.produce(TOPIC, value_of(sent), partition=0, on_delivery=self._delivered)
                sent += 1
            self._producer.poll(PAUSE_SECONDS)
        if left := self._producer.flush(DELIVERY_TIMEOUT_SECONDS):
            self.failures.append(f"{left} records were never answered")

    def _delivered(self, error: KafkaError | None, message: Message) -> None:
        if error is not None:
            self.failures.append(str(error))
        elif message.offset() not in (self.acknowledged, None, -1):
            self.failures.append(f"record {self.acknowledged} is at offset {message.offset()}")
        self.acknowledged += 1

    def finish(self) -> int:
        """Stop writing and return the number of records."""
        self.stopped.set()
        self.join(END_TIMEOUT_SECONDS)
        assert not self.is_alive(), "the writer does not end"
        return self.acknowledged


class Reader(threading.Thread):
    """Base class of the readers. All records before `next_offset` have been read and verified."""

    def __init__(self) -> None:
        super().__init__(daemon=True)
        self.next_offset = 0
        self.failure: str | None = None
        self.stopped = threading.Event()
        self._end: int | None = None
        self._ending = threading.Event()

    def end_at(self, end: int) -> None:
        """Read up to `end`, without further pauses, and end."""
        self._end = end
        self._ending.set()

    def run(self) -> None:
        try:
            while self._end is None or self.next_offset < self._end:
                if self.stopped.is_set():
                    return
                self._read()
        except Exception as error:
            self.failure = repr(error)
            raise

    def _read(self) -> None:
        raise NotImplementedError

    def _got(self, offset: int, value: bytes | None) -> None:
        assert offset == self.next_offset, f"offset {offset} came after {self.next_offset - 1}"
        assert value == value_of(offset), f"the bytes at offset {offset} are others"
        self.next_offset += 1


def finish(readers: Sequence[Reader], end: int) -> None:
    """Let all of them read up to `end`."""
    for reader in readers:
        reader.end_at(end)
    deadline = time.monotonic() + END_TIMEOUT_SECONDS + SECONDS_PER_RECORD * end
    for reader in readers:
        reader.join(max(0.0, deadline - time.monotonic()))


class FromTheStart(Reader):
    """Reads from offset 0 to the end of the log as it is then, and begins again."""

    def __init__(self, bootstrap_servers: str) -> None:
        super().__init__()
        self._settings = {"bootstrap.servers": bootstrap_servers, "group.id": "start", "enable.partition.eof": True, **QUIET}

    def _read(self) -> None:
        self.next_offset = 0
        consumer = Consumer(self._settings)
        consumer.assign([TopicPartition(TOPIC, 0, 0)])
        while not self.stopped.is_set():
            message = consumer.poll(0.5)
            error = message.error() if message is not None else None
            if error is not None and error.code() == KafkaError._PARTITION_EOF:
                break
            if message is not None and error is None:
                self._got(int(message.offset() or 0), message.value())
        consumer.close()


class Stopping(Reader):
    """Requests a large response and pauses in the middle of reading it. After a lost connection it repeats the request."""

    def __init__(self, cluster: Cluster, rng: random.Random) -> None:
        super().__init__()
        self._cluster = cluster
        self._rng = rng

    def _read(self) -> None:
        try:
            broker = self._cluster.brokers[self._cluster.leader_of(TOPIC, 0)]
            host, _, port = broker.bootstrap_servers.rpartition(":")
            with socket.create_connection((host, int(port)), SOCKET_TIMEOUT_SECONDS) as connection:
                while self._end is None or self.next_offset < self._end:
                    self._fetch(connection)
        except OSError:
            time.sleep(0.1)

    def _fetch(self, connection: socket.socket) -> None:
        """Fetch and verify one response. Raises ConnectionError if the leader has changed."""
        partition = FetchPartition(partition=0, fetch_offset=self.next_offset, partition_max_bytes=ASKED_BYTES)
        request = FetchRequest(max_bytes=ASKED_BYTES, max_wait_ms=500, topics=[FetchTopic(topic=TOPIC, partitions=[partition])])
        header = encode_request_header(RequestHeader(FetchRequest.API_KEY, FETCH_VERSION, 1, "stopping"), flexible=True)
        body = bytes(header) + b"".join(bytes(part) for part in codec.encode(request, FETCH_VERSION))
        connection.sendall(len(body).to_bytes(4, "big") + body)
        data = b"".join(self._received(connection))
        start = response_header_size(FetchRequest.API_KEY, flexible=True)
        (found,) = codec.decode(FetchResponse, FETCH_VERSION, data, start).responses[0].partitions
        if found.error_code != ErrorCode.NONE:
            raise ConnectionError(ErrorCode(found.error_code).name)
        for batch_header, batch in iter_batches(found.records or b""):
            for record in iter_records(batch, batch_header):
                if record.offset >= self.next_offset:
                    self._got(record.offset, record.value)

    def _received(self, connection: socket.socket) -> Iterator[bytes]:
        """A response, with a pause somewhere in it."""
        left = int.from_bytes(b"".join(_some(connection, 1) for _ in range(4)), "big")
        pause_at = self._rng.randrange(left)
        while left:
            part = _some(connection, min(left, 1 << 20))
            left -= len(part)
            yield part
            if self._end is None and left <= pause_at < left + len(part):
                self._ending.wait(4 * self._rng.random())


def _some(connection: socket.socket, most: int) -> bytes:
    data = connection.recv(most)
    if not data:
        raise ConnectionError("the broker has closed the connection")
    return data
