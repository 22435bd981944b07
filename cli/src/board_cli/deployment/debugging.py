"""Turns on the services' debug mode (`servicekit.runtime.debug_mode`) for `./board up --reload` and `./board dev`.

The services refuse the mode too, but only after the brokers have started, or after `dev` has stopped a process.
"""

import contextlib
import os
import sqlite3

from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.installation import PROGRAM
from board_cli.services import SERVICES


def turn_on(layout: Layout, what: str) -> None:
    """Set the variable that this process's services inherit. Raises CliError unless the board is a learner's own."""
    if reason := _objection(layout):
        raise CliError(
            f"{what} is refused, because {reason}, and debug pages show code and private data; "
            f"develop on another board: {PROGRAM} up --data DIR --port-base 9000 --reload"
        )
    os.environ["BOARD_DEBUG"] = "on"


def _objection(layout: Layout) -> str | None:
    if layout.public_url:
        return f"other machines can reach this board at {layout.public_url} (BOARD_PUBLIC_URL)"
    if os.environ.get("BOARD_PROXY", "").strip():
        return "other machines can reach this board (BOARD_PROXY)"
    fixed_mode = os.environ.get("BOARD_MODE", "").strip().lower()
    if fixed_mode == "club":
        return "this is a club's board (BOARD_MODE)"
    if not fixed_mode and _is_stored_as_club(layout):
        return "this is a club's board, by its site settings"
    return None


def _is_stored_as_club(layout: Layout) -> bool:
    """Read the choice of staff. Where that fails, as on a new board, the web service decides when it starts."""
    address = f"{layout.database_file(SERVICES['web']).as_uri()}?mode=ro"
    with contextlib.suppress(sqlite3.Error), contextlib.closing(sqlite3.connect(address, uri=True)) as database:
        return database.execute("SELECT 1 FROM site WHERE mode = 'club'").fetchone() is not None
    return False
