"""Raises the feature levels and creates the topics, in Docker Compose's container `topics`. Services may be running."""

import os
import sys
from pathlib import Path

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from tinykraft_wire.client.process_exit import guard_against_crash_at_exit

from board_cli import manifests
from board_cli.deployment import kafka_clients
from board_cli.deployment.containers import ComposeLayout
from board_cli.errors import CliError
from board_cli.running.clients import queues
from board_cli.running.startup import feature_levels, prepare
from board_cli.running.startup.steps import POLL_SECONDS, REQUEST_TIMEOUT_SECONDS
from board_cli.waiting import attempts

JOIN_SECONDS = 120
FEATURES_TOOL = "docker compose run --rm kafka kafka-features.sh"


def _wait_for_brokers(servers: str) -> None:
    """A broker's container is healthy once it listens, but the broker can take replicas only after it has joined the cluster."""
    admin = AdminClient(kafka_clients.for_producer(servers))
    wanted = len(servers.split(","))
    for _ in attempts(JOIN_SECONDS, POLL_SECONDS):
        try:
            metadata = admin.list_topics(timeout=REQUEST_TIMEOUT_SECONDS)
        except KafkaException:
            continue
        if len(metadata.brokers) >= wanted and metadata.controller_id >= 0:  # A fenced broker may list itself, but no controller.
            return
    raise CliError(f"not all of {servers} joined the cluster within {JOIN_SECONDS} s; see docker compose logs")


def main() -> None:
    guard_against_crash_at_exit()
    servers = os.environ["KAFKA_BOOTSTRAP_SERVERS"]
    layout = ComposeLayout(Path(os.environ["BOARD_DATA"]), external_broker=servers)
    try:
        manifests.check()
        kafka_clients.use(layout)
        _wait_for_brokers(servers)
        # The levels come first, because they decide whether the periodic jobs can use share groups.
        feature_levels.raise_on_cluster(layout, check=lambda: None, say=print, tool=FEATURES_TOOL)
        prepare.create_topics(servers, check=lambda: None, classic_queues=queues.classic_topics(servers))
    except CliError as error:
        sys.exit(f"board: {error}")


if __name__ == "__main__":
    main()
