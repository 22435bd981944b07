"""A TCP proxy in front of any Kafka-compatible brokers, which refuses, delays or drops single Produce requests.

    with ProduceProxy(broker.bootstrap_servers) as proxy:
        refusal = proxy.refuse("orders", 0, hold_seconds=10)
        ...  # Produce to `proxy.bootstrap_servers`.
        assert refusal.overtaken

The broker never sees a refused batch, so it cannot protect the producer from what follows, as ours does after its own refusals.
The proxy puts its own ports into the responses that name brokers, so they need no special settings. Like Apache Kafka, it serves
one request of a connection at a time, which keeps the responses in order. It does not support TLS.
"""

import select
import socket
import threading
import time
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Literal

from tinykraft.testing.faults.errors import error_response
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.headers import decode_request_header, encode_response_header, peek_api, response_header_size
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorResponse
from tinykraft_wire.protocol.messages.metadata import MetadataResponse
from tinykraft_wire.protocol.messages.produce import ProduceRequest, ProduceResponse, TopicProduceData

HOST = "127.0.0.1"
LENGTH_BYTES = 4
POLL_SECONDS = 0.05
END_SECONDS = 30.0
REFUSE, DELAY, DROP_BEFORE, DROP_AFTER = "refuse", "delay", "drop before", "drop after"
# The responses from which a producer learns the addresses of brokers.
WITH_ADDRESSES = {response.API_KEY: response for response in (MetadataResponse, FindCoordinatorResponse, ProduceResponse)}
# A topic's name and the index of one of its partitions.
Partition = tuple[str, int]


@dataclass(eq=False)
class Fault:
    """A fault for the next `times` Produce requests with a batch for the topic, or for one of its partitions.

    `hits` counts those requests. `overtaken` counts the refusals that were held until the partition's next batch had arrived.
    """

    action: str
    topic: str
    partition: int | None
    times: int
    seconds: float = 0.0
    error: ErrorCode = ErrorCode.NONE
    hits: int = 0
    overtaken: int = 0

    def selects(self, partition: Partition) -> bool:
        return self.topic == partition[0] and self.partition in (None, partition[1])


class ProduceProxy:
    """Listens on one port for each broker while its context lasts. A request gets the oldest fault that matches it."""

    def __init__(self, bootstrap_servers: str) -> None:
        self._lock = threading.Lock()
        self._faults: list[Fault] = []
        self._topic_names: dict[object, str] = {}  # From version 13 on, a Produce request has only the ids of its topics.
        self._ports: dict[tuple[str, int], int] = {}
        self._sockets: set[socket.socket] = set()
        self._threads: list[threading.Thread] = []
        self._is_closed = False
        self.hides_brokers = False
        addresses = (address.rpartition(":") for address in bootstrap_servers.split(","))
        self.bootstrap_servers = ",".join(f"{HOST}:{self.port_for(host, int(port))}" for host, _, port in addresses)

    def __enter__(self) -> "ProduceProxy":
        return self

    def __exit__(self, *exception: object) -> None:
        with self._lock:
            self._is_closed = True
            for connected in self._sockets:
                with suppress(OSError):
                    connected.shutdown(socket.SHUT_RDWR)  # This wakes the thread that reads from it.
        for thread in self._threads:
            thread.join(END_SECONDS)

    def refuse(
        self,
        topic: str,
        partition: int | None = None,
        error: str = "NOT_LEADER_OR_FOLLOWER",
        *,
        times: int = 1,
        hold_seconds: float = 0.0,
    ) -> Fault:
        """Answer the next batch with `error` and do not forward it. The request's other batches are forwarded.

        The response waits up to `hold_seconds` for the client's next batch for that partition, which then overtakes the refused
        one. librdkafka sends such a batch only while fewer than five records of the partition are in flight.
        """
        return self._add(Fault(REFUSE, topic, partition, times, hold_seconds, ErrorCode[error]))

    def delay(self, topic: str, partition: int | None = None, *, seconds: float, times: int = 1) -> Fault:
        """Forward the next request, and delay its response."""
        return self._add(Fault(DELAY, topic, partition, times, seconds))

    def drop(self, topic: str, partition: int | None = None, *, when: Literal["before", "after"], times: int = 1) -> Fault:
        """Close the connection of the next request, before forwarding it or after the broker has responded."""
        return self._add(Fault({"before": DROP_BEFORE, "after": DROP_AFTER}[when], topic, partition, times))

    def hide_brokers_once(self) -> None:
        """Remove all brokers from the next Metadata response that has topics, as if the last broker were shutting down."""
        self.hides_brokers = True

    def clear(self) -> None:
        """Remove the faults that have not hit yet."""
        with self._lock:
            self._faults.clear()

    def _add(self, fault: Fault) -> Fault:
        with self._lock:
            self._faults.append(fault)
        return fault

    # What the connections use.

    def take_fault(self, request: ProduceRequest) -> Fault | None:
        """Return the fault for this request, if there is one, and count the hit."""
        partitions = self.partitions_of(request)
        with self._lock:
            for fault in self._faults:
                if fault.hits < fault.times and any(map(fault.selects, partitions)):
                    fault.hits += 1
                    return fault
        return None

    def partitions_of(self, request: ProduceRequest) -> set[Partition]:
        return {(self.name_of(topic), batch.index) for topic in request.topic_data for batch in topic.partition_data}

    def name_of(self, topic: TopicProduceData) -> str:
        return topic.name or self._topic_names.get(topic.topic_id, "")

    def learn_topics(self, metadata: MetadataResponse) -> None:
        self._topic_names.update({topic.topic_id: topic.name for topic in metadata.topics if topic.name})

    def port_for(self, host: str, port: int) -> int:
        """Return the proxy's port for a broker's address, and listen on it from the first call on."""
        with self._lock:
            if (host, port) not in self._ports and not self._is_closed:
                listener = socket.create_server((HOST, 0))
                self._ports[host, port] = listener.getsockname()[1]
                self._start(self._accept, listener, (host, port))
            return self._ports.get((host, port), port)

    def _start(self, function: Callable[..., None], *arguments: object) -> None:
        thread = threading.Thread(target=function, args=arguments, name="produce-proxy", daemon=True)
        self._threads = [*filter(threading.Thread.is_alive, self._threads), thread]
        thread.start()

    def _accept(self, listener: socket.socket, address: tuple[str, int]) -> None:
        with listener:
            while not self._is_closed:
                if _is_readable(listener, POLL_SECONDS):
                    with suppress(ConnectionError), self._lock:
                        self._start(self._serve, listener.accept()[0], address)

    def _serve(self, client: socket.socket, address: tuple[str, int]) -> None:
        # When either side closes its connection, or the broker is down, the other side's connection is closed too.
        with suppress(OSError), client, socket.create_connection(address) as broker:
            with self._lock:
                self._sockets |= {client, broker}
            try:
                connection = _Connection(self, client, broker)
                while not self._is_closed:
                    connection.serve_request()
            finally:
                with self._lock:
                    self._sockets -= {client, broker}


class _Connection:
    """A client's connection, and the proxy's own to the broker. Its methods raise OSError to end both."""

    def __init__(self, proxy: ProduceProxy, client: socket.socket, broker: socket.socket) -> None:
        self._proxy, self._client, self._broker = proxy, client, broker
        self._read_ahead: deque[bytes] = deque()  # The requests that have arrived while a refusal was held.
        for connected in (client, broker):
            connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def serve_request(self) -> None:
        frame = self._read_ahead.popleft() if self._read_ahead else _read_frame(self._client)
        api_key, version, correlation_id = peek_api(frame)
        if api_key not in WITH_ADDRESSES:
            _write_frame(self._broker, frame)
            _write_frame(self._client, _read_frame(self._broker))
            return
        response = self._produce(frame) if api_key == ApiKey.PRODUCE else self._forward(frame)
        if response is not None:
            self._replace_addresses(response)
            header = encode_response_header(correlation_id, api_key, flexible=response.is_flexible(version))
            _write_frame(self._client, b"".join([header, *codec.encode(response, version)]))

    def _forward(self, frame: bytes) -> Any:
        api_key, version, _ = peek_api(frame)
        kind = WITH_ADDRESSES[api_key]
        _write_frame(self._broker, frame)
        header_size = response_header_size(api_key, flexible=kind.is_flexible(version))
        return codec.decode(kind, version, _read_frame(self._broker), header_size)

    def _replace_addresses(self, response: Any) -> None:
        if isinstance(response, MetadataResponse):
            self._proxy.learn_topics(response)
            if self._proxy.hides_brokers and response.topics:
                response.brokers, self._proxy.hides_brokers = [], False
            nodes = response.brokers
        elif isinstance(response, FindCoordinatorResponse):
            nodes = [response, *response.coordinators]
        else:
            nodes = response.node_endpoints
        for node in nodes:
            if node.port > 0:
                node.host, node.port = HOST, self._proxy.port_for(node.host, node.port)

    def _produce(self, frame: bytes) -> ProduceResponse | None:
        """Apply the request's fault, and return the response. A request with acks=0 has neither."""
        request, _ = _decode_produce(frame)
        if request.acks == 0:
            _write_frame(self._broker, frame)
            return None
        fault = self._proxy.take_fault(request)
        if fault is None:
            return self._forward(frame)
        if fault.action == REFUSE:
            return self._refuse(frame, fault)
        if fault.action == DROP_BEFORE:
            raise ConnectionAbortedError(fault.action)
        response = self._forward(frame)
        if fault.action == DROP_AFTER:
            raise ConnectionAbortedError(fault.action)
        time.sleep(fault.seconds)
        return response

    def _refuse(self, frame: bytes, fault: Fault) -> ProduceResponse:
        """Refuse the batches that the fault selects, forward the others, and merge both results into one response."""
        version = peek_api(frame)[1]
        request, header = _decode_produce(frame)
        refused = self._part_of(request, fault.selects)
        others = self._part_of(request, lambda partition: not fault.selects(partition))
        response = error_response(refused, version, fault.error)
        if others.topic_data:
            _merge(response, self._forward(b"".join([header, *codec.encode(others, version)])))
        if self._wait_for_batch(self._proxy.partitions_of(refused), fault.seconds):
            fault.overtaken += 1
        return response

    def _part_of(self, request: ProduceRequest, selects: Callable[[Partition], bool]) -> ProduceRequest:
        part = ProduceRequest(transactional_id=request.transactional_id, acks=request.acks, timeout_ms=request.timeout_ms)
        for topic in request.topic_data:
            if batches := [batch for batch in topic.partition_data if selects((self._proxy.name_of(topic), batch.index))]:
                part.topic_data.append(TopicProduceData(name=topic.name, topic_id=topic.topic_id, partition_data=batches))
        return part

    def _wait_for_batch(self, partitions: set[Partition], seconds: float) -> bool:
        """Read requests ahead until one has a batch for any of these partitions, and return whether that happened in time."""

        def has_batch(frame: bytes) -> bool:
            is_produce = peek_api(frame)[0] == ApiKey.PRODUCE
            return is_produce and not partitions.isdisjoint(self._proxy.partitions_of(_decode_produce(frame)[0]))

        deadline = time.monotonic() + seconds
        while not any(map(has_batch, self._read_ahead)):
            if not _is_readable(self._client, max(0.0, deadline - time.monotonic())):
                return False
            self._read_ahead.append(_read_frame(self._client))
        return True


def _decode_produce(frame: bytes) -> tuple[ProduceRequest, bytes]:
    """Return the request, and the bytes of its header."""
    header, body_start = decode_request_header(frame, ProduceRequest.FLEXIBLE_FROM)
    return codec.decode(ProduceRequest, header.api_version, frame, body_start), frame[:body_start]


def _merge(response: ProduceResponse, other: ProduceResponse) -> None:
    """Add the results of `other` to `response`, with one entry for each topic."""
    topics = {(topic.name, topic.topic_id): topic for topic in response.responses}
    for topic in other.responses:
        if same := topics.get((topic.name, topic.topic_id)):
            same.partition_responses += topic.partition_responses
        else:
            response.responses.append(topic)
    response.node_endpoints = other.node_endpoints


def _is_readable(connected: socket.socket, seconds: float) -> bool:
    return bool(select.select([connected], [], [], seconds)[0])


def _read_frame(connected: socket.socket) -> bytes:
    return _read_exactly(connected, int.from_bytes(_read_exactly(connected, LENGTH_BYTES), "big"))


def _read_exactly(connected: socket.socket, size: int) -> bytes:
    data = bytearray()
    while len(data) < size:
        if not (chunk := connected.recv(size - len(data))):
            raise ConnectionResetError("the peer has closed the connection")
        data += chunk
    return bytes(data)


def _write_frame(connected: socket.socket, frame: bytes) -> None:
    connected.sendall(len(frame).to_bytes(LENGTH_BYTES, "big") + frame)
