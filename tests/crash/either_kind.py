"""Switches the nodes of a running cluster between tinykraft and Apache Kafka, on the same directories, ports and settings.

It also has a Java producer that writes meanwhile. The other clients are in `chaos_load`, and the final checks in `chaos_check`.
"""

import json
import signal
import subprocess
import time
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from types import TracebackType
from typing import Any

from confluent_kafka import Message
from crash.chaos_check import everything
from peers.apache_kafka import TOOLS, KafkaNode
from peers.java import PROGRAM_FLAGS, java
from tinykraft.cli.client.cluster import Cluster as Connections
from tinykraft.cli.commands.quorum.metadata_quorum import quorum_of
from tinykraft.cli.failures import Failure
from tinykraft.testing.cluster import Cluster
from tinykraft.testing.process import BrokerProcess
from tinykraft_wire.protocol.errors import KafkaError
from waiting import wait_until

OURS, KAFKA = "ours", "Apache Kafka"
HEAP = "512m"
# Beside other suites on two cores, the fourth JVM alone can take two minutes to start.
IN_SYNC_SECONDS = 300.0
# Each question occupies a broker and the active controller, and takes CPU time from the JVM that is starting.
QUORUM_POLL_SECONDS = 0.5
END_SECONDS = 120.0


class EitherKind:
    """The nodes of a running cluster, each either tinykraft or Apache Kafka. Leaving the context stops the Kafka nodes."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self.kinds = dict.fromkeys(cluster.ids, OURS)
        self._kafka = {node_id: KafkaNode(cluster.directory / str(node_id), heap=HEAP) for node_id in cluster.ids}

    def __enter__(self) -> "EitherKind":
        for node_id, node in self._kafka.items():
            settings = self._cluster.brokers[node_id].settings
            text = "".join(f"{name}={value}\n" for name, value in settings.items())
            (node.directory / "server.properties").write_text(text)
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        for node in self._kafka.values():
            node.kill()

    def change(self, node_id: int, kind: str, *, kill: bool = False) -> None:
        """Stop or kill a node, restart it as `kind`, and wait until it and all replicas are in sync."""
        assert self.runs(node_id), f"node {node_id}, {self.kinds[node_id]}, has ended by itself: {self.log_tail(node_id)}"
        self._end(node_id, kill=kill)
        self.kinds[node_id] = kind
        ended_ms = time.time() * 1000
        if kind is KAFKA:
            self._kafka[node_id].start()
        else:
            self._cluster.start(node_id)
        if node_id in self._cluster.broker_ids:
            wait_until(lambda: self._is_in_sync(node_id), f"node {node_id}, {kind}, is in sync", IN_SYNC_SECONDS)
        else:
            wait_until(lambda: self._has_caught_up(node_id, ended_ms), f"controller {node_id}, {kind}, votes", IN_SYNC_SECONDS)

    def _end(self, node_id: int, *, kill: bool) -> None:
        node = self._cluster.brokers[node_id] if self.kinds[node_id] is OURS else self._kafka[node_id]
        if kill:
            node.kill()
        elif isinstance(node, BrokerProcess):
            node.stop()
        else:
            assert node.stop(), f"nobody released node {node_id}: {self.log_tail(node_id)}"

    def in_order(self) -> Iterator[int]:
        """Every node once; the active controller is the last, so that it moves once."""
        controller = self._cluster.controller_id()
        yield from (node_id for node_id in self._cluster.ids if node_id != controller)
        yield controller

    def runs(self, node_id: int) -> bool:
        if self.kinds[node_id] is OURS:
            return self._cluster.brokers[node_id].running
        process = self._kafka[node_id].process
        return process is not None and process.poll() is None

    def log_tail(self, node_id: int) -> str:
        log = self._kafka[node_id].directory / "log" if self.kinds[node_id] is KAFKA else self._cluster.brokers[node_id].log_path
        return "\n".join(log.read_text(errors="replace").splitlines()[-40:])

    def _has_caught_up(self, voter_id: int, since_ms: float) -> bool:
        time.sleep(QUORUM_POLL_SECONDS)
        try:
            with Connections(self._cluster.bootstrap_servers, "migration", 2) as connections:
                quorum, _ = quorum_of(connections, controllers=False)
        except (Failure, KafkaError):
            return False
        return any(voter.replica_id == voter_id and voter.last_caught_up_timestamp > since_ms for voter in quorum.current_voters)

    def _is_in_sync(self, node_id: int) -> bool:
        """Ask the node itself, because the others may not have noticed yet that it was down."""
        admin = self._cluster.brokers[node_id].client()
        try:
            with Connections(admin.bootstrap_servers, "migration", 2, security=admin.for_tinykraft) as connections:
                metadata = connections.metadata(None)
        except (Failure, OSError):
            return False
        states = [state for topic in metadata.topics for state in topic.partitions]
        known = node_id in {broker.node_id for broker in metadata.brokers}
        return known and all(state.leader_id >= 0 and len(state.isr_nodes) == len(state.replica_nodes) for state in states)


class JavaProducer:
    """Kafka's own VerifiableProducer, which numbers its records."""

    def __init__(self, bootstrap_servers: str, topic: str, directory: Path, per_second: int = 200) -> None:
        self._bootstrap = bootstrap_servers
        self._topic = topic
        config = directory / "java-producer.properties"
        # Without them the tool gives up at the first change of a leader.
        config.write_text(f"enable.idempotence=true\nretries={2**31 - 1}\ndelivery.timeout.ms={int(END_SECONDS * 1000)}\n")
        arguments = ["--bootstrap-server", bootstrap_servers, "--topic", topic, "--throughput", str(per_second)]
        # Keys spread the records over all partitions from the start. Without them, the producer stays with one for a while.
        arguments += ["--repeating-keys", "100"]
        command = java([*PROGRAM_FLAGS, TOOLS["verifiable-producer"], *arguments, "--command-config", str(config)])
        self._output = directory / "java-producer.json"
        with self._output.open("w") as output:
            self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def stop(self) -> None:
        """Stop the producer, and wait until it has reported the outcome of every record."""
        self._process.send_signal(signal.SIGTERM)
        self._process.wait(END_SECONDS)

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def _told(self, name: str) -> list[dict[str, Any]]:
        lines = [json.loads(line) for line in self._output.read_text().splitlines() if line.startswith("{")]
        return [line for line in lines if line["name"] == name]

    @property
    def acknowledged(self) -> dict[int, dict[int, int]]:
        """Partition -> offset -> number."""
        found: dict[int, dict[int, int]] = defaultdict(dict)
        for line in self._told("producer_send_success"):
            found[line["partition"]][line["offset"]] = int(line["value"])
        return found

    def problems(self) -> list[str]:
        """Every record that was acknowledged is there once, at its offset, and those of a partition are in order."""
        problems = [f"record {line['value']}: {line['exception']}" for line in self._told("producer_send_error")]
        acknowledged, found = self.acknowledged, everything(self._bootstrap, self._topic, _read)
        if not acknowledged:
            problems.append(f"nothing was acknowledged: {self._output.read_text()[-1000:]}")
        for partition, records in acknowledged.items():
            wrong = {offset: number for offset, number in records.items() if found[partition].get(offset) != number}
            if wrong:
                problems.append(
                    f"partition {partition}: lost, or not at the offset acknowledged: {dict(list(wrong.items())[:10])}"
                )
            numbers = [number for _, number in sorted(found[partition].items())]
            if numbers != sorted(set(numbers)):
                problems.append(f"partition {partition}: records are there twice or out of order")
        return problems


def _read(message: Message) -> tuple[int, int]:
    """Partition and number of a record."""
    return message.partition() or 0, int(message.value() or b"")
