"""Released names that the service itself does not use. `_aliases` keeps them at their former paths."""

from collections.abc import Callable

from servicekit.envelope import Envelope

from notification.notifying import Notifier
from notification.rebuilding import handlers

Effect = Callable[[Envelope, Notifier], None]
HANDLERS = handlers()


def handle(event: Envelope, notifier: Notifier) -> None:
    """Call the event's handler. That makes its own notifier, from the same row of the database."""
    HANDLERS[event.type](event)
