"""Runs one broker of an Apache Kafka before 4.0, with ZooKeeper, as most clusters of those releases were run."""

import subprocess
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path

from confluent_kafka.admin import AdminClient
from tinykraft.testing.ports import free_ports
from tinykraft_wire.client.properties import render_properties

from peers.apache_kafka import HOST, SHORT_LIVED_FLAGS, START_TIMEOUT_SECONDS
from peers.java import broker_jars_of_release, java

ZOOKEEPER, KAFKA = "org.apache.zookeeper.server.ZooKeeperServerMain", "kafka.Kafka"


@contextmanager
def older_kafka(version: str, directory: Path) -> Iterator[str]:
    """Yield the broker's address once it responds. The data and the logs are in `directory`."""
    port, zookeeper_port = free_ports(2)
    zookeeper = {
        "dataDir": str(directory / "zookeeper"),
        "clientPortAddress": HOST,
        "clientPort": str(zookeeper_port),
        "admin.enableServer": "false",
    }
    kafka = {
        "broker.id": "1",
        "listeners": f"PLAINTEXT://{HOST}:{port}",
        "log.dirs": str(directory / "data"),
        "zookeeper.connect": f"{HOST}:{zookeeper_port}",
        "zookeeper.connection.timeout.ms": str(START_TIMEOUT_SECONDS * 1000),
        "offsets.topic.num.partitions": "5",
        "offsets.topic.replication.factor": "1",
        "transaction.state.log.num.partitions": "5",
        "transaction.state.log.replication.factor": "1",
        "transaction.state.log.min.isr": "1",
        "group.initial.rebalance.delay.ms": "0",
    }
    with ExitStack() as cleanup:
        for main, settings in ((ZOOKEEPER, zookeeper), (KAFKA, kafka)):
            cleanup.enter_context(_running(version, main, settings, directory))
        AdminClient({"bootstrap.servers": f"{HOST}:{port}", "log_level": 0}).list_topics(timeout=START_TIMEOUT_SECONDS)
        yield f"{HOST}:{port}"


@contextmanager
def _running(version: str, main: str, settings: Mapping[str, str], directory: Path) -> Iterator[None]:
    properties = directory / f"{main}.properties"
    properties.write_text(render_properties(settings))
    arguments = ["-Xmx400m", *SHORT_LIVED_FLAGS, main, str(properties)]
    command = java(arguments, log_level="INFO", classpath=broker_jars_of_release(version))
    with (directory / f"{main}.log").open("wb") as log, subprocess.Popen(command, stdout=log, stderr=log) as process:
        try:
            yield
        finally:
            process.kill()
