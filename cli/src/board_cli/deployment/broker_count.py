"""Decides with how many brokers a board begins, and tells that number from its data directory at later starts (ADR 0060).

A new club on a small server begins with one broker, and every other board with three. `./board brokers` changes the brokers
afterwards (`membership`), but not this number, on which their ports and the names of their directories depend.
"""

import os
from collections.abc import Callable
from contextlib import closing, suppress

from board_cli.deployment.layout import Layout
from board_cli.deployment.membership import BROKERS, stored
from board_cli.installation import PROGRAM
from board_cli.services import SERVICES

SINGLE_FILE = "single-broker"  # Exists in the data directory of a board that began with one broker.


def choose(layout: Layout, requested: int | None, say: Callable[[str], None]) -> int:
    """Return the number for a start. `requested` is the value of `--brokers`, or None without that option."""
    if (membership := stored(layout.data)) is not None:  # `./board brokers` has added or removed a broker.
        return membership.initial_count
    if requested is not None:
        return requested
    for count in (1, BROKERS):
        if os.path.isdir(Layout(layout.data, brokers=count).broker_directory(1)):
            return count
    if os.path.exists(layout.paths.cluster_id_file):  # The board is not new, but the brokers' directories are lost.
        return 1 if os.path.exists(layout.data / SINGLE_FILE) else BROKERS
    if layout.external_broker or not layout.low_memory or not _is_club(layout):
        return BROKERS
    say(f"board: a club on a small server begins with one broker; for more, run {PROGRAM} brokers add")
    return 1


def _is_club(layout: Layout) -> bool:
    """Apply the rule of `servicekit.config.board_mode`, which this package may not import. A restored site keeps its mode."""
    if mode := os.environ.get("BOARD_MODE", "").strip().lower() or _restored_mode(layout):
        return mode == "club"
    return bool(layout.public_url) and os.environ.get("BOARD_CONSOLE", "").strip().lower() != "everybody"


def _restored_mode(layout: Layout) -> str:
    """Return the mode in web's database, or an empty string without one. A backup of an early release lacks its table."""
    import sqlite3  # noqa: PLC0415 - the supervisor of an existing board does not need its memory

    uri = f"{layout.paths.database_file(SERVICES['web']).absolute().as_uri()}?mode=rw"  # This mode creates no database.
    with suppress(sqlite3.Error), closing(sqlite3.connect(uri, uri=True)) as database:
        return "".join(mode for (mode,) in database.execute("SELECT mode FROM site"))
    return ""
