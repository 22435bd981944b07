"""Sends each member's list of blocked users to the notification service. Blocks are private, so no event carries them.

A change and its `ChangedBlocks` row are one transaction. The request sends the list at once, and a thread of the web process
retries while the service is down. The whole list is sent each time, so sending is idempotent.
"""

import logging
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from django.db import Error, connection, transaction
from servicekit.db.long_lists import long_list
from servicekit.rest.problems import Unavailable
from servicekit.runtime.outages import log_failure

from board_web.accounts.models import User
from board_web.forum.moderation.blocks import ids_blocked_by
from board_web.forum.notifications import block_collector, service
from board_web.forum.notifications.models import ChangedBlocks
from board_web.shared.clients.http import Refused

log = logging.getLogger(__name__)
RETRY_SECONDS = 2.0
_POLL_SECONDS = 60.0  # Changes may appear after the start, from a restored backup or during a rolling upgrade.
_has_failed = threading.Event()  # Wakes up the retry thread.


@contextmanager
def changing(user: User) -> Iterator[None]:
    """Wrap a change of this member's blocks in a transaction, and send the new list afterwards."""
    # The changes that the notification service has stored came earlier, and must not undo this one later.
    with suppress(Refused, Unavailable):
        block_collector.collect(user)
    with transaction.atomic():
        yield
        ChangedBlocks.mark(user)
    try:
        send(user)
    except (Refused, Unavailable):
        _has_failed.set()


def send(user: User) -> None:
    """Send the member's list and clear their pending changes. Raises Refused or Unavailable if that fails."""
    noted = list(ChangedBlocks.objects.filter(user=user).values_list("id", flat=True))  # Later changes stay pending.
    sent_ids = ids_blocked_by(user)
    service.blocks_set(user, sorted(sent_ids))
    ChangedBlocks.objects.filter(id__in=long_list(noted)).delete()
    # Another thread or process may have sent a newer list meanwhile, which this one has overwritten.
    if ids_blocked_by(user) != sent_ids:
        ChangedBlocks.mark(user)
        _has_failed.set()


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
    except (Unavailable, Error) as error:
        log_failure(log, error, "the blocks were not sent, will retry", level=logging.DEBUG)
        return False
    return is_done


def _keep_collecting() -> None:
    """Poll for the changes that the notification service has stored. Failures are retried with exponential backoff."""
    wait_seconds = RETRY_SECONDS
    while True:
        time.sleep(wait_seconds)
        try:
            while block_collector.collect():
                _has_failed.set()  # The retry thread sends the resulting lists.
            wait_seconds = _POLL_SECONDS
        except (Refused, Unavailable, Error) as error:
            log_failure(log, error, "the changes of blocks were not collected, will retry", level=logging.DEBUG)
            wait_seconds = min(2 * wait_seconds, _POLL_SECONDS)
        connection.close()


def follow() -> None:
    """Start a thread that sends pending changes, also those of an earlier process, and one that runs `block_collector`."""

    def run() -> None:
        while _has_failed.wait():
            _has_failed.clear()
            if not send_all():
                _has_failed.set()
            connection.close()
            time.sleep(RETRY_SECONDS)

    _has_failed.set()  # Makes the thread begin with a pass.
    threading.Thread(target=run, name="blocks", daemon=True).start()
    threading.Thread(target=_keep_collecting, name="block collector", daemon=True).start()
