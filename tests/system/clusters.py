"""The cluster of a system test: `tinykraft.testing.Cluster` with tinykraft nodes, or with Apache Kafka's as the control.

It adds changes of a node's settings, and faults that wait until they have taken effect. The clients are in `programs`.
"""

import os
import re
import shutil
import signal
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from peers.apache_kafka import CLUSTER_ID, KafkaNode, tool
from tinykraft.cli.failures import Failure
from tinykraft.testing import BrokerProcess, Cluster
from tinykraft.testing.ports import free_ports
from tinykraft.testing.security import Credentials
from tinykraft.testing.settings import HOST
from tinykraft_wire.protocol.errors import KafkaError
from waiting import wait_until

BROKER_VARIABLE = "BOARD_SYSTEM_BROKER"
OURS, APACHE_KAFKA = "ours", "apache_kafka"
KILL, STOP, PAUSE, CUT = "kill", "stop", "pause", "cut"
POLL_SECONDS = 0.2
KAFKA_HEAP = "512m"
KAFKA_STARTED = "Kafka Server started"
# Small internal topics and frequent heartbeats shorten the tests. Everything else is at its default.
SETTINGS = {
    "offsets.topic.num.partitions": "3",
    "transaction.state.log.num.partitions": "3",
    "share.coordinator.state.topic.num.partitions": "3",
    "group.consumer.heartbeat.interval.ms": "500",
    "group.consumer.min.heartbeat.interval.ms": "500",
    "group.share.heartbeat.interval.ms": "500",
    "group.share.min.heartbeat.interval.ms": "500",
}


def chosen_broker() -> str:
    chosen = os.environ.get(BROKER_VARIABLE) or OURS
    if chosen not in (OURS, APACHE_KAFKA):
        raise ValueError(f"{BROKER_VARIABLE} is {OURS!r} or {APACHE_KAFKA!r}; not {chosen!r}")
    return chosen


def kafka_tool(name: str, *arguments: object) -> str:
    """The output of one of Kafka's tools, which must succeed."""
    done = tool(name, *map(str, arguments))
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def metric(output: str, name: str) -> float:
    """The first value of a client's metric in the output of a tool with `--print-metrics`."""
    found = re.search(rf":{name}:.*: (\S+)$", output, re.MULTILINE)
    assert found is not None, output
    return float(found[1])


class KafkaProcess(BrokerProcess):
    """A node of Apache Kafka that `Cluster` can start, stop, kill and pause like one of ours."""

    # Nodes start in parallel, and each concurrent run of a tool would cost a JVM.
    _formatting = threading.Lock()

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._node = KafkaNode(self.directory, heap=KAFKA_HEAP)
        self.log_path = self.directory / "log"

    def start(self) -> "KafkaProcess":
        settings = self.settings
        is_dynamic = not settings["controller.quorum.voters"]
        write_properties(self.directory / "server.properties", settings)
        if not self.data.exists():
            with self._formatting:
                users = self.credentials.scram_users() if self.credentials else []
                self._node.format(settings, users, ["--no-initial-controllers"] if is_dynamic else [])
        self.log_path.touch()
        starts = self.log_path.read_text().count(KAFKA_STARTED)
        self._node.start()
        self._process = self._node.process

        def has_started() -> bool:
            time.sleep(POLL_SECONDS)
            assert self.running, f"Apache Kafka has ended: {self.log_tail()}"
            return self.log_path.read_text().count(KAFKA_STARTED) > starts

        wait_until(has_started, "Apache Kafka starts", 300)
        return self

    def _end(self, number: signal.Signals) -> None:
        self.resume()
        if number == signal.SIGTERM and self.running:
            assert self._node.stop(), f"Apache Kafka did not stop in time: {self.log_tail()}"
        self._node.kill()
        self._process = None


def write_properties(path: Path, settings: Mapping[str, object]) -> Path:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    return path


class SystemCluster(Cluster):
    """Leaving the context kills the nodes, because the last voter of Apache Kafka does not stop by itself."""

    def __init__(self, brokers: int, settings: Mapping[str, str], directory: Path, **options: Any) -> None:
        self.kind = chosen_broker()
        (self._observer_port,) = free_ports(1)
        replicas = min(3, brokers)
        internal = {
            **{f"{log}.replication.factor": str(replicas) for log in ("transaction.state.log", "share.coordinator.state.topic")},
            **{f"{log}.min.isr": str(min(2, replicas)) for log in ("transaction.state.log", "share.coordinator.state.topic")},
        }
        if options.get("partitionable"):
            names = ["PLAINTEXT", "CONTROLLER", *(f"PEER{index + 1}" for index in range(brokers + options.get("controllers", 0)))]
            internal["listener.security.protocol.map"] = ",".join(f"{name}:PLAINTEXT" for name in names)
        super().__init__(brokers, SETTINGS | internal | dict(settings), directory, **options)

    def _make_process(self, node_id: int, own: Mapping[str, str]) -> None:
        self._cluster_id = CLUSTER_ID  # the one with which `KafkaNode` formats
        super()._make_process(node_id, own)
        if self.kind == APACHE_KAFKA:
            ours = self.brokers[node_id]
            self.brokers[node_id] = KafkaProcess(
                self._settings[node_id],
                ours.directory,
                port=ours.port,
                faults_directory=self.directory / "faults",
                security=self.credentials,
            )

    def __exit__(self, *error: Any) -> None:
        for node in self.brokers.values():
            node.kill()
        super().__exit__(*error)

    @property
    def bootstrap_controllers(self) -> str:
        """Includes the controller of `add_observer` from the start: Apache Kafka's nodes look for a lost leader only here."""
        return ",".join(f"{HOST}:{port}" for port in dict.fromkeys([*self._controller_ports.values(), self._observer_port]))

    def add_observer(self, roles: str) -> int:
        """Start a new controller without making it a voter, and return its id. A cluster takes one such node."""
        node_id = self._reserve(roles)
        self._controller_ports[node_id] = self._observer_port
        self._make_process(node_id, {})
        self.start(node_id)
        return node_id

    def configure(self, node_id: int, settings: Mapping[str, str]) -> None:
        """Change settings of a node from its next start on."""
        self._settings[node_id].update(settings)

    def use_listener(self, ports: Mapping[int, int], credentials: Credentials) -> None:
        """From here on, the test's own requests go to the secure listener that the brokers have opened at these ports."""
        self.credentials = credentials
        self._client_ports.update(ports)
        for node_id, port in ports.items():
            self.brokers[node_id].port = port

    def erase(self, node_id: int) -> None:
        """Give a node that is down an empty disk."""
        shutil.rmtree(self.brokers[node_id].data)

    def run_tool(self, name: str, *arguments: object) -> str:
        """The output of one of Kafka's tools, which connects to the healthy brokers as a super user."""
        servers = ",".join(self.brokers[node_id].bootstrap_servers for node_id in self.healthy_brokers())
        access = ["--command-config", self.client().properties_file] if self.credentials else []
        return kafka_tool(name, "--bootstrap-server", servers, *access, *arguments)

    def add_topic(self, name: str, layout: int | str = 3, settings: Mapping[str, object] | None = None) -> None:
        """`layout` is the number of partitions, or the replicas of each, as in `1:2,2:3`."""
        partitions = ["--partitions" if isinstance(layout, int) else "--replica-assignment", layout]
        configs = [f"--config={key}={value}" for key, value in (settings or {}).items()]
        self.run_tool("topics", "--create", "--topic", name, *partitions, *configs)
        self.wait_for(lambda states: states and all(state.leader_id >= 0 for state in states), f"{name} has leaders", name)

    def healthy_brokers(self) -> list[int]:
        """The brokers that run, and that reach at least one other node."""
        isolated = {node_id for node_id in self.ids if sum(cut[0] == node_id for cut in self._cuts) == len(self.ids) - 1 > 0}
        nodes = {node_id: self.brokers[node_id] for node_id in self.broker_ids if node_id not in isolated}
        return [node_id for node_id, node in nodes.items() if node.running and not node.paused]

    def wait_for(self, condition: Callable[[list[Any]], object], what: str, *topics: str) -> None:
        """Wait until `condition` is true of the partitions of `topics`, or of all, as each healthy broker describes them."""

        def holds_for(node_id: int) -> object:
            with self._connect(self.brokers[node_id].bootstrap_servers) as connections:
                metadata = connections.metadata(None)
            chosen = [topic for topic in metadata.topics if not topics or topic.name in topics]
            return condition([state for topic in chosen for state in topic.partitions])

        def holds() -> bool:
            try:
                if all(map(holds_for, self.healthy_brokers())):
                    return True
            except (Failure, KafkaError, OSError):
                pass
            time.sleep(POLL_SECONDS)
            return False

        wait_until(holds, what)

    def wait_for_isr(self, topic: str, *node_ids: int) -> None:
        """The topic has one partition."""
        self.wait_for(lambda states: sorted(states[0].isr_nodes) == sorted(node_ids), f"the ISR is {node_ids}", topic)

    def wait_for_full_isr(self) -> None:
        def is_full(state: Any) -> bool:
            return state.leader_id >= 0 and len(state.isr_nodes) == len(state.replica_nodes)

        self.wait_for(lambda states: all(map(is_full, states)), "all replicas are in sync")

    @contextmanager
    def failed(self, node_id: int, fault: str) -> Iterator[None]:
        """Within the context, a broker is down and has left every ISR. Afterwards it is back in all of them."""
        if fault == CUT:
            self.partition([node_id], [other for other in self.ids if other != node_id])
        else:
            {KILL: self.kill, STOP: self.stop, PAUSE: self.pause}[fault](node_id)
        what = f"broker {node_id} leaves every ISR after the fault '{fault}'"
        self.wait_for(lambda states: all(node_id not in state.isr_nodes for state in states), what)
        yield
        if fault == CUT:
            self.heal()
        elif fault == PAUSE:
            self.resume(node_id)
        else:
            self.start(node_id)
        self.wait_for_full_isr()

    def unexpected_errors(self) -> list[str]:
        """The exceptions and errors that our nodes have logged. Apache Kafka logs many in the normal course of a failover."""
        if self.kind == APACHE_KAFKA:
            return []
        logs = {node_id: node.log_path.read_text() for node_id, node in self.brokers.items() if node.log_path.exists()}
        lines = [f"node {node_id}: {line}" for node_id, log in logs.items() for line in log.splitlines()]
        return [line for line in lines if "Traceback" in line or " ERROR " in line or " CRITICAL " in line]
