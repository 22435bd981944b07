"""Sends each member's list of blocked users to the notification service. Blocks are private, so no event carries them.

A change and its `ChangedBlocks` row are one transaction. The request sends the list at once, and a thread of the web process
retries while the service is down. The whole list is sent each time, so sending is idempotent.
"""

import logging
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from django.db import Error, connection, transaction
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.clients.http import Refused
from board_web.moderation.blocks import ids_blocked_by
from board_web.notifications import service
from board_web.notifications.models import ChangedBlocks

log = logging.getLogger(__name__)
RETRY_SECONDS = 2.0
# Lists are sent one at a time, or an older one could arrive last.
_sending = threading.Lock()
_has_failed = threading.Event()  # Wakes up the retry thread.


@contextmanager
def changing(user: User) -> Iterator[None]:
    """Wrap a change of this member's blocks in a transaction, and send the new list afterwards."""
    with transaction.atomic():
        yield
        ChangedBlocks.objects.filter(user=user).delete()
        ChangedBlocks.objects.create(user=user)  # A new id, so that a `send` in progress does not clear this change.
    try:
        send(user)
    except (Refused, Unavailable):
        _has_failed.set()


def send(user: User) -> None:
    """Send the member's list and clear their pending changes. Raises Refused or Unavailable if that fails."""
    if not _sending.acquire(timeout=RETRY_SECONDS):
        raise Unavailable("the notification service is slow to take blocks")
    try:
        noted = list(ChangedBlocks.objects.filter(user=user).values_list("id", flat=True))  # Later changes stay pending.
        service.blocks_set(user, sorted(ids_blocked_by(user)))
        ChangedBlocks.objects.filter(id__in=noted).delete()
    finally:
        _sending.release()


def send_all() -> bool:
    """Send all pending changes. Return whether that succeeded for all."""
    is_done = True
    try:
        for changed in ChangedBlocks.objects.select_related("user").order_by("id"):
            try:
                send(changed.user)
            except Refused as refusal:
                log.warning("the blocks of user %d were refused, will retry: %s", changed.user_id, refusal)
                is_done = False
    except (Unavailable, Error):
        return False
    return is_done


def follow() -> None:
    """Start the thread that sends the changes left by an earlier process, and retries later failures."""

    def run() -> None:
        while _has_failed.wait():
            _has_failed.clear()
            if not send_all():
                _has_failed.set()
            connection.close()
            time.sleep(RETRY_SECONDS)

    _has_failed.set()  # Makes the thread begin with a pass.
    threading.Thread(target=run, name="blocks", daemon=True).start()
