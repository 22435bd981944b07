"""Fan-out: notifies the followers of a thread or a board, or all members when staff announce a post (a notice). See ADR 0058.

The Kafka consumer only stores a `Broadcast` row. A background thread turns it into notifications in short transactions, and
serves the broadcasts in turn, so that a large one delays neither events nor other broadcasts. Each transaction also advances the
broadcast's cursor `after_id`, so a crash loses and repeats nothing. `after_id` is the last notified member's id, 0 at the start
and None at the end. `lease` caches the reading policy (who may read which board); `is_for_staff` means only staff read the post.
"""

import threading
from collections import deque
from collections.abc import Collection
from copy import copy
from datetime import datetime
from typing import Any

from board_rules.reading.lease import lease
from board_rules.reading.policy import MEMBERS
from django.db import connection, transaction
from redis import RedisError
from servicekit.db.plain_sql import execute, places, rows
from servicekit.db.sqlite_lock import write_lock
from servicekit.outbox import idling
from servicekit.rest.problems import Unavailable
from servicekit.worker.periodic import Periodic

from notification import badges, locking, model_sql
from notification.models import ARTICLE, Broadcast, Kind, Notification, Priority, Staff, key_of, where

INTERVAL_SECONDS = 0.5
RECIPIENTS_PER_TRANSACTION, BROADCASTS_PER_TURN = 200, 100
_TRANSACTIONS_PER_TURN = 20  # A new broadcast waits for at most one turn.
PERSONAL_MAX = 20  # The mails of a broadcast with more recipients than this get bulk priority, and wait behind personal ones.
_FOLLOWS = "SELECT member_id FROM follow WHERE subject = %s AND is_following AND since <= %s"
# The members who had written in a thread by some time. Reading all its texts would make each comment cost more than the last.
# So this is a loose index scan: each step jumps to the thread's next writer, and on to the next member if that has no account.
_HAS_WRITTEN = """SELECT id FROM (
    WITH RECURSIVE candidate(id) AS (
        SELECT CAST(%s AS bigint)
        UNION ALL
        SELECT (SELECT id FROM member WHERE id >= (
            SELECT writer_id FROM "text" WHERE article_id = %s AND writer_id > candidate.id ORDER BY writer_id, created_at LIMIT 1
        ) ORDER BY id LIMIT 1) FROM candidate WHERE id IS NOT NULL
    )
    SELECT id FROM candidate
    WHERE (SELECT created_at FROM "text" WHERE article_id = %s AND writer_id = candidate.id ORDER BY created_at LIMIT 1) <= %s
) AS writer"""
# The members who have unfollowed the thread, who began to follow it only after the comment, or who have muted it.
_HAS_OPTED_OUT = """SELECT member_id FROM follow WHERE subject = %s AND (NOT is_following OR since > %s)
    UNION SELECT member_id FROM mute WHERE article_id = %s"""
# A move of a post restarts its broadcast, for the followers of the new board.
_RESTART = """ON CONFLICT (cause) DO UPDATE
    SET subject = excluded.subject, actor_id = excluded.actor_id, at = excluded.at, after_id = excluded.after_id"""


def start_broadcast(broadcast: Broadcast) -> None:
    """Store a broadcast, unless it has no recipients. Call this in the transaction of the event that causes it."""
    if _recipients(broadcast, limit=1, is_for_staff=False):
        model_sql.insert(broadcast, on_conflict=_RESTART)
        idling.wake_after_commit()


def readable_by_members(article_ids: Collection[int]) -> set[int]:
    """Return the ids of the posts that all members may read now. Raises Unavailable if the reading policy is unknown."""
    readable_ids = lease.scope(MEMBERS).readable(article_ids)
    if readable_ids != set(article_ids):
        # The cached policy may predate a move of the post to another board, and a skipped recipient is never retried. Refresh it.
        lease.expire()
        readable_ids = lease.scope(MEMBERS).readable(article_ids)
    return readable_ids


def has_unnotified_readers(notice: Broadcast, now: datetime) -> bool:
    """Whether a finished notice has missed members who may now read its post. Raises Unavailable if the policy is unknown."""
    if notice.after_id is not None:
        return False
    is_for_staff = not readable_by_members([notice.article_id])
    trial = copy(notice)  # Restart an unsaved copy of the notice, to see whether it would find a recipient.
    trial.after_id = 0
    notified_members = Notification.objects.filter(cause=notice.cause).exclude(recipient_id__in=Staff.objects.values("id"))
    # Members who joined after the notice was sent are recipients only if it has so far reached nobody but staff.
    if not is_for_staff and not notified_members.exists():
        trial.at = now
    return bool(_recipients(trial, limit=1, is_for_staff=is_for_staff))


def _recipients(broadcast: Broadcast, *, limit: int, is_for_staff: bool) -> list[int]:
    """Return the next members who should have this notification and do not. This is SQL because it runs for every new text."""
    at = connection.ops.adapt_datetimefield_value(broadcast.at)
    subject, article_id = broadcast.subject, broadcast.article_id
    conditions: dict[str, tuple[Any, ...]] = {  # Each SQL condition with its parameters. A deleted account has an empty name.
        "id > %s AND id <> %s AND name <> '' AND joined_at <= %s": (broadcast.after_id, broadcast.actor_id, at),
        "NOT EXISTS (SELECT 1 FROM notification WHERE cause = %s AND recipient_id = member.id)": (broadcast.cause,),
    }
    if broadcast.kind == Kind.POST:  # A new post goes to the followers of its board, which is `subject`.
        conditions[f"id IN ({_FOLLOWS})"] = subject, at
        conditions["id NOT IN (SELECT member_id FROM mute WHERE article_id = %s)"] = (article_id,)
    elif broadcast.kind == Kind.THREAD:  # A new comment goes to the followers of its post, and to all who have written there.
        conditions[f"id IN ({_FOLLOWS} UNION {_HAS_WRITTEN})"] = subject, at, broadcast.after_id, article_id, article_id, at
        conditions[f"id NOT IN ({_HAS_OPTED_OUT})"] = subject, at, article_id
    if is_for_staff:
        conditions["id IN (SELECT id FROM staff)"] = ()
    query = f"SELECT id FROM member WHERE {' AND '.join(conditions)} ORDER BY id LIMIT %s"  # noqa: S608 - the conditions are literals
    return [member_id for (member_id,) in rows(query, *(value for values in conditions.values() for value in values), limit)]


def _advance(waiting: deque[Broadcast], public_ids: Collection[int]) -> list[int]:
    """Notify the next recipients of the first waiting broadcasts in one transaction, and return them.

    Small broadcasts share the transaction. Those that it has served are removed from `waiting`.
    """
    notified_ids: list[int] = []
    finished_causes = []
    with write_lock(), transaction.atomic():
        locking.lock_article(*(key_of(ARTICLE, broadcast.article_id) for broadcast in waiting))
        causes = [broadcast.cause for broadcast in waiting]
        stored = {row.cause: (row.after_id, row.at) for row in where(Broadcast, f"cause IN ({places(causes)})", *causes)}
        while waiting and len(notified_ids) < RECIPIENTS_PER_TRANSACTION:
            broadcast = waiting.popleft()
            # Another worker may have handled this batch, or a move of the post may have restarted the broadcast.
            if stored.get(broadcast.cause) != (broadcast.after_id, broadcast.at):
                continue
            is_for_staff = broadcast.article_id not in public_ids
            member_ids = _recipients(broadcast, limit=RECIPIENTS_PER_TRANSACTION, is_for_staff=is_for_staff)
            _notify(broadcast, member_ids)
            notified_ids += member_ids
            broadcast.after_id = member_ids[-1] if len(member_ids) == RECIPIENTS_PER_TRANSACTION else None
            # Only a notice's row stays, as the record that the post was announced.
            if broadcast.after_id is None and broadcast.kind != Kind.NOTICE:
                finished_causes.append(broadcast.cause)
            else:
                broadcast.save(update_fields=["after_id"])
        if finished_causes:
            execute(f"DELETE FROM broadcast WHERE cause IN ({places(finished_causes)})", *finished_causes)  # noqa: S608 - only placeholders
    return notified_ids


def _notify(broadcast: Broadcast, member_ids: list[int]) -> None:
    """Insert a notification for each member. The database makes the copies, which differ only in their recipient."""
    article_key, is_notice = key_of(ARTICLE, broadcast.article_id), broadcast.kind == Kind.NOTICE
    notification = Notification(
        cause=broadcast.cause,
        kind=broadcast.kind,
        at=broadcast.at,
        # A notice comes from staff as a whole, so blocking one of them does not hide it.
        actor_id=None if is_notice else broadcast.actor_id,
        text_id=article_key if is_notice else broadcast.cause,
        article_id=article_key,
        mail_priority=Priority.BULK if broadcast.after_id or len(member_ids) > PERSONAL_MAX else Priority.PERSONAL,
    )
    shared = model_sql.column_values(notification)
    del shared["recipient_id"]
    copies = f"SELECT id, {places(shared)} FROM member WHERE id IN ({places(member_ids)}) ORDER BY id"  # noqa: S608 - only placeholders
    locking.lock_recipients(member_ids)
    execute(f"INSERT INTO notification (recipient_id, {model_sql.quoted(shared)}) {copies}", *shared.values(), *member_ids)


class FanOut(Periodic):
    """The background thread that works off the pending broadcasts. It pauses while the reading policy is unknown."""

    name = "fan-out"

    def __init__(self) -> None:
        super().__init__(INTERVAL_SECONDS, errors=(Unavailable,))

    def wait_for_work(self, polled_at: float) -> None:
        idling.sleep(polled_at)

    def run_once(self, stop: threading.Event) -> bool:
        """Advance the least advanced broadcasts by one batch each, and return whether work may be left."""
        broadcasts = where(Broadcast, "after_id IS NOT NULL ORDER BY after_id, at LIMIT %s", BROADCASTS_PER_TURN)
        if not broadcasts:
            return False
        if any(broadcast.kind == Kind.NOTICE and broadcast.after_id == 0 for broadcast in broadcasts):
            # A stale policy may miss that the post is private, and members would get a notice that they cannot read. Refresh it.
            lease.expire()
        public_ids = readable_by_members([broadcast.article_id for broadcast in broadcasts])
        notified_ids: set[int] = set()
        waiting = deque(broadcasts)
        try:
            for _ in range(_TRANSACTIONS_PER_TURN):
                notified_ids.update(_advance(waiting, public_ids))
                if not waiting:
                    break
        finally:
            _update_badges(notified_ids)
        return len(broadcasts) == BROADCASTS_PER_TURN or any(broadcast.after_id is not None for broadcast in broadcasts)


def _update_badges(member_ids: set[int]) -> None:
    """Publish these members' unseen counts (badges) from this thread, so that other members' updates do not queue behind them."""
    try:
        badges.publish_counts(member_ids)
    except (RedisError, Unavailable):
        for member_id in member_ids:
            badges.changed_members.add(member_id)  # The thread that updates badges tries again, and logs what fails.


def make_fan_out() -> FanOut:
    return FanOut()
