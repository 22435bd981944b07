"""The program of the container `drills` under Docker Compose, which does for drills what the supervisor does under `./board up`.

It serves the control port through which web starts a drill (failure experiment), and removes a broker that an interrupted drill
has left. It also writes down which drills this board offers, so that `board drill` need not trust the variables of its shell.
Where drills are off, it offers none and only sleeps (ADR 0032).
"""

import contextlib
import os
import signal
import sys
import time
from pathlib import Path
from typing import NoReturn

from board_cli import __version__
from board_cli.deployment.containers import DrillLayout
from board_cli.drills import boards
from board_cli.errors import CliError
from board_cli.files import write_atomically
from board_cli.installation import default_data
from board_cli.running.processes.container_parent import drills_are_on
from board_cli.running.processes.log_rotation import LogRotator
from board_cli.supervisor.action_effects import StoppedContainer
from board_cli.supervisor.actions import Actions
from board_cli.supervisor.control import Control
from board_cli.supervisor.drill_broker import DrillBrokerRemover
from board_cli.terminal import Terminal

# Other images, such as Apache Kafka's or that of an earlier release, have no parent process.
OWN_BROKER_IMAGES = ("board/broker", "board/broker:latest", f"board/broker:{__version__}")
READY_FILE = Path("/dev/shm/ready")  # noqa: S108 - for the health check; the directory is empty whenever a container starts
TICK_SECONDS = 3.0


def serve(layout: DrillLayout) -> None:
    """Run until the container is stopped. Raises CliError or OSError if the volume `data` cannot be used."""
    for directory in (layout.paths.control_token_file.parent, layout.paths.drill_directory, layout.paths.log_directory):
        directory.mkdir(exist_ok=True)
    layout.paths.control_token_file.unlink(missing_ok=True)  # Without the token, web shows no buttons.
    signal.signal(signal.SIGTERM, lambda number, frame: sys.exit())
    with contextlib.closing(DrillBrokerRemover(layout, Terminal().say)) as remover:
        if drills_are_on(os.environ):
            _serve_control_port(layout, remover)
        layout.offered_file.unlink(missing_ok=True)
        READY_FILE.touch()
        while layout.membership.is_of_drill:  # The drill was interrupted before drills were turned off.
            remover.tick(layout.membership)
            time.sleep(TICK_SECONDS)
    os.execvp("sleep", ["sleep", "infinity"])  # It takes less memory than Python.


def _serve_control_port(layout: DrillLayout, remover: DrillBrokerRemover) -> NoReturn:
    has_own_brokers = os.environ["BOARD_COMPOSE_BROKER_IMAGE"] in OWN_BROKER_IMAGES
    write_atomically(layout.offered_file, " ".join(boards.under_compose(has_own_brokers=has_own_brokers)))
    log_rotator = LogRotator(layout.paths.log_directory)  # Drills and actions log to the volume, which Docker does not rotate.
    with (
        contextlib.closing(Actions(layout, StoppedContainer)) as actions,
        contextlib.closing(Control(layout, actions.respond)) as control,
    ):
        READY_FILE.touch()
        while True:
            remover.tick(layout.membership)
            actions.tick()
            log_rotator.tick()
            control.serve(TICK_SECONDS)


if __name__ == "__main__":
    try:
        serve(DrillLayout.of(default_data()))
    except (CliError, OSError) as error:
        sys.exit(f"board: {error}")
