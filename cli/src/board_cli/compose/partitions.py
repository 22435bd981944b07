"""Raises the topics' partition count to BOARD_PARTITIONS, in Docker Compose's container `acls`. Services may be running."""

import os
import sys

from tinykraft_wire.client.process_exit import guard_against_crash_at_exit

from board_cli.deployment import kafka_clients
from board_cli.errors import CliError
from board_cli.running.startup import prepare


def main() -> None:
    guard_against_crash_at_exit()
    servers, client_file = os.environ["KAFKA_BOOTSTRAP_SERVERS"], os.environ.get("BOARD_KAFKA_CONFIG")
    try:
        if client_file:
            kafka_clients.use_file(servers, client_file)
        prepare.create_topics(servers, check=lambda: None, classic_queues=[])  # No cancellation check, and no topics for jobs.
    except CliError as error:
        sys.exit(f"board: {error}")


if __name__ == "__main__":
    main()
