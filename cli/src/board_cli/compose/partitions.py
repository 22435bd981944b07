"""Applies BOARD_PARTITIONS in Docker Compose, where the services may be running meanwhile."""

import os
import sys

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.startup import prepare


def main() -> None:
    servers, client_file = os.environ["KAFKA_BOOTSTRAP_SERVERS"], os.environ.get("BOARD_KAFKA_CONFIG")
    try:
        if client_file:
            kafka_clients.use_file(servers, client_file)
        prepare.create_topics(servers, lambda: None, classic_queues=[])
    except CliError as error:
        sys.exit(f"board: {error}")


if __name__ == "__main__":
    main()
