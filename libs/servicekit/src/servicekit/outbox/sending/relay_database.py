"""Keeps the database connection of a relay (the loop that sends an outbox to Kafka) usable, and finds out if there is an outbox.

In a project with several databases, each has a relay (`relays`), and some may lack the outbox's tables (`databases`).
"""

import logging
import time

from django.db import connections

from servicekit.outbox import databases

log = logging.getLogger(__name__)
# How long the relay keeps a database connection whose CONN_MAX_AGE is 0.
CONNECTION_SECONDS = 300.0


class RelayDatabase:
    """The database `alias`, as the thread of one relay uses it."""

    def __init__(self, alias: str) -> None:
        self._alias = alias
        self._connection_checked_at = time.monotonic()
        # With several databases, some may lack the outbox's tables, so the relay has to check first.
        self.has_table = len(databases.aliases()) == 1
        # A warning for /readyz: the check for the tables has failed, or they are missing where they should be.
        self.warning: str | None = None

    def close(self) -> None:
        """Close this thread's connection. Django opens a new one for the next query."""
        connections[self._alias].close()

    def finds_table(self) -> bool:
        """Prepare the connection for the relay's next round, and return whether the outbox table exists.

        A "presumed" database is listed only because Django's routers write to it, and may have no outbox. So until its table has
        been found, its errors are only warnings.
        """
        try:
            self._prepare_connection()
            self.has_table = self.has_table or databases.has_table(self._alias)
        except Exception as error:
            if self.has_table or not databases.is_presumed(self._alias):
                raise
            if self.warning is None:
                log.warning("the database %s cannot be searched for an outbox: %r", self._alias, error)
            self.warning = f"{type(error).__name__} in the search for an outbox; if it has none, set {databases.SETTING}"
            self.close()
        else:
            self._warn_if_unmigrated()
        return self.has_table

    def _warn_if_unmigrated(self) -> None:
        """Warn about missing tables, unless the database is only presumed to have an outbox."""
        warning = None
        if not self.has_table and not databases.is_presumed(self._alias):
            warning = f"the outbox's tables are missing: run `manage.py migrate --database {self._alias}`"
            if warning != self.warning:
                log.warning("database %s: %s", self._alias, warning)
        self.warning = warning

    def _prepare_connection(self) -> None:
        """Replace an obsolete database connection, as Django does between requests, and turn autocommit on.

        With Django's default CONN_MAX_AGE of 0 it is kept for CONNECTION_SECONDS, or the relay would reconnect at every poll.
        """
        connection, now = connections[self._alias], time.monotonic()
        has_autocommit = connection.settings_dict["AUTOCOMMIT"]
        # Django's check also closes a connection whose autocommit differs from the setting, so it runs rarely in that case too.
        can_check_often = has_autocommit and connection.settings_dict["CONN_MAX_AGE"] != 0
        if can_check_often or now - self._connection_checked_at > CONNECTION_SECONDS:
            connection.close_if_unusable_or_obsolete()
            self._connection_checked_at = now
        if not has_autocommit and not connection.get_autocommit():
            connection.set_autocommit(True)
