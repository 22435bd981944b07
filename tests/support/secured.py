"""Helpers for tests of secured brokers: try to write as a given user, and run `tinykraft configs` as that user."""

import subprocess
import sys
from pathlib import Path

from confluent_kafka import KafkaError, Producer
from tinykraft.testing import ClientSettings
from waiting import TIMEOUT_SECONDS


def write(user: ClientSettings, topic: str, value: bytes = b"", partitions: int = 1) -> set[str]:
    """Write to each partition. The names of the outcomes: WRITTEN, an error, or _AUTHENTICATION for a refused login."""
    outcomes: list[str] = []

    def failed(error: KafkaError) -> None:
        if error.code() == KafkaError._AUTHENTICATION:
            outcomes.extend([error.name()] * partitions)

    def delivered(error: KafkaError | None, _: object) -> None:
        outcomes.append("WRITTEN" if error is None else error.name())

    timeouts = {"message.timeout.ms": int(TIMEOUT_SECONDS * 1000), "log_level": 0, "error_cb": failed}
    producer = Producer(user.confluent_kafka | timeouts)
    for partition in range(partitions):
        producer.produce(topic, value, partition=partition, on_delivery=delivered)
    while len(outcomes) < partitions:
        producer.poll(1)
    return set(outcomes)


def configs(user: ClientSettings, *arguments: str) -> str:
    """The output of `tinykraft configs`."""
    access = ["--bootstrap-server", user.bootstrap_servers, "--command-config", str(user.properties_file)]
    command = [str(Path(sys.executable).with_name("tinykraft")), "configs", *access, *arguments]
    done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=TIMEOUT_SECONDS)
    assert done.returncode == 0, done.stderr
    return done.stdout
