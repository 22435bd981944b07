"""Lets a dynamic metadata quorum (KIP-853) start on other ports than before, or after its brokers' directories are lost.

The metadata log has the voters' addresses, and `Membership.quorum_port_base` stores the port base (the first of the board's
ports) that they use; None means a static quorum. While it differs from the current base, the brokers get the new addresses in
`controller.quorum.voters`, until the controllers have logged them. The supervisor calls both functions.
"""

import contextlib
import subprocess
from dataclasses import replace

from board_cli.deployment import kafka_clients
from board_cli.deployment.layout import Layout
from board_cli.deployment.ports import HOST
from board_cli.errors import CliError
from board_cli.installation import PROGRAM, tinykraft
from board_cli.running.startup.steps import REQUEST_TIMEOUT_SECONDS

# A value that no real port base has. It means that the log may have old and new addresses, as after an interrupted start.
MIXED = 0


def before_start(layout: Layout) -> None:
    """Record a change of ports. Raises CliError if a broker is half added or removed, since the voters are then uncertain."""
    membership = layout.membership
    if not membership.is_dynamic:
        return
    if not any((layout.data / layout.broker_name(node) / "meta.properties").exists() for node in membership.brokers):
        # The voters were recorded only in these directories, so the new cluster begins with a static quorum.
        replace(membership, quorum_port_base=None).save(layout.data)
    elif membership.quorum_port_base not in (layout.port_base, MIXED):
        if membership.unfinished:
            raise CliError(
                f"the ports cannot change now; use {PROGRAM} up --port-base {membership.quorum_port_base}, "
                f"because {membership.unfinished}"
            )
        replace(membership, quorum_port_base=MIXED).save(layout.data)


def after_start(layout: Layout) -> None:
    """Store the port base if the log has the new addresses by now. Otherwise the next start checks again."""
    membership = layout.membership
    if membership.quorum_port_base != MIXED:
        return
    command = (tinykraft(), "metadata-quorum", *kafka_clients.options(layout), "describe", "--status")
    with contextlib.suppress(subprocess.TimeoutExpired):
        status = subprocess.run(command, capture_output=True, text=True, timeout=REQUEST_TIMEOUT_SECONDS, check=False).stdout
        if all(f'{HOST}:{layout.port_numbers.controller_port(node)}"' in status for node in membership.controllers):
            replace(membership, quorum_port_base=layout.port_base).save(layout.data)
