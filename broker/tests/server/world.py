"""A complete broker for handler tests. It has no sockets, and runs on a simulated clock and an in-memory disk.

`Node.ask` calls a request's handler as a connection would. Requests and responses are encoded and decoded once, so a test sees
only the fields that the chosen version has.
"""

from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, TypeVar

from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.clock.slices import finish
from tinykraft.config import BrokerConfig
from tinykraft.config.definitions import WITHOUT_FSYNC
from tinykraft.config.sources import SHIPPED
from tinykraft.network.port import ProtocolFactory
from tinykraft.node.broker import Broker, World
from tinykraft.replication.partition import Partition
from tinykraft.server.api_table import BY_KEY
from tinykraft.server.services import DEFERRED, NO_RESPONSE, RequestContext, Waiting
from tinykraft.storage.simulated import SimulatedStorage
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.create_topics import (
    CreatableTopic,
    CreatableTopicConfig,
    CreateTopicsRequest,
    CreateTopicsResponse,
)
from tinykraft_wire.protocol.messages.produce import PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.records import Record

from ..sent import sent_bytes

SETTINGS = {
    "listeners": "PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.1:9093",
    "advertised.listeners": "PLAINTEXT://broker.example:9092",
    "controller.quorum.voters": "1@127.0.0.1:9093",
    "log.dirs": "/data",
    "group.initial.rebalance.delay.ms": "0",
    "offsets.topic.num.partitions": "5",
}
START_MS = 60_000
R = TypeVar("R", bound=Response)


@dataclass
class Listening:
    """A fake listener that accepts no connections."""

    host: str
    port: int

    def accept(self) -> None: ...

    def close(self) -> None: ...


class NoNetwork:
    """A fake network on which listening succeeds but nothing ever connects."""

    connections_max = 10_000

    def file_sender(self, transport: Any) -> Any:
        return transport

    def listen(self, host: str, port: int, protocol_factory: ProtocolFactory) -> Listening:
        return Listening(host, port)

    def connect(
        self,
        host: str,
        port: int,
        protocol_factory: ProtocolFactory,
        on_failure: Callable[[OSError], None],
        *,
        on_resolved: Callable[[], None] = lambda: None,
    ) -> None:
        """The controller tries to reach the brokers that a test registers. Their names are never resolved."""


@dataclass
class Asked:
    """A request that was sent. `answers` collects its response, and `silent` is set if it gets none (acks=0)."""

    context: RequestContext
    answers: list[Response]
    silent: bool = False


class Node:
    """A started broker with id 1 that runs without sockets on a simulated clock and disk.

    It is also the controller, and the only voter of its quorum. It is advertised as broker.example:9092, and its log directory is
    /data. `services.metadata.image` is the current cluster metadata.
    """

    def __init__(self, **overrides: str) -> None:
        self.clock = SimulatedClock()
        settings = SETTINGS | {name.replace("_", "."): value for name, value in overrides.items()}
        # Without fsync a write is answered in the turn of its request. Tests of fsyncs set flush.messages.
        self.config = BrokerConfig(SHIPPED | WITHOUT_FSYNC | settings)
        self.fatal: list[str] = []
        world = World(self.clock, Randomness(1), SimulatedStorage(self.clock), NoNetwork())
        self.broker = Broker(self.config, world, self.fatal.append)
        ready: list[bool] = []
        self.broker.start(lambda: ready.append(True))
        self.until(lambda: bool(ready))

    @property
    def services(self) -> Any:
        return self.broker.services

    def until(self, holds: Callable[[], bool]) -> None:
        """Advance the simulated clock until the condition holds."""
        deadline = self.clock.now_ms + START_MS
        while not holds():
            assert self.clock.now_ms <= deadline, "it does not happen"
            assert self.clock.step(), "nothing will ever happen"

    def pass_time(self, milliseconds: int) -> None:
        self.clock.run_until(self.clock.now_ms + milliseconds)

    def stop(self) -> None:
        stopped: list[bool] = []
        self.broker.stop(lambda: stopped.append(True))
        self.until(lambda: bool(stopped))

    # Asking.

    def send(
        self,
        request: Request,
        version: int | None = None,
        *,
        listener: str = "PLAINTEXT",
        client_id: str = "test",
        peers: list[int] | None = None,
    ) -> Asked:
        """Pass a request to its handler without waiting. `peers` collects the node ids that the handler marks as peers.

        The response is collected in `answers`.
        """
        api = BY_KEY[request.API_KEY]
        chosen = api.last if version is None else version
        responses: list[Response] = []

        def respond(response: Response) -> None:
            encoded = sent_bytes(codec.encode(response, chosen))
            responses.append(codec.decode(type(response), chosen, encoded))

        known = peers if peers is not None else []
        asked = Asked(RequestContext(chosen, client_id, "127.0.0.1", listener, respond, mark_as_peer=known.append), responses)
        data = b"".join(codec.encode(request, chosen))

        def take(reply: Any) -> None:
            if isinstance(reply, Generator):
                reply = finish(reply)
            if isinstance(reply, Waiting):
                reply.on_over = lambda: take(reply.steps)
            elif reply is NO_RESPONSE:
                asked.silent = True
            elif reply is not DEFERRED:
                respond(reply)

        take(api.handler(codec.decode(type(request), chosen, data), asked.context, self.services))
        return asked

    def ask(self, request: Request, version: int | None = None, *, listener: str = "PLAINTEXT", client_id: str = "test") -> Any:
        """Send a request and wait for its response."""
        asked = self.send(request, version, listener=listener, client_id=client_id)
        self.until(lambda: bool(asked.answers))
        assert len(asked.answers) == 1
        return asked.answers[0]

    # What most tests need.

    def topic(self, name: str, partitions: int = 1, **configs: str) -> str:
        """Create a topic."""
        settings = [CreatableTopicConfig(name=key.replace("_", "."), value=value) for key, value in configs.items()]
        topic = CreatableTopic(name=name, num_partitions=partitions, replication_factor=1, configs=settings)
        response: CreateTopicsResponse = self.ask(CreateTopicsRequest(topics=[topic], timeout_ms=1000))
        assert response.topics[0].error_code == ErrorCode.NONE, response
        return name

    def topic_id(self, name: str) -> Any:
        return self.services.metadata.image.topics[name].topic_id

    def partition(self, name: str, index: int = 0) -> Partition:
        found = self.services.replicas.find(name, index)
        assert isinstance(found, Partition)
        return found

    def produce(self, topic: str, *values: bytes, index: int = 0, timestamp: int = 1000) -> int:
        """Append one batch and return its base offset."""
        response = self.produce_batch(topic, batch(*values, timestamp=timestamp), index=index)
        assert response.error_code == ErrorCode.NONE, response
        return int(response.base_offset)

    def produce_batch(self, topic: str, records: bytes | None, *, index: int = 0, acks: int = -1, version: int = 12) -> Any:
        response: ProduceResponse = self.ask(produce_request(topic, records, index=index, acks=acks), version)
        return response.responses[0].partition_responses[0]


def batch(*values: bytes, timestamp: int = 1000, **options: Any) -> bytes:
    return build_batch([Record(0, timestamp + number, b"k", value) for number, value in enumerate(values or (b"v",))], **options)


def produce_request(topic: str, records: bytes | None, *, index: int = 0, acks: int = -1) -> ProduceRequest:
    data = PartitionProduceData(index=index, records=records)
    return ProduceRequest(acks=acks, timeout_ms=1000, topic_data=[TopicProduceData(name=topic, partition_data=[data])])


def codes(items: Sequence[Any]) -> list[str]:
    """The names of error codes, in order."""
    return [ErrorCode(item.error_code).name for item in items]


@contextmanager
def running(**overrides: str) -> Iterator[Node]:
    """Yield a started `Node` with these settings."""
    node = Node(**overrides)
    yield node
    assert node.fatal == []
