"""The worker's component that warns in /readyz of open dead letters, imports earlier ones, and closes handled ones."""

import logging
import threading
import time

from django.db import Error, connections
from django.db.models import Count

from servicekit.config.project import bootstrap_servers, console_has_dead_letters
from servicekit.consuming.positions import DependencyDown
from servicekit.inbox import letters
from servicekit.inbox.earlier_letters import EarlierLetters
from servicekit.inbox.handling import declared_groups
from servicekit.inbox.letter_rows import open_letters
from servicekit.inbox.models import database
from servicekit.runtime.outages import log_failure

log = logging.getLogger(__name__)
# The import is repeated, because a worker of the last release may still write letters during a rolling upgrade.
IMPORT_SECONDS = 600.0
RETRY_SECONDS = 30.0
CLOSING_SECONDS = 86_400.0


class LetterWatch:
    name = "dead letters"

    def __init__(self, servers: str) -> None:
        self._servers = servers
        self._import_warning: str | None = None
        self._closing_due_at = time.monotonic()

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            try:
                self._close_handled_if_due(stop)
                self._import(stop)
                seconds = IMPORT_SECONDS if self._import_warning is None else RETRY_SECONDS
            except (DependencyDown, Error) as error:
                log_failure(log, error, "the check of dead letters waits", level=logging.INFO)  # The consumer reports an outage.
                seconds = RETRY_SECONDS
            connections.close_all()  # The database may drop a connection that is idle for so long.
            stop.wait(seconds)

    def _close_handled_if_due(self, stop: threading.Event) -> None:
        if time.monotonic() >= self._closing_due_at:
            letters.close_handled(stop)
            self._closing_due_at = time.monotonic() + CLOSING_SECONDS

    def _import(self, stop: threading.Event) -> None:
        warning = EarlierLetters(self._servers, stop).run()
        if warning not in (None, self._import_warning):
            log.warning("%s", warning)
        self._import_warning = warning

    def problem(self) -> None:
        """An open letter stops nothing, so the worker stays ready."""

    def warning(self) -> str | None:
        """Return how many letters each group has. The health server calls this, in a new thread for each request."""
        try:
            counts = list(open_letters().order_by("group__name").values_list("group__name").annotate(Count("id")))
        except Error:
            counts = []  # The consumer reports an outage of the database.
        finally:
            connections[database()].close()
        groups = ", ".join(f"{count} of {group}" for group, count in counts)
        open_warning = groups and f"open dead letters: {groups}; see `manage.py dead_letters`"
        return "; ".join(filter(None, (open_warning, self._import_warning))) or None


def make_letter_watch() -> LetterWatch | None:
    """Return None without handlers, and in a service of the board, whose console knows which letters staff have dropped."""
    if not declared_groups() or console_has_dead_letters():
        return None
    return LetterWatch(bootstrap_servers())
