"""Starts Apache Kafka or our broker with the same settings, and talks to either over plain sockets without retries."""

import select
import socket
import warnings
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager, suppress

from differential.messages import APIS, Values, completed, to_message, to_values
from peers.apache_kafka import ApacheKafka
from tinykraft.config.security import STANDARD_AUTHORIZER
from tinykraft.testing import BrokerProcess, BrokerThread, Cluster
from tinykraft.testing.ports import free_ports
from tinykraft_wire.client.exchange import response_class
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from waiting import wait_until

HOST = "127.0.0.1"
TIMEOUT_SECONDS = 60
WAITS, CLOSES = {"outcome": "waits"}, {"outcome": "closes"}
AN_HOUR_MS = "3600000"
SETTINGS = {
    "auto.create.topics.enable": "true",
    "num.partitions": "1",
    "default.replication.factor": "1",
    "min.insync.replicas": "1",
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    # Nothing happens later or in the background if a setting can prevent it.
    "group.initial.rebalance.delay.ms": "0",
    "group.consumer.assignment.interval.ms": "0",
    "group.share.assignment.interval.ms": "0",
    "auto.leader.rebalance.enable": "false",
    "log.retention.ms": "-1",
    "log.retention.check.interval.ms": AN_HOUR_MS,
    "transaction.abort.timed.out.transaction.cleanup.interval.ms": AN_HOUR_MS,
    "broker.session.timeout.ms": "60000",
    "connections.max.idle.ms": "86400000",  # A target's connections are idle while the tests use other brokers.
    "group.share.max.share.sessions": "100000",  # Kafka keeps some sessions of closed connections, and they add up.
    # These only save time and disk space.
    "controller.quorum.append.linger.ms": "0",
    "group.coordinator.append.linger.ms": "0",
    "share.coordinator.append.linger.ms": "0",
    "connection.failed.authentication.delay.ms": "0",
    "replica.fetch.wait.max.ms": "50",
    "replica.fetch.backoff.ms": "10",
    "transactional.id.expiration.ms": "60000",
    "transaction.remove.expired.transaction.cleanup.interval.ms": "10000",
    "log.segment.delete.delay.ms": "1000",
}


@contextmanager
def started(name: str, count: int, port: int = 0) -> Iterator[int]:
    """Run `count` brokers of "kafka", "ours" or "ours in a thread", and yield the first one's port: `port`, or a free one.

    A single broker has an authorizer, and a second listener where alice logs in. Clients that do not log in are super users.
    """
    ports = list(range(port, port + 3)) if port else free_ports(3)
    settings = SETTINGS | (_guarded(*ports) if count == 1 else {})
    if name == "kafka":
        running = ApacheKafka(count, overrides=settings)
        running.ports = ports[:count]
    with ExitStack() as stack:
        with warnings.catch_warnings():
            warnings.simplefilter("ignore", UserWarning)  # Some of the settings only hurry Kafka, and ours warns of those.
            if name == "ours":
                running = BrokerProcess(settings, port=ports[0]) if count == 1 else Cluster(count, settings)
            elif name == "ours in a thread":
                running = BrokerThread(settings)
            stack.enter_context(running)
        first_port = int(running.bootstrap_servers.split(",")[0].rpartition(":")[2])
        # A broker serves as soon as the controller has unfenced it, which its own copy of the metadata shows a moment later.
        with closing(Connection(first_port)) as first:
            wait_until(lambda: len(first.ask("Metadata", topics=[])["brokers"]) == count, "all brokers in the metadata")
        yield first_port


def _guarded(broker: int, users: int, controller: int) -> dict[str, str]:
    advertised = f"PLAINTEXT://{HOST}:{broker},USERS://{HOST}:{users}"
    module = "org.apache.kafka.common.security.{}LoginModule required{};"
    return {
        "listeners": f"{advertised},CONTROLLER://{HOST}:{controller}",
        "advertised.listeners": advertised,
        "controller.quorum.voters": f"1@{HOST}:{controller}",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,USERS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
        "listener.name.users.plain.sasl.jaas.config": module.format("plain.Plain", ' user_alice="secret"'),
        "listener.name.users.scram-sha-256.sasl.jaas.config": module.format("scram.Scram", ""),
        "authorizer.class.name": STANDARD_AUTHORIZER,
        "super.users": "User:ANONYMOUS",
    }


def encoded(api: str, version: int, values: Values) -> bytes:
    """Return a request with its header, but without the length before it."""
    cls = APIS[api].request
    header = encode_request_header(RequestHeader(cls.API_KEY, version, 1, "differential"), flexible=cls.is_flexible(version))
    return bytes(header) + b"".join(codec.encode(to_message(cls, values), version))


class Connection:
    """One socket, with at most one request under way."""

    def __init__(self, port: int) -> None:
        self._socket = socket.create_connection((HOST, port), TIMEOUT_SECONDS)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

    def close(self) -> None:
        self._socket.close()

    def send(self, api: str, version: int, values: Values) -> None:
        self._response, self._version = response_class(APIS[api].request), version
        request = encoded(api, version, values)
        with suppress(ConnectionError):  # `receive` reports it.
            self._socket.sendall(len(request).to_bytes(4, "big") + request)

    def receive(self, seconds: float) -> Values:
        """Return the response, `WAITS` if none begins in this time, or `CLOSES`."""
        if not select.select([self._socket], [], [], seconds)[0]:
            return WAITS
        cls, version = self._response, self._version
        try:
            data = self._read(int.from_bytes(self._read(4), "big"))
            start = response_header_size(cls.API_KEY, flexible=cls.is_flexible(version))
            return to_values(codec.decode(cls, version, data, start), version)
        except ConnectionError:
            return CLOSES
        except codec.MalformedMessage:
            return {"outcome": "is malformed"}

    def ask(self, api: str, version: int | None = None, /, **values: object) -> Values:
        """Send a request that is not compared, by default in its newest version, and return the response."""
        version = APIS[api].last if version is None else version
        self.send(api, version, completed(APIS[api].request, values, version))
        answer = self.receive(TIMEOUT_SECONDS)
        assert "outcome" not in answer, f"{api} {values}: the broker {answer['outcome']}"
        return answer

    def _read(self, count: int) -> bytes:
        data = bytearray()
        while len(data) < count:
            if not (part := self._socket.recv(count - len(data))):
                raise ConnectionResetError
            data += part
        return bytes(data)
