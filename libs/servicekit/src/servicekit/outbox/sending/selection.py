"""Chooses the outbox rows that the relay (the loop that sends them) takes next, within limits on their number and their size."""

import math
from collections import defaultdict
from collections.abc import Collection, Iterable
from datetime import timedelta
from itertools import zip_longest

from django.db.models import Exists, OuterRef, Q
from django.db.models.functions import Length
from django.utils import timezone

from servicekit.db import plain_sql
from servicekit.outbox import databases
from servicekit.outbox.models import TASK_QUEUE, OutboxEvent
from servicekit.outbox.refusals import EVENT_RETRY_SECONDS, refused

# The last column says whether the table has any refused row, which saves each batch a query.
_OLDEST_UNSENT_SIZES = """SELECT id, topic, LENGTH(value), EXISTS (SELECT 1 FROM outbox_event WHERE retry_at IS NOT NULL)
    FROM outbox_event WHERE sent_at IS NULL ORDER BY id LIMIT %s"""
_UNSENT_ROWS = """SELECT id, topic, "key", value, refusal, retry_at, CAST(created_at AS TEXT) AS created_text FROM outbox_event
    WHERE sent_at IS NULL AND id IN ({}) ORDER BY id"""
_Candidate = tuple[int, str, int]  # A row's id, its topic, and the size of its value in bytes.


def sendable(
    limit: int,
    using: str | None = None,
    *,
    tasks: bool | None = None,
    bytes_max: float = math.inf,
    failing_topics: Collection[str] = (),
) -> list[OutboxEvent]:
    """Return the rows to send next, ordered by id.

    These are the oldest unsent rows that no refusal blocks, the same for `failing_topics`, and the refused rows whose retry is
    due. Each of the three kinds has up to `limit` rows and about `bytes_max` of values, so none crowds out another. `tasks` is
    True for only tasks, False for only events, and None for both.
    """
    alias = using or databases.main()
    kinds = _candidates(limit, alias, failing_topics, tasks=tasks)
    ids = [row_id for candidates in kinds for row_id in _take_bytes(candidates, bytes_max)]
    if not ids:
        return []
    return list(OutboxEvent.objects.db_manager(alias).raw(_UNSENT_ROWS.format(_literals(ids))))


def where_same(rows: Collection[OutboxEvent]) -> tuple[str, list[str]]:
    """Return an SQL condition, with its values, that matches these rows of `sendable` and no others.

    The id is not enough: after a failover, a standby that lacks the last rows gives their ids to new ones. Those have other
    times of creation. The times are compared as the database's own texts, which need no conversion and lose nothing in one.
    """
    ids = _literals(row.id for row in rows)
    times = [row.created_text for row in rows]  # type: ignore[attr-defined]
    return f"id IN ({ids}) AND CAST(created_at AS TEXT) IN ({plain_sql.places(times)})", times


def _literals(ids: Iterable[int]) -> str:
    """Format ids for an `IN (...)` clause. Integers are safe in SQL, and hundreds of placeholders take milliseconds to bind."""
    return ", ".join(f"{row_id:d}" for row_id in ids) or "NULL"


def _candidates(limit: int, alias: str, failing_topics: Collection[str], *, tasks: bool | None) -> list[Iterable[_Candidate]]:
    """Return the rows of each kind for `sendable`. The queries read only the sizes of the values, which need no memory."""
    if tasks is None and not failing_topics:
        oldest = plain_sql.rows(_OLDEST_UNSENT_SIZES, limit, using=alias)
        if not any(has_refused_row for *_, has_refused_row in oldest):  # The usual case needs no ORM.
            return [[(row_id, topic, size) for row_id, topic, size, _ in oldest]]
    unsent = OutboxEvent.objects.using(alias).filter(sent_at__isnull=True).order_by("id")
    if tasks is not None:
        unsent = unsent.filter(topic=TASK_QUEUE) if tasks else unsent.exclude(topic=TASK_QUEUE)
    # A row is held back if it is refused itself, or if an older row of its topic and key is.
    is_held = Exists(refused(alias).filter(topic=OuterRef("topic"), key=OuterRef("key"), id__lte=OuterRef("id")))
    ready = unsent.filter(~is_held)
    now = timezone.now()
    # No retry delay is this long, so a `retry_at` beyond it was stored before the clock was set back, and counts as due.
    too_late = now + timedelta(seconds=2 * EVENT_RETRY_SECONDS)
    due = unsent.filter(Q(retry_at__lte=now) | Q(retry_at__gt=too_late)).order_by("retry_at")
    kinds = (ready.exclude(topic__in=failing_topics), ready.filter(topic__in=failing_topics), due)
    return [rows.values_list("id", "topic", Length("value"))[:limit] for rows in kinds]


def _take_bytes(candidates: Iterable[_Candidate], bytes_max: float) -> list[int]:
    """Return the ids of rows up to the one at which their sizes reach `bytes_max`, however large that one is.

    The topics take turns (round robin), so that the large events of one do not delay the others. Each keeps its order.
    """
    by_topic: dict[str, list[tuple[int, int]]] = defaultdict(list)
    for row_id, topic, size in candidates:
        by_topic[topic].append((row_id, size))
    in_turns = [row for turn in zip_longest(*by_topic.values()) for row in turn if row is not None]
    ids, total = [], 0
    for row_id, size in in_turns:
        ids.append(row_id)
        total += size
        if total >= bytes_max:
            break
    return ids
