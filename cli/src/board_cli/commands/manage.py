"""`./board manage SERVICE …`: run one of Django's management commands with the service's database, keys and addresses."""

import argparse
import os
import sys
from pathlib import Path

from board_cli.deployment import lock
from board_cli.deployment.current import deployment
from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import HOST
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.running.clients import supervisor
from board_cli.running.processes import foreground
from board_cli.services import SERVICES, Service
from board_cli.terminal import Terminal

NOWHERE = f"{HOST}:1"  # No board can have this port.


def run(arguments: argparse.Namespace) -> int:
    service = foreground.service_named(arguments.service)
    env = foreground.interactive(environment_of(arguments.data, service))
    # The working directory stays, because the arguments may name files.
    os.execve(sys.executable, [sys.executable, str(service.directory / "manage.py"), *arguments.words], env)


def environment_of(data: Path, service: Service) -> dict[str, str]:
    """Return the variables of the service's processes. Raises CliError if `data` holds no board."""
    layout = deployment().layout(data)
    if not deployment().has_supervisor:
        return layout.service_env(service)
    if not os.path.exists(layout.paths.public_key_file):
        raise CliError(f"there is no board in {data}; start it with {PROGRAM} up")
    if lock.holder(layout.paths.lock_file) is None:
        Terminal(stderr=True).say("board: the board is not running, so only the service's database can be reached")
        return _without_addresses(layout, service)
    layout = supervisor.require_ready(data)
    supervisor.adopt_settings(layout)
    return layout.service_env(service)


def _without_addresses(layout: Layout, service: Service) -> dict[str, str]:
    """Return the environment for a stopped board. Another board may have the usual ports, and must not be changed."""
    env = layout.service_env(service)
    env |= {f"{other.variable}_URL": f"http://{NOWHERE}" for other in SERVICES.values()}
    return env | {"KAFKA_BOOTSTRAP_SERVERS": NOWHERE, "VALKEY_URL": f"redis://{NOWHERE}/0", "BOARD_CONTROL_URL": ""}
