"""Gives a new test board copies of empty, migrated databases, so that its start finds no migration to apply.

Beyond the quick tier, `./board test` names a temporary directory in BOARD_TEST_DATABASES, which its suites share. The directory
ends with the run, so it is never older than the migrations. Without the variable, every board starts from nothing.
"""

import fcntl
import os
import shutil
import sqlite3
from collections.abc import Mapping
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from unittest import mock

from board_cli.deployment.layout import Layout
from board_cli.running.startup import stores
from board_cli.services import SERVICES

VARIABLE = "BOARD_TEST_DATABASES"
# These decide whether a new board is a club, for which the first migration stores other rows.
READ_BY_MIGRATIONS = ("BOARD_MODE", "BOARD_PUBLIC_URL")
OWNERS = [service for service in SERVICES.values() if service.database]


def copy_into(layout: Layout, environment: Mapping[str, str]) -> None:
    """Copy the databases into an empty data directory, unless a start with this environment would make different ones."""
    if VARIABLE not in environment or any(name in environment for name in READ_BY_MIGRATIONS):
        return
    if any(layout.data.glob("*")):
        return
    template = _template_in(Path(environment[VARIABLE]))
    for service in OWNERS:
        shutil.copytree(template.paths.database_file(service).parent, layout.paths.database_file(service).parent)
    _set_beginning(layout)


def _template_in(directory: Path) -> Layout:
    """Return the layout of the databases to copy. The first caller migrates them, while the others wait."""
    template = Layout(directory / "data")
    complete = directory / "complete"
    with (directory / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not complete.exists():
            _migrate(template)
            complete.touch()
    return template


def _migrate(template: Layout) -> None:
    # A variable of the calling test, such as BOARD_ZONE, would be stored, and reach all later boards.
    others = {name: value for name, value in os.environ.items() if not name.startswith("BOARD_")}
    with mock.patch.dict(os.environ, others, clear=True):
        for service in OWNERS:
            stores.migrate(template, service, check=lambda: None)


def _set_beginning(layout: Layout) -> None:
    """Store the current time as that of the first migration, because notifications of earlier events count as read."""
    now = datetime.now(UTC).replace(tzinfo=None)
    with closing(sqlite3.connect(layout.paths.database_file(SERVICES["notification"]))) as database, database:
        database.execute("UPDATE beginning SET at = ?", [str(now)])
