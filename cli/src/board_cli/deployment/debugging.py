"""Turns on the services' debug mode (`servicekit.config.debug_mode`) for `./board up --reload` and `./board dev`.

The services refuse the mode too, but only after the brokers have started, or after `dev` has stopped a process.
"""

import contextlib
import os
import sqlite3

from board_cli.deployment import clubs
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM


def turn_on(layout: Layout, what: str) -> None:
    """Set the variable that this process's services inherit. Raises CliError unless the board is a learner's own."""
    if reason := _objection(layout):
        raise CliError(
            f"{what} is refused, because {reason}, and debug pages show code and private data; "
            f"develop on another board: {PROGRAM} up --data DIR --port-base 9000 --reload"
        )
    os.environ["BOARD_DEBUG"] = "on"


def _objection(layout: Layout) -> str | None:
    if reason := clubs.objection(layout):
        return reason
    if os.environ.get("BOARD_MODE", "").strip():  # It overrides the choice of staff.
        return None
    with contextlib.suppress(sqlite3.Error):  # The web service then decides when it starts.
        if clubs.is_stored_as_club(layout):
            return clubs.STORED_AS_CLUB
    return None
