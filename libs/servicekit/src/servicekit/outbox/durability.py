"""Makes the commits of a project's SQLite databases survive a power cut, so that no event is sent for a commit that is undone.

By default, SQLite commits by deleting its rollback journal, and does not fsync that deletion. After a power cut the journal can
be back, and then undoes the last transaction. `PRAGMA synchronous=EXTRA` adds that fsync.
"""

from typing import Any

from django.db.backends.base.base import BaseDatabaseWrapper

# SQLite's defaults of `journal_mode` and `synchronous`, where 2 means FULL.
DEFAULTS = ("delete", 2)


def make_commits_durable(connection: BaseDatabaseWrapper, **_: Any) -> None:
    """A receiver of `connection_created`. It leaves a connection alone if the project has chosen other values."""
    if connection.vendor != "sqlite":
        return
    sqlite = connection.connection
    (journal_mode,) = sqlite.execute("PRAGMA journal_mode").fetchone()
    (synchronous,) = sqlite.execute("PRAGMA synchronous").fetchone()
    if (journal_mode, synchronous) == DEFAULTS:
        sqlite.execute("PRAGMA synchronous=EXTRA")
