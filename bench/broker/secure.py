"""Measures brokers with TLS, SCRAM and ACLs: throughput, the cost of many ACLs, a burst of logins, and stalled readers."""

import statistics
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing

from confluent_kafka import KafkaError, Producer
from tinykraft.testing.rights import acls_of
from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed
from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.protocol.messages.fetch import FetchResponse
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse

from bench.broker import measurements as measure
from bench.broker.readers import ASKED_BYTES, FETCH_VERSION, STALLED_READERS, SteadyWriter, large_fetch
from bench.harness.brokers import USER, SecuredCluster, client_settings
from bench.harness.processes import client_processes, wait_for_start
from bench.harness.usage import cpu_seconds, resident_mb
from bench.report.table import Figures

LARGE_TOPIC = "bench-warm-up"
ACLS = 10_000
# A turn takes a few milliseconds, so that a change of the machine's speed meets both brokers.
TURNS, REQUESTS = 300, 20
LOGINS, LOGINS_AT_ONCE = 500, 50
STALL_SECONDS = 3.0


def warm_up(broker: SecuredCluster, total_bytes: int) -> None:
    """Exercise every measured code path once, because a JVM compiles each one separately."""
    measure.produce(broker, LARGE_TOPIC, 1000, total_bytes)
    measure.consume(broker, LARGE_TOPIC, total_bytes // 2000, 1000)
    if broker.replication_factor == 1:
        logins(broker, -1)


def throughput(broker: SecuredCluster, number: int, total_bytes: int) -> Figures:
    topic = f"bench-kilobyte-{number}"
    figures = measure.produce(broker, topic, 1000, total_bytes) | measure.consume(broker, topic, total_bytes // 1000, 1000)
    measure.delete_topic(broker, topic)
    return {f"SASL_SSL, {name}": value for name, value in figures.items()}


def cost_of_acls(broker: SecuredCluster, control: SecuredCluster) -> Figures:
    """Measure the extra CPU time with many ACLs, on one-record requests. Both brokers must be new, and `control` gets no ACLs.

    The machine's speed varies by more than the goal within a second, so `broker` is always measured relative to `control`. Two
    processes are never equally fast either, so that ratio is taken before and after the ACLs are added.
    """
    topic = "bench-acls"
    # Of 100 users, the writer among them; half of them prefixes, and all close to the topic's name.
    users = [USER, *(f"user-{index}" for index in range(99))]
    rights = (f"write topic {topic}{index}; read topic {topic}{index}-*" for index in range(ACLS // 2))
    acls = [acl for index, right in enumerate(rights) for acl in acls_of(users[index % len(users)], right)]
    turns = _turns_of_requests(broker, topic), _turns_of_requests(control, topic)
    without = _cpu_ratio(*turns)
    broker.nodes.change_acls(add=acls)
    return {f"SASL_SSL, cost of {ACLS:,} ACLs, % of a request's CPU": (_cpu_ratio(*turns) / without - 1) * 100}


def _cpu_ratio(measured: Iterator[float], control: Iterator[float]) -> float:
    """Return the median ratio of the CPU times of alternating turns."""
    return statistics.median(next(measured) / next(control) for _ in range(TURNS))


def _turns_of_requests(broker: SecuredCluster, topic: str) -> Iterator[float]:
    """Send `REQUESTS` requests for each item, and yield their CPU time. They go one at a time; batching would change the cost."""
    measure.create_topic(broker, topic)
    producer = Producer(client_settings(broker) | {"acks": "all", "linger.ms": 0, "batch.num.messages": 1, "max.in.flight": 1})
    producer.list_topics(topic, timeout=measure.TIMEOUT_SECONDS)
    errors: list[KafkaError | None] = []
    while True:
        errors.clear()
        before = cpu_seconds(broker.pids)
        left = measure.send(producer, topic, measure.SINGLE_BYTES, REQUESTS, lambda error, _: errors.append(error))
        if left or any(errors):
            raise RuntimeError(f"{broker.name}: {left} records left; the first error: {next(filter(None, errors), None)}")
        yield cpu_seconds(broker.pids) - before


def logins(broker: SecuredCluster, number: int) -> Figures:
    """Measure a steady writer's latency while another process opens connections, each with a TLS handshake and a login."""
    writer = SteadyWriter(broker, f"bench-logins-{number}")
    with client_processes(1, _log_in, _address(broker), broker.nodes.client(USER).java) as login_jobs:
        began = time.monotonic()
        p99 = writer.p99_ms_until(login_jobs)
        seconds = time.monotonic() - began
    return {
        f"SASL_SSL, acknowledged p99 while {LOGINS} clients log in, ms": p99,
        f"SASL_SSL, {LOGINS} clients logged in, s": seconds,
    }


def _log_in(address: tuple[str, int], properties: dict[str, str]) -> None:
    """Open LOGINS connections from a separate process."""
    security = ClientSecurity.of(properties)
    _logged_in(address, security).close()  # Caches the salted password, whose hashing would dominate the time.
    wait_for_start()
    with ThreadPoolExecutor(LOGINS_AT_ONCE) as pool:
        connections = list(pool.map(lambda _: _logged_in(address, security), range(LOGINS)))
    for connection in connections:
        connection.close()


def stalled_readers(broker: SecuredCluster) -> Figures:
    """Measure memory growth while many clients fetch without reading. Then check the responses of the first and the last."""
    security = broker.nodes.client(USER).for_tinykraft
    before = resident_mb(broker.pids)
    with ExitStack() as stack:
        clients = [stack.enter_context(closing(_logged_in(_address(broker), security))) for _ in range(STALLED_READERS)]
        asked = [client.begin(large_fetch(LARGE_TOPIC), version_max=FETCH_VERSION) for client in clients]
        time.sleep(STALL_SECONDS)
        used = resident_mb(broker.pids) - before
        for index in (0, -1):
            records = clients[index].wait(asked[index], FetchResponse).responses[0].partitions[0].records
            if len(records or b"") < ASKED_BYTES // 2:
                raise RuntimeError(f"{len(records or b'')} bytes were answered, {ASKED_BYTES} were asked for")
    return {f"SASL_SSL, memory for {STALLED_READERS} clients that do not read, MB": used}


def _address(broker: SecuredCluster) -> tuple[str, int]:
    host, _, port = broker.bootstrap_servers.rpartition(":")
    return host, int(port)


def _logged_in(address: tuple[str, int], security: ClientSecurity) -> BlockingConnection:
    """Return an authenticated connection. A handshake that times out after five seconds is retried, as real clients do."""
    deadline = time.monotonic() + measure.TIMEOUT_SECONDS
    while True:
        try:
            connection = BlockingConnection(*address, "bench", measure.TIMEOUT_SECONDS, security=security)
        except ConnectionFailed as error:
            if isinstance(error, LoginFailed) or time.monotonic() > deadline:
                raise
        else:
            connection.ask(MetadataRequest(topics=[]), MetadataResponse)
            return connection
