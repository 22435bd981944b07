"""Starts and stops the brokers that a benchmark measures, ours or Apache Kafka's, behind one interface.

Each class is a context manager. Clusters use replication factor 3 and min.insync.replicas=2.
"""

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Protocol, Self

from peers.apache_kafka import HOST, ApacheKafka
from tinykraft.testing import Cluster, Security
from tinykraft.testing.ports import free_ports
from tinykraft.testing.settings import STRICT_REQUESTS

STOP_TIMEOUT_SECONDS = 15.0
# Settings of three brokers.
REPLICATED = {"default.replication.factor": "3", "min.insync.replicas": "2"}
FSYNC = {"log.flush.interval.messages": "1"}
# The benchmarks start our clusters as test brokers, which are stricter and do not fsync. This restores the shipped defaults.
DEFAULTS = {STRICT_REQUESTS: "false"} | FSYNC
# The login of clients of secured brokers. It is not a super user, so the ACLs are checked.
USER = "bench"
SECURITY = Security("SASL_SSL", "SCRAM-SHA-512", users={USER: "all topic bench-*; read group bench"})


class Broker(Protocol):
    """One or more running brokers, measured from outside."""

    name: str
    started_at: float

    @property
    def replication_factor(self) -> int: ...

    @property
    def bootstrap_servers(self) -> str: ...

    @property
    def pids(self) -> list[int]: ...

    def __enter__(self) -> Self: ...

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None: ...


class OurBroker:
    """`tinykraft start` with its defaults, as a separate process."""

    name = "ours"
    replication_factor = 1

    def __init__(self, overrides: Mapping[str, str] | None = None) -> None:
        self.overrides = overrides or {}
        self.environment = dict(os.environ)
        self.program = Path(sys.executable).with_name("tinykraft")
        self.directory = Path(tempfile.mkdtemp(prefix="board-bench-"))
        self.port, self.controller_port = free_ports(2)
        self.process: subprocess.Popen[bytes] | None = None
        self.started_at = 0.0

    @property
    def bootstrap_servers(self) -> str:
        return f"{HOST}:{self.port}"

    @property
    def pids(self) -> list[int]:
        assert self.process is not None
        return [self.process.pid]

    def command(self) -> list[str]:
        listeners = f"PLAINTEXT://{HOST}:{self.port},CONTROLLER://{HOST}:{self.controller_port}"
        overrides = {
            "listeners": listeners,
            "advertised.listeners": listeners,
            "controller.quorum.voters": f"1@{HOST}:{self.controller_port}",
            "log.dirs": str(self.directory / "data"),
            **self.overrides,
        }
        arguments = [argument for key, value in overrides.items() for argument in ("--override", f"{key}={value}")]
        return [str(self.program), "start", *arguments]

    def __enter__(self) -> Self:
        self.started_at = time.monotonic()
        with (self.directory / "log").open("wb") as log:
            self.process = subprocess.Popen(
                self.command(), stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=self.environment
            )
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        assert self.process is not None
        self.process.terminate()
        try:
            self.process.wait(STOP_TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
        shutil.rmtree(self.directory, ignore_errors=True)


class InterpretedBroker(OurBroker):
    """Our broker as it runs where the installation has found no compiler."""

    def __init__(self) -> None:
        super().__init__()
        self.environment["TINYKRAFT_COMPILED"] = "0"


class OurCluster:
    """Three of our brokers, each in its own process."""

    name = "ours"
    replication_factor = 3

    def __init__(self) -> None:
        self.cluster = Cluster(3, DEFAULTS)
        self.started_at = 0.0

    @property
    def bootstrap_servers(self) -> str:
        return self.cluster.bootstrap_servers

    @property
    def pids(self) -> list[int]:
        return [broker.pid for broker in self.cluster.brokers.values() if broker.running]

    def __enter__(self) -> Self:
        self.started_at = time.monotonic()
        self.cluster.__enter__()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.cluster.__exit__(kind, error, trace)

    def kill(self, node_id: int) -> None:
        self.cluster.kill(node_id)

    def pause(self, node_id: int) -> None:
        self.cluster.pause(node_id)

    def resume(self, node_id: int) -> None:
        self.cluster.resume(node_id)

    def start(self, node_id: int) -> None:
        self.cluster.start(node_id)


class KafkaBroker:
    """One Apache Kafka broker with its shipped defaults."""

    name = "Apache Kafka"
    count = 1

    def __init__(self, overrides: Mapping[str, str] | None = None) -> None:
        replicated = {} if self.count == 1 else REPLICATED
        self.kafka = ApacheKafka(self.count, overrides={**replicated, **(overrides or {})}, as_shipped=True)
        self.started_at = 0.0

    @property
    def replication_factor(self) -> int:
        return self.count

    @property
    def bootstrap_servers(self) -> str:
        return self.kafka.bootstrap_servers

    @property
    def pids(self) -> list[int]:
        return self.kafka.pids

    def __enter__(self) -> Self:
        # Formatting runs in a separate JVM and is part of the installation: the clock starts with the broker process.
        for node_id in range(1, self.count + 1):
            self.kafka.format(node_id)
        self.started_at = time.monotonic()
        for node_id in range(1, self.count + 1):
            self.kafka.start(node_id)
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.kafka.__exit__(kind, error, trace)


class KafkaCluster(KafkaBroker):
    """Three Apache Kafka brokers with their shipped defaults."""

    count = 3

    def kill(self, node_id: int) -> None:
        self.kafka.kill(node_id)

    def pause(self, node_id: int) -> None:
        self._signal(node_id, signal.SIGSTOP)

    def resume(self, node_id: int) -> None:
        self._signal(node_id, signal.SIGCONT)

    def _signal(self, node_id: int, number: signal.Signals) -> None:
        os.kill(self.kafka.nodes[node_id].pid, number)

    def start(self, node_id: int) -> None:
        self.kafka.start(node_id)


class SecuredCluster:
    """One broker of the side `name`, with TLS, SCRAM logins and ACLs on every listener."""

    replication_factor = 1

    def __init__(self, name: str) -> None:
        self.name = name
        self.started_at = 0.0
        self.nodes: Cluster | ApacheKafka = (
            Cluster(1, DEFAULTS, security=SECURITY)
            if name == OurCluster.name
            else ApacheKafka(1, as_shipped=True, security=SECURITY)
        )

    @property
    def bootstrap_servers(self) -> str:
        return self.nodes.bootstrap_servers

    @property
    def pids(self) -> list[int]:
        return self.nodes.pids if isinstance(self.nodes, ApacheKafka) else [broker.pid for broker in self.nodes.brokers.values()]

    def __enter__(self) -> Self:
        self.started_at = time.monotonic()
        self.nodes.__enter__()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.nodes.__exit__(kind, error, trace)


def client_settings(broker: Broker) -> dict[str, Any]:
    """Return the confluent-kafka settings for connecting to these brokers."""
    if isinstance(broker, SecuredCluster):
        return broker.nodes.client(USER).confluent_kafka
    return {"bootstrap.servers": broker.bootstrap_servers}
