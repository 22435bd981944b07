"""A worker component that deletes expired sessions, rate limit counters, invitations, former names, tokens and revocations."""

import threading
from importlib import import_module

from django.conf import settings
from servicekit.outbox.leadership import LeaderPeriodic
from servicekit.outbox.publishing import now

from board_web.accounts import admission, former_names, refresh_tokens, revoking
from board_web.accounts.models import Attempts, Delivery, Invitation

INTERVAL_SECONDS = 3600.0


class Sweeper(LeaderPeriodic):
    """Deletes expired rows once an hour, in the leading worker only. Until then they are harmless, as nobody can use them."""

    name = "sweeper"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS)

    def run_once(self, stop: threading.Event) -> None:
        sweep()


def sweep() -> None:
    import_module(settings.SESSION_ENGINE).SessionStore.clear_expired()
    Attempts.objects.filter(ends_at__lte=now()).delete()
    admission.delete_expired()
    former_names.delete_expired()
    refresh_tokens.delete_expired()
    # A worker that was killed while it mailed an invitation has stored no outcome.
    Invitation.objects.filter(delivery=Delivery.SENDING, due_at__lte=now()).update(delivery=Delivery.FAILED, due_at=None)
    revoking.forget_expired()


def make_sweeper() -> Sweeper:
    return Sweeper()
