"""`/console/journey/<article>`: the way of a new post from its transaction to every group, and where it waits."""

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from functools import lru_cache

from board_events import article as article_types
from board_events.topics import ARTICLE_TOPIC, PARTITIONS
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from servicekit.outbox.partition_history import HISTORY_TOPIC, Period, parse_period, partition_of
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.records import offset_at, since
from tinykraft_cluster.values import Cluster, Partition, Position, TopicPartition
from tinykraft_wire.record.records import Record

from board_web.clients import board
from board_web.clients.http import part, part_or_none
from board_web.clients.schemas import Article, Outbox, OutboxEvent
from board_web.console import snapshots
from board_web.console.access import readable
from board_web.console.brokers import ask_leader
from board_web.console.snapshot_store import HELD_MS
from board_web.console.snapshots import Snapshot
from board_web.ui import people
from board_web.ui.signed_in import user_of

# The clocks of a service and of its relay may be this far apart.
SKEW_MS = 1000
# An article and its event are written together; later events of the article may be the oldest that the outbox still has.
CREATION_MS = 60_000
# There are two snapshots a second.
PRECISION_MS = 250
CACHE_ENTRIES = 2048


@dataclass(frozen=True)
class Step:
    """`name` and `why` are words that the template knows. `is_done` is None when nobody can tell any longer."""

    name: str
    is_done: bool | None
    at_ms: int | None = None
    why: str = ""
    group: str = ""
    lag: int | None = None


@readable
def show(request: HttpRequest, article_id: int) -> HttpResponse:
    """The article service refuses a post that this reader may not read. `?steps` gives the short list beside a post."""
    asked = part(lambda: board.outbox(settings.ARTICLE_URL, article_id))
    article = board.article_source(article_id, user_of(request))
    people.add_names([article])
    snapshot, outbox = snapshots.shown(request), part_or_none(asked)
    # Also for a moment of the past the record is read where it is now; only the groups are those of that moment.
    present = (snapshots.past(int(time.time() * 1000)) if "at" in request.GET else None) or snapshot
    partition, created = _partition(present.cluster, article_id), _creation(article, outbox)
    found = None
    if partition is not None:
        began_ms = _ms(created["created_at"]) - SKEW_MS
        found = ask_leader(present.cluster, partition, lambda connection: _find(connection, partition, article_id, began_ms))
    context = {
        "snapshot": snapshot,
        "article": article,
        "partition": partition,
        "record": found[0] if found else None,
        "unsent": outbox["unsent"] if outbox is not None else None,
        "steps": list(_steps(snapshot.cluster, partition, created, found)),
    }
    return render(request, "console/_way.html" if "steps" in request.GET else "console/journey.html", context)


def _creation(article: Article, outbox: Outbox | None) -> OutboxEvent:
    """The event of the new article as the outbox has it; that forgets sent ones after a while."""
    events: list[OutboxEvent] = outbox["events"] if outbox is not None else []
    if events and _ms(events[0]["created_at"]) - _ms(article["created_at"]) <= CREATION_MS:
        return events[0]
    return {"created_at": article["created_at"], "sent_at": None, "is_forgotten": True}


def _ms(time: str) -> int:
    return int(datetime.fromisoformat(time).timestamp() * 1000)


def _partition(cluster: Cluster, article_id: int) -> Partition | None:
    """Return the partition that the relay chooses for this article, or None if the brokers do not tell."""
    count = sum(topic == ARTICLE_TOPIC for topic, _ in cluster.partitions)
    stored = cluster.partitions.get((HISTORY_TOPIC, 0))
    history = ask_leader(cluster, stored, _history) if stored is not None else []
    if not count or history is None:
        return None
    return cluster.partitions.get((ARTICLE_TOPIC, partition_of(str(article_id).encode(), history, min(count, PARTITIONS))))


async def _history(connection: Connection) -> list[Period]:
    return [period async for record in since(connection, (HISTORY_TOPIC, 0), 0) if (period := parse_period(record.value))]


async def _find(connection: Connection, partition: Partition, article_id: int, began_ms: int) -> tuple[Record, ...]:
    """The record of its creation, among those that were written since then; none when it is not among them."""
    address = partition.topic, partition.index
    offset = await offset_at(connection, address, began_ms)
    if offset is not None:
        async for record in since(connection, address, offset):
            if record.key == str(article_id).encode() and _type(record) == article_types.CREATED:
                return (record,)
    return ()


def _type(record: Record) -> object:
    try:
        found = json.loads(record.value or b"")
    except ValueError:
        return None
    return found.get("type") if isinstance(found, dict) else None


def _steps(
    cluster: Cluster, partition: Partition | None, created: OutboxEvent, found: tuple[Record, ...] | None
) -> Iterator[Step]:
    """Where it waits, the steps after that wait as well. `found` is None when nobody could be asked for its record."""
    written_ms = _ms(created["created_at"])
    yield Step("written", is_done=True, at_ms=written_ms)
    if not found:
        if created.get("is_forgotten") or created["sent_at"]:
            # It was sent: before a purge, or too long ago for the log to be looked through, unless nobody has answered.
            is_cut = partition is not None and bool(partition.log_start)
            yield Step("sent", is_done=None, why="no-answer" if found is None else "cut" if is_cut else "")
        else:
            yield Step("sent", is_done=False, why=_why_unsent(partition))
        return
    record = found[0]
    yield Step("sent", is_done=True, at_ms=record.timestamp)
    # Consumers get only what the whole ISR has.
    yield Step("replicated", is_done=True, at_ms=_ms(created["sent_at"]) if created["sent_at"] else None)
    assert partition is not None
    for name, group in cluster.groups.items():
        position = _position(cluster, name, (partition.topic, partition.index))
        if position is not None and position.committed is not None:
            is_done = position.committed > record.offset
            why = "" if is_done else ("stopped" if group.member_count == 0 else "behind")
            at_ms = _read_ms(name, (partition.topic, partition.index), record.offset, record.timestamp) if is_done else None
            yield Step("group", is_done=is_done, at_ms=at_ms, why=why, group=name, lag=position.lag)


def _position(cluster: Cluster, group: str, partition: TopicPartition) -> Position | None:
    positions = cluster.groups[group].positions if group in cluster.groups else ()
    return next((one for one in positions if (one.topic, one.partition) == partition), None)


def _read_ms(group: str, partition: TopicPartition, offset: int, written_ms: int) -> int | None:
    """When the first snapshot showed that a group had read the record; None when nobody looked just before."""
    try:
        return _first_read_ms(group, partition, offset, written_ms)
    except LookupError:
        return None


@lru_cache(CACHE_ENTRIES)
def _first_read_ms(group: str, partition: TopicPartition, offset: int, written_ms: int) -> int:
    """Raises LookupError, which is not cached, if no snapshot shows it.

    A search decodes a dozen snapshots, and open pages ask again.
    """

    def is_unread(snapshot: Snapshot) -> bool:
        position = _position(snapshot.cluster, group, partition)
        return position is not None and (position.committed or 0) <= offset

    before, after = snapshots.past(written_ms), None
    if before is None or not is_unread(before):
        raise LookupError
    begin_ms, end_ms = written_ms, int(time.time() * 1000)
    while end_ms - begin_ms > PRECISION_MS:
        middle_ms = (begin_ms + end_ms) // 2
        snapshot = snapshots.past(middle_ms)
        if snapshot is not None and is_unread(snapshot):
            before, begin_ms = snapshot, middle_ms
        else:
            after, end_ms = snapshot, middle_ms
    if after is None or after.at_ms - before.at_ms > HELD_MS:
        raise LookupError
    return after.at_ms


def _why_unsent(partition: Partition | None) -> str:
    if partition is None or partition.leader is None:
        return "no-leader"
    return "not-acknowledged"
