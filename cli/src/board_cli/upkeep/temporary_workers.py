"""Runs the workers of the services that are off, for as long as a purge or a backup needs them.

Such a service keeps its database, with copies of texts that may have been deleted since. Only its worker erases those, when it
reads the events of the deletions, and a purge removes these events from the log.
"""

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

from board_cli.deployment.layout import Layout
from board_cli.running.clients.groups import group_positions
from board_cli.running.processes.parenthood import die_with_parent
from board_cli.services import SERVICES, TOPICS, Service
from board_cli.terminal import Terminal
from board_cli.upkeep.purging import cluster
from board_cli.upkeep.purging.waiting import Left, wait_for

STALL_SECONDS = 60.0
STOP_SECONDS = 15.0
# Several workers cannot share one port for metrics, and their ordinary log lines would bury the command's output.
VARIABLES = {"BOARD_METRICS": "off", "LOG_LEVEL": "WARNING"}


@contextmanager
def running(layout: Layout) -> Iterator[None]:
    """Run the workers during the block. One that fails prints the cause to standard error, and its group then stays behind."""
    with ExitStack() as stack:
        for name in layout.services_off:
            stack.callback(_stop, _start(layout, SERVICES[name]))
        yield


def catch_up(layout: Layout, terminal: Terminal) -> None:
    """Run the workers until they have read the events that exist now. Raises CliError if they stall, or no broker responds."""
    servers = layout.bootstrap_servers
    # Unlike a purge, this needs no particular replica, so it works while a broker is down.
    ends = {(row.topic, row.partition): row.log_end or 0 for row in group_positions(servers) if row.topic in TOPICS}

    def unread() -> Left:
        count, _ = cluster.unread(servers, ends, layout.services_off)
        return count, f"their workers have read nothing for {STALL_SECONDS:.0f} s"

    with running(layout):
        wait_for(terminal, "waiting for the services that are off", unread, STALL_SECONDS)


def _start(layout: Layout, service: Service) -> "subprocess.Popen[bytes]":
    return subprocess.Popen(
        layout.manage("worker"),
        cwd=service.directory,
        env=layout.service_env(service) | VARIABLES,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.DEVNULL,  # A backup may be written to standard output.
        start_new_session=True,
        preexec_fn=die_with_parent(),  # noqa: PLW1509 - it takes no lock
    )


def _stop(worker: "subprocess.Popen[bytes]") -> None:
    worker.terminate()
    try:
        worker.wait(STOP_SECONDS)
    except subprocess.TimeoutExpired:
        worker.kill()
        worker.wait()
