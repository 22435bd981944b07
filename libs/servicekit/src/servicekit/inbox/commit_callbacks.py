"""Keeps the `transaction.on_commit()` callbacks of handlers apart while the handlers share one database transaction.

Django has one list of callbacks for a transaction, and skips the rest of it when one raises an exception. Here each call of a
handler has a list of its own, so a failure skips only later callbacks of that call. They run in its context variables.
"""

import logging
from collections.abc import Sequence
from contextvars import Context
from typing import Any

from django.db import connections

from servicekit.envelope import Envelope
from servicekit.inbox.outages import close_broken_connections

log = logging.getLogger(__name__)


class CommitCallbacks:
    """The callbacks of one transaction on the database `alias`. Create it before that begins, and call `run` after its commit."""

    def __init__(self, alias: str) -> None:
        self._connection = connections[alias]
        # Inside a test's transaction nothing commits, and the test may capture the callbacks. So they are left to Django there.
        self._is_outermost = not self._connection.in_atomic_block
        # Each entry has the events for which callbacks were registered, a context, and Django's own records of those callbacks.
        self._collected: list[tuple[Sequence[Envelope], Context, list[Any]]] = []

    def collect(self, envelopes: Sequence[Envelope], context: Context) -> None:
        """Take the callbacks that were registered since the last call away from Django, and keep them as those of `envelopes`."""
        if self._is_outermost and self._connection.run_on_commit:
            self._collected.append((envelopes, context, self._connection.run_on_commit))
            self._connection.run_on_commit = []

    def run(self) -> None:
        """Run the callbacks in the order of their registration. The events are handled, so a failure is only logged."""
        for envelopes, context, callbacks in self._collected:
            self._connection.run_on_commit = callbacks
            try:
                context.run(self._connection.run_and_clear_commit_hooks)
            except Exception:
                ids = ", ".join(envelope.id for envelope in envelopes)
                log.exception("an on_commit callback failed, and it and later ones are not retried; committed events: %s", ids)
            close_broken_connections()
