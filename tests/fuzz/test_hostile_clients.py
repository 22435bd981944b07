"""Tests with misbehaving clients: partial frames, slow senders, huge declared lengths, stalled readers and idle connections.

None of them may slow other clients down, make the broker's memory grow without bound, or keep it busy. The broker logs why it
closes a connection.

`request_frame` encodes a request, and `framed` prefixes its length, or a false length if one is given. `assert_serves` checks
that a new client gets responses. `HANG_S` is the timeout of every wait.
"""

import contextlib
import socket
import time
from collections.abc import Iterator

import pytest
from sample_messages import request_frame
from tinykraft.testing import BrokerProcess
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.metadata import MetadataRequest
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, TopicProduceData
from tinykraft_wire.record.batch import crc_is_right, iter_batches
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from .hostile import (
    HANG_S,
    HOST,
    ask,
    assert_serves,
    create_topics,
    decode_answer,
    framed,
    processor_seconds,
    read_answer,
    resident_bytes,
)

pytestmark = pytest.mark.timeout(300)
MEGABYTE = 2**20
CLAIM_BYTES = 100 * MEGABYTE  # The default of socket.request.max.bytes.
IDLE_CONNECTIONS = 1000
IDLE_BYTES_EACH_MAX = 16 * 1024
ASKED_BYTES = 20 * MEGABYTE
# The most memory that the broker may use for clients that do not read.
UNREAD_BYTES_MAX = 64 * MEGABYTE
# A small valid request, with its length prefix.
HELLO = framed(request_frame(ApiVersionsRequest(client_software_name="slow", client_software_version="1"), 3))


@pytest.fixture
def broker() -> Iterator[BrokerProcess]:
    with BrokerProcess({"offsets.topic.num.partitions": "1"}) as running:
        assert_serves(running)
        yield running
        assert_serves(running)
        assert "Traceback" not in running.log_path.read_text()


@pytest.fixture
def crowd() -> Iterator[contextlib.ExitStack]:
    """Yield an ExitStack that closes the test's connections at its end."""
    with contextlib.ExitStack() as stack:
        yield stack


def connect(broker: BrokerProcess, crowd: contextlib.ExitStack) -> socket.socket:
    return crowd.enter_context(socket.create_connection((HOST, broker.port), HANG_S))


def is_answered(connection: socket.socket) -> bool:
    decode_answer(ApiVersionsRequest, 3, read_answer(connection))
    return True


def wait_for_log(broker: BrokerProcess, text: str) -> str:
    """Wait for a line with this text in the broker's log, and return it."""
    deadline = time.monotonic() + HANG_S
    while time.monotonic() < deadline:
        for line in broker.log_path.read_text().splitlines():
            if text in line:
                return line
        time.sleep(0.05)
    raise AssertionError(f"the log does not say {text!r}; its end:\n{broker.log_tail()}")


def test_frame_split_at_any_byte_is_answered_when_the_rest_arrives(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    """Cut at every byte, on a connection each, all open at once; the second halves come in reverse order."""
    halves = []
    for end in range(1, len(HELLO)):
        connection = connect(broker, crowd)
        connection.sendall(HELLO[:end])
        halves.append((connection, HELLO[end:]))
    assert_serves(broker)
    for connection, rest in reversed(halves):
        connection.sendall(rest)
        assert is_answered(connection)


def test_abandoned_partial_frames_do_not_harm_the_broker(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    for end in range(1, len(HELLO)):
        connection = connect(broker, crowd)
        connection.sendall(HELLO[:end])
        connection.close()
    assert_serves(broker)


def test_request_sent_one_byte_at_a_time_is_answered(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    connections = [connect(broker, crowd) for _ in range(20)]
    for connection in connections:
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    for position in range(len(HELLO)):
        for connection in connections:
            connection.sendall(HELLO[position : position + 1])
    assert all(is_answered(connection) for connection in connections)


def test_pipelined_requests_are_answered_however_they_are_chunked(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    for size in (1, 7, 1000, 300_000):
        connection = connect(broker, crowd)
        count = {1: 50, 7: 300}.get(size, 3000)
        data = HELLO * count
        for position in range(0, len(data), size):
            connection.sendall(data[position : position + size])
        assert all(is_answered(connection) for _ in range(count))


def declare_large_frames(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    """Open connections that declare frames of decreasing size, starting at the maximum, and send only a little of each."""
    size = CLAIM_BYTES
    while size > len(HELLO):
        for _ in range(5):
            connection = connect(broker, crowd)
            connection.sendall(framed(HELLO[4:], size))
        size //= 2
    assert_serves(broker)


def test_declared_frame_lengths_allocate_no_memory(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    before = resident_bytes(broker.pid)
    declare_large_frames(broker, crowd)
    assert resident_bytes(broker.pid) - before < CLAIM_BYTES


def test_declared_frame_lengths_do_not_block_other_clients(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    """The honest client sends its request in two pieces, so it needs a buffer too."""
    declare_large_frames(broker, crowd)
    honest = connect(broker, crowd)
    honest.sendall(HELLO[:20])
    assert_serves(broker)
    honest.sendall(HELLO[20:])
    assert is_answered(honest)


def test_broker_stops_reading_from_a_client_that_never_reads(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    before = resident_bytes(broker.pid)
    connection = connect(broker, crowd)
    # The broker must answer all that waits in this buffer at the end, and Linux would let it grow to megabytes.
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 64 * 1024)
    connection.setblocking(False)
    sent = 0
    quiet_since = time.monotonic()
    # Until the broker has stopped reading: nothing more can be sent for a while.
    while time.monotonic() - quiet_since < 1 and sent < 200 * MEGABYTE:
        try:
            sent += connection.send((HELLO * 1000)[sent % len(HELLO) :])
            quiet_since = time.monotonic()
        except BlockingIOError:
            time.sleep(0.01)
    assert sent < 200 * MEGABYTE, "the broker reads on, whether its answers are taken or not"
    assert_serves(broker)
    assert resident_bytes(broker.pid) - before < UNREAD_BYTES_MAX
    connection.settimeout(HANG_S)
    # Once the client reads, it must get a response to every complete request. All responses have the same size.
    first = read_answer(connection)
    rest = (sent // len(HELLO) - 1) * len(framed(first))
    while rest:
        part = connection.recv(min(rest, MEGABYTE))
        assert part, "the broker closed before it had answered everything"
        rest -= len(part)


def test_large_unread_fetch_responses_use_little_memory(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    """Each client fetches the whole log and stalls. When it reads on later, it gets every byte."""
    connection = connect(broker, crowd)
    create_topics(broker, "t")
    batch = build_batch([Record(0, 0, None, bytes(1_000_000))])
    topic = TopicProduceData(name="t", partition_data=[PartitionProduceData(index=0, records=batch)])
    for _ in range(ASKED_BYTES // len(batch) + 1):
        ask(connection, ProduceRequest(acks=-1, timeout_ms=1000, topic_data=[topic]), 12)
    before = resident_bytes(broker.pid)
    partition = FetchPartition(partition=0, fetch_offset=0, partition_max_bytes=ASKED_BYTES)
    fetch = FetchRequest(max_bytes=ASKED_BYTES, max_wait_ms=100, topics=[FetchTopic(topic="t", partitions=[partition])])
    readers = [connect(broker, crowd) for _ in range(40)]
    for reader in readers:
        reader.sendall(framed(request_frame(fetch, 12)))
    assert_serves(broker)
    time.sleep(1)
    assert resident_bytes(broker.pid) - before < UNREAD_BYTES_MAX
    for reader in readers:
        answer = read_answer(reader)
        (found,) = decode_answer(FetchRequest, 12, answer).responses[0].partitions
        assert ASKED_BYTES - len(batch) <= len(found.records) <= ASKED_BYTES
        assert all(crc_is_right(data, header) for header, data in iter_batches(found.records))


def test_thousand_idle_connections_use_little_memory_and_cpu(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    before = resident_bytes(broker.pid)
    idle = [connect(broker, crowd) for _ in range(IDLE_CONNECTIONS)]
    for connection in idle:
        connection.sendall(HELLO)
    assert all(is_answered(connection) for connection in idle)
    assert_serves(broker)
    assert resident_bytes(broker.pid) - before < IDLE_CONNECTIONS * IDLE_BYTES_EACH_MAX
    used = processor_seconds(broker.pid)
    time.sleep(2)
    assert processor_seconds(broker.pid) - used < 0.5, "idle connections keep the broker busy"
    idle[0].sendall(HELLO)
    assert is_answered(idle[0])


def test_closed_connections_leak_no_memory(broker: BrokerProcess) -> None:
    """Nothing is kept of a connection that is gone, whether it was closed or reset, before or after a request."""
    for _ in range(200):
        socket.create_connection((HOST, broker.port), HANG_S).close()
    before = resident_bytes(broker.pid)
    for number in range(4000):
        with socket.create_connection((HOST, broker.port), HANG_S) as connection:
            if number % 2:
                connection.sendall(HELLO[: number % len(HELLO)])
            if number % 3:
                connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\x01\0\0\0\0\0\0\0")  # Close with a TCP reset.
    assert_serves(broker)
    assert resident_bytes(broker.pid) - before < 10 * MEGABYTE


METADATA = request_frame(MetadataRequest(topics=[]), 12)


def test_trailing_bytes_in_a_request_are_ignored(broker: BrokerProcess, crowd: contextlib.ExitStack) -> None:
    """As Kafka does: librdkafka leaves some there."""
    connection = connect(broker, crowd)
    connection.sendall(framed(METADATA + b"!") + HELLO)
    decode_answer(MetadataRequest, 12, read_answer(connection))
    assert is_answered(connection)


@pytest.mark.parametrize(
    ("payload", "reason"),
    [
        # In the request header, bytes 0-1 are the API key, 2-3 the version, and 8-9 the length of the client id.
        (framed(METADATA[:-2]), "MetadataRequest"),
        (framed(METADATA[:2] + b"\x00\x63" + METADATA[4:]), "version 99 of METADATA is not supported; supported are 0 to 13"),
        (framed(b"\x7f\xff" + METADATA[2:]), "API key 32767 is not served on listener PLAINTEXT"),
        (framed(METADATA, 2**30), "invalid request size 1073741824; socket.request.max.bytes allows"),
        (framed(METADATA[:8] + b"\x7f\x00" + METADATA[10:]), "RequestHeader.client_id: its length 32512"),
    ],
    ids=["cut", "version", "key", "length", "header"],
)
def test_the_log_says_why_a_connection_was_closed(broker: BrokerProcess, payload: bytes, reason: str) -> None:
    with socket.create_connection((HOST, broker.port), HANG_S) as connection:
        connection.sendall(payload)
        with contextlib.suppress(ConnectionResetError):
            assert connection.recv(100) == b""
    line = wait_for_log(broker, reason)
    assert "WARNING closing the connection from 127.0.0.1 on PLAINTEXT: " in line


def test_many_bad_clients_do_not_fill_the_log(broker: BrokerProcess) -> None:
    for _ in range(3000):
        with socket.create_connection((HOST, broker.port), HANG_S) as connection, contextlib.suppress(ConnectionError):
            connection.sendall(b"\xff" * 20)
            connection.recv(1)
    wait_for_log(broker, " more connections")  # The line that sums up the suppressed warnings.
    assert len(broker.log_path.read_text().splitlines()) < 1000


def test_idle_connection_is_closed_after_connections_max_idle_ms() -> None:
    with BrokerProcess({"connections.max.idle.ms": "1000"}) as broker, contextlib.ExitStack() as crowd:
        connection = connect(broker, crowd)
        connection.sendall(HELLO)
        assert is_answered(connection)
        with contextlib.suppress(ConnectionResetError):
            assert connection.recv(1) == b""
        wait_for_log(broker, "client was idle for connections.max.idle.ms=1000")


def test_max_connections_closes_the_least_recently_used_connection() -> None:
    with BrokerProcess({"max.connections": "20"}) as broker, contextlib.ExitStack() as crowd:
        inside = [connect(broker, crowd) for _ in range(20)]
        for connection in inside:
            connection.sendall(HELLO)
            assert is_answered(connection)
        newcomer = connect(broker, crowd)
        newcomer.sendall(HELLO)
        assert is_answered(newcomer), "a new connection must be accepted, because it may come from a node of the cluster"
        with contextlib.suppress(ConnectionResetError):
            assert inside[0].recv(1) == b"", "the least recently used makes room"
        wait_for_log(broker, "there are more connections than max.connections=20")
        for connection in [*inside[1:], newcomer]:
            connection.sendall(HELLO)
            assert is_answered(connection)
