"""Deletes what has expired: sessions, counts of log-ins, invitations and revocations. A component of the worker."""

import logging
import threading
from importlib import import_module

from django.conf import settings
from django.db import DatabaseError, connection
from servicekit.outbox.publishing import now

from board_web.accounts import revoking
from board_web.accounts.models import Attempts, Invitation

log = logging.getLogger(__name__)
INTERVAL_SECONDS = 3600.0


class Sweeper:
    """Once an hour. What is left longer does no harm: nobody can use it."""

    name = "sweeper"

    def run(self, stop: threading.Event) -> None:
        while not stop.is_set():
            try:
                sweep()
            except DatabaseError as error:
                log.warning("failed to delete expired rows, will retry in an hour: %s", error)
            connection.close()  # for an hour
            stop.wait(INTERVAL_SECONDS)

    def problem(self) -> str | None:
        return None


def sweep() -> None:
    """DatabaseError."""
    import_module(settings.SESSION_ENGINE).SessionStore.clear_expired()
    Attempts.objects.filter(ends_at__lte=now()).delete()
    Invitation.objects.filter(expires_at__lte=now()).delete()
    revoking.forget_expired()


def make_sweeper() -> Sweeper:
    return Sweeper()
