"""PostgreSQL advisory locks that let workers handle events in parallel, without missing each other's rows (ADR 0094).

An event about an article or a comment reads and writes the rows of one article, so it locks that article. A new or deleted
account may concern any article, so its event waits for all other transactions. A transaction takes all its locks before its first
handler runs, and in a fixed order, so workers cannot deadlock. The fan-out locks the articles of its broadcasts in the same way.

Transactions commit in another order than that of the ids they draw. So one that notifies a member also takes a shared lock, for
which that member's list waits. These need no order: only a waiting list can block one, and its wait is short.
"""

from collections.abc import Iterable, Sequence

from board_events import article, comment, user
from django.db import OperationalError, connection, transaction
from servicekit.db import advisory_locks
from servicekit.envelope import Envelope
from servicekit.runtime.postgresql_errors import LOCK_NOT_AVAILABLE, sqlstate

from notification.models import ARTICLE, COMMENT, key_of

MEMBERS = "members"  # The name of the global lock. Account events take it exclusively, and all others take it shared.
# Recipients share this many locks, because PostgreSQL's lock table is small. It is prime, because many snowflake ids end alike.
RECIPIENT_LOCKS = 251
# A frozen worker must not take the lists down. Only what it commits between a list and its mark can then be marked unlisted.
NOTIFIERS_WAIT_MS = 500


def lock_everything() -> None:
    advisory_locks.lock([MEMBERS])


def lock_article(key: str, *more_keys: str) -> None:
    advisory_locks.lock([MEMBERS], shared=True)
    advisory_locks.lock([key, *more_keys])


def lock_recipients(member_ids: Iterable[int]) -> None:
    """Call this before inserting notifications for these members, unless the transaction has called `lock_everything`."""
    advisory_locks.lock(map(_recipient_lock_name, member_ids), shared=True)


def wait_for_notifiers(member_id: int) -> None:
    """Wait for the open transactions that notify this member. Call it outside a transaction, so that the lock ends at once."""
    if connection.vendor != "postgresql":
        return
    try:
        with transaction.atomic(), connection.cursor() as cursor:
            cursor.execute("SELECT set_config('lock_timeout', %s, true)", [f"{NOTIFIERS_WAIT_MS}ms"])
            advisory_locks.lock([_recipient_lock_name(member_id)])
    except OperationalError as error:
        if sqlstate(error) != LOCK_NOT_AVAILABLE:
            raise


def _recipient_lock_name(member_id: int) -> str:
    return f"recipients:{member_id % RECIPIENT_LOCKS}"


def lock_for(envelopes: Sequence[Envelope], **_: object) -> None:
    """Lock what the handlers of these events use. Call it once, at the beginning of their transaction."""
    if any(event.type in (user.CREATED, user.DELETED) for event in envelopes):
        lock_everything()
    elif envelopes:
        advisory_locks.lock([MEMBERS], shared=True)
        advisory_locks.lock(name for event in envelopes for name in _lock_names(event))


def _lock_names(event: Envelope) -> list[str]:
    data = event.data
    if event.type in (article.DECIDED, comment.DECIDED):  # A moderation decision locks the article or comment it is about.
        return [key_of(data["kind"], data["subject_id"])]
    # A decision about a comment does not name the article, so the comment needs a lock of its own.
    own = [key_of(COMMENT, data["comment_id"])] if "comment_id" in data else []
    return [key_of(ARTICLE, data["article_id"]), *own]
