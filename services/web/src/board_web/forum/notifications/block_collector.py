"""Collects the blocks that were set or lifted at the notification service's own port, up to release 1.4.0 (ADR 0190).

A change is acknowledged only after it is stored, and storing it again is harmless, so a crash loses nothing.
"""

import logging

from django.db import transaction
from servicekit.rest.problems import Unavailable

from board_web.accounts.models import User
from board_web.base.server_locks import ServerLock
from board_web.forum.moderation import blocks
from board_web.forum.notifications import service
from board_web.forum.notifications.models import ChangedBlocks
from board_web.shared.clients.board import Json

log = logging.getLogger(__name__)
_LOCK_TIMEOUT_SECONDS = 2.0
# Batches are collected one at a time, or a change could be stored a second time after the member has undone it.
_collecting = ServerLock("block collector")


def collect(user: User | None = None) -> bool:
    """Store a batch of changes, or all of one member's. Return whether there were any. Raises Refused or Unavailable."""
    if not _collecting.acquire(timeout=_LOCK_TIMEOUT_SECONDS):
        raise Unavailable("the notification service is slow to hand over blocks")
    try:
        path = "blocks" if user is None else f"blocks?member_id={user.id}"
        changes = service.ask_as_service("GET", path)["items"]
        for change in changes:
            _store(change)
        if changes:
            service.ask_as_service("POST", "blocks", {"ids": [change["id"] for change in changes]})
        return bool(changes)
    finally:
        _collecting.release()


@transaction.atomic
def _store(change: Json) -> None:
    user = User.objects.filter(id=change["member_id"]).first()
    if user is None:
        return
    person_id = int(change["blocked_id"])
    if not change["is_blocked"]:
        blocks.unblock(user, person_id)
    elif person := blocks.blockable_by(user).filter(id=person_id).first():
        try:
            blocks.block(user, person)
        except blocks.TooManyBlocks:
            log.warning("a block by user %d is dropped, because their list is full", user.id)
    # The resulting list may differ from the service's copy, so it is sent back.
    ChangedBlocks.mark(user)
