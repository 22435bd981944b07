"""`./board console`: serve the console's pages for any Kafka cluster, without a board (`board_web.kafka.standalone`)."""

import argparse
import os
import sys

from tinykraft_cluster.monitor import selection

from board_cli.deployment.inherited import for_login


def run(arguments: argparse.Namespace) -> int:
    command = [sys.executable, "-P", "-m", "board_web.kafka.standalone", str(arguments.port), arguments.bootstrap_server]
    if arguments.command_config is not None:
        command.append(arguments.command_config)
    environment = {name: value for name, value in os.environ.items() if not _configures_a_board(name)}
    environment |= for_login(arguments.command_config or "")
    environment["BOARD_INCLUDE_GROUPS"] = selection.joined(arguments.include)
    environment["BOARD_IGNORE_GROUPS"] = selection.joined(arguments.ignore)
    environment.setdefault("MALLOC_ARENA_MAX", "1")  # Otherwise glibc keeps a heap for each thread.
    os.execve(sys.executable, command, environment)


def _configures_a_board(variable: str) -> bool:
    """A shell may have the variables of a board, such as its public URL. They must not change who can reach this console."""
    return variable.startswith(("BOARD_", "DJANGO_", "KAFKA_", "TOKEN_", "VALKEY_")) or variable.endswith("_URL")
