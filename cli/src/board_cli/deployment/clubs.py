"""Tells a learner's own board from one that other people use, for the commands that are safe only on the former."""

import os
import sqlite3
from contextlib import closing

from servicekit.config import debug_mode

from board_cli.deployment.layout import Layout
from board_cli.files import write_atomically
from board_cli.services import SERVICES

STORED_AS_CLUB = f"{debug_mode.CLUB_OBJECTION}, by its site settings"


def objection(layout: Layout) -> str | None:
    """Return why the address or the variables show a board that is not a learner's own, by the services' rule; else None."""
    return debug_mode.objection({**os.environ, "BOARD_PUBLIC_URL": layout.public_url})


def is_stored_as_club(layout: Layout) -> bool:
    """Return whether the site settings in web's database say so. Raises sqlite3.Error if that exists and cannot be read."""
    path = layout.paths.database_file(SERVICES["web"])
    if not path.exists():
        return False
    with closing(sqlite3.connect(f"{path.as_uri()}?mode=ro", uri=True)) as database:
        has_settings = database.execute("SELECT 1 FROM sqlite_master WHERE name = 'site'").fetchone() is not None
        return has_settings and database.execute("SELECT 1 FROM site WHERE mode = 'club'").fetchone() is not None


def remember_objection(layout: Layout) -> None:
    """Store the objection of this start, because a later command may run in a shell without the board's variables."""
    if reason := objection(layout):
        write_atomically(layout.paths.club_objection_file, reason)
    else:
        layout.paths.club_objection_file.unlink(missing_ok=True)


def remembered_objection(layout: Layout) -> str | None:
    if not layout.paths.club_objection_file.exists():
        return None
    return f"its last start showed that {layout.paths.club_objection_file.read_text('utf-8')}"
