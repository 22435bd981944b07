"""Console page that traces a new post: database commit, outbox, Kafka partition, and then every consumer group.

The outbox is the table in which the article service stores its events until its relay thread sends them to Kafka. Snapshots are
the states of the cluster that the console has polled in the last ten minutes. They show when each group passed the record.
"""

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from http import HTTPStatus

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
from board_web.clients.http import Refused, part, part_or_none
from board_web.clients.schemas import Article, Outbox, OutboxEvent
from board_web.console import failures, snapshots
from board_web.console.access import readable
from board_web.console.brokers import ask_leader
from board_web.console.snapshot_store import HELD_MS
from board_web.console.snapshots import Snapshot
from board_web.ui import people
from board_web.ui.signed_in import user_of

# The search for the record starts this much before the post's creation, because the clocks of service and relay may differ.
SKEW_MS = 1000
# The outbox prunes old events. So its oldest event of a post counts as the creation only within this time of that creation.
CREATION_MS = 60_000
# The precision of the binary search over snapshots, of which there are two a second.
PRECISION_MS = 250
CACHE_ENTRIES = 2048


@dataclass(frozen=True)
class Step:
    """One step of the trace. `name` and `why` are codes for the template. `is_done` is None if it is no longer known."""

    name: str
    is_done: bool | None
    at_ms: int | None = None
    why: str = ""
    group: str = ""
    lag: int | None = None
    failure: failures.Failure | None = None


@readable  # Admits whoever may read the console, the pages about the Kafka cluster.
def show(request: HttpRequest, article_id: int) -> HttpResponse:
    """Show the trace, or with `?steps` its short form. The article service rejects a post that the reader may not read."""
    outbox_future = part(lambda: board.outbox(settings.ARTICLE_URL, article_id))  # Runs in a thread, while the post is fetched.
    try:
        article = board.article_source(article_id, user_of(request))
    except Refused as refusal:
        if "steps" in request.GET and refusal.status == HTTPStatus.NOT_FOUND:
            # An open page polls its post's trace, also just after the post is deleted. That ends the polling, and is no error.
            return HttpResponse(status=HTTPStatus.NO_CONTENT)
        raise
    people.add_names([article])
    snapshot = snapshots.shown(request)
    outbox = part_or_none(outbox_future)  # None if the article service is down or slow.
    # `?at=` selects a past snapshot for the groups. The record is still read from the current leader, so get the newest one too.
    newest = (snapshots.past(int(time.time() * 1000)) if "at" in request.GET else None) or snapshot
    partition = _partition(newest.cluster, article_id)
    creation = _creation(article, outbox)
    records = None
    if partition is not None:
        starts_ms = _search_starts(creation, outbox)
        records = ask_leader(newest.cluster, partition, lambda connection: _find(connection, partition, article_id, starts_ms))
    steps = list(_steps(snapshot.cluster, partition, article, creation, records))
    if partition is not None and records:
        # A group also commits the offset of a record that it could not handle, so only its dead letters tell the difference.
        groups = [step.group for step in steps if step.group and step.is_done]
        failure_by_group = failures.find(newest.cluster, partition, records[0], groups, snapshot.at_ms)
        steps = [replace(step, failure=failure_by_group.get(step.group)) for step in steps]
    context = {
        "snapshot": snapshot,
        "article": article,
        "partition": partition,
        "record": records[0] if records else None,
        "unsent": outbox["unsent"] if outbox is not None else None,
        "steps": steps,
    }
    return render(request, "console/_way.html" if "steps" in request.GET else "console/journey.html", context)


def _creation(article: Article, outbox: Outbox | None) -> OutboxEvent:
    """Return the post's creation event from the outbox, or a stand-in if the outbox has already pruned it."""
    events: list[OutboxEvent] = outbox["events"] if outbox is not None else []
    if events and _ms(events[0]["created_at"]) - _ms(article["created_at"]) <= CREATION_MS:
        return events[0]
    return {"created_at": article["created_at"], "sent_at": None, "is_forgotten": True}


def _search_starts(creation: OutboxEvent, outbox: Outbox | None) -> list[int]:
    """Return the times from which to search the log for the creation record. Each search reads only a few megabytes."""
    events = [creation]
    if creation.get("is_forgotten") and outbox is not None:
        # A sample or imported post reaches the log long after its date, and the outbox may still know when.
        events = [*outbox["events"][:1], creation]
    return [_ms(event["created_at"]) - SKEW_MS for event in events]


def _ms(time: str) -> int:
    return int(datetime.fromisoformat(time).timestamp() * 1000)


def _partition(cluster: Cluster, article_id: int) -> Partition | None:
    """Return the partition that the outbox relay chooses for this post, or None if the brokers do not respond."""
    count = sum(topic == ARTICLE_TOPIC for topic, _ in cluster.partitions)
    # HISTORY_TOPIC records each change of the number of partitions. A post stays with the number that held at its creation.
    history_partition = cluster.partitions.get((HISTORY_TOPIC, 0))
    history = ask_leader(cluster, history_partition, _history) if history_partition is not None else []
    if not count or history is None:
        return None
    index = partition_of(str(article_id).encode(), history, initial=min(count, PARTITIONS))
    return cluster.partitions.get((ARTICLE_TOPIC, index))


async def _history(connection: Connection) -> list[Period]:
    return [period async for record in since(connection, (HISTORY_TOPIC, 0), 0) if (period := parse_period(record.value))]


async def _find(connection: Connection, partition: Partition, article_id: int, starts_ms: list[int]) -> tuple[Record, ...]:
    """Search the partition from each of these times on for the post's creation record. Return a tuple with it, or without."""
    address = partition.topic, partition.index
    for start_ms in starts_ms:
        offset = await offset_at(connection, address, start_ms)
        if offset is None:
            continue
        async for record in since(connection, address, offset):
            if record.key == str(article_id).encode() and _type(record) == article_types.CREATED:
                return (record,)
    return ()


def _type(record: Record) -> object:
    try:
        event = json.loads(record.value or b"")
    except ValueError:
        return None
    return event.get("type") if isinstance(event, dict) else None


def _steps(
    cluster: Cluster, partition: Partition | None, article: Article, creation: OutboxEvent, records: tuple[Record, ...] | None
) -> Iterator[Step]:
    """Yield the steps up to the one at which the event is waiting. `records` is from `_find`, or None if no leader answers."""
    yield Step("written", is_done=True, at_ms=_saved_ms(article, creation, records))
    if not records:
        if creation.get("is_forgotten") or creation["sent_at"]:
            # The event was sent. Either no broker responded, a purge or restore has replaced the record, or it is out of reach.
            why_missing = "cut" if partition is not None and partition.log_start else ""  # "cut": the log's start was deleted.
            yield Step("sent", is_done=None, why="no-answer" if records is None else why_missing)
        else:
            yield Step("sent", is_done=False, why=_why_unsent(partition))
        return
    record = records[0]
    yield Step("sent", is_done=True, at_ms=record.timestamp)
    # Consumers see only records that the whole ISR has, so a record that was found is replicated.
    yield Step("replicated", is_done=True, at_ms=_ms(creation["sent_at"]) if creation["sent_at"] else None)
    assert partition is not None
    for name, group in cluster.groups.items():
        position = _position(cluster, name, (partition.topic, partition.index))
        if position is not None and position.committed is not None:
            is_done = position.committed > record.offset
            why = "" if is_done else ("stopped" if group.member_count == 0 else "behind")
            at_ms = _read_ms(name, (partition.topic, partition.index), record.offset, record.timestamp) if is_done else None
            yield Step("group", is_done=is_done, at_ms=at_ms, why=why, group=name, lag=position.lag)


def _saved_ms(article: Article, creation: OutboxEvent, records: tuple[Record, ...] | None) -> int | None:
    """Return when the post was saved, from which the durations of the steps are counted, or None if that is unknown.

    A sample or imported post was not saved at its date, so the outbox's row or else the record's timestamp must confirm the date.
    """
    saved_ms = _ms(creation["created_at"])
    if not creation.get("is_forgotten"):
        measured_ms = saved_ms
    elif records:
        measured_ms = records[0].timestamp
    else:
        return None
    is_confirmed = abs(measured_ms - _ms(article["created_at"])) <= SKEW_MS
    return saved_ms if is_confirmed else None


def _position(cluster: Cluster, group: str, partition: TopicPartition) -> Position | None:
    positions = cluster.groups[group].positions if group in cluster.groups else ()
    return next((position for position in positions if (position.topic, position.partition) == partition), None)


def _read_ms(group: str, partition: TopicPartition, offset: int, written_ms: int) -> int | None:
    """Return the time of the first snapshot in which the group had consumed the record, or None if that is unknown."""
    try:
        return _first_read_ms(group, partition, offset, written_ms)
    except LookupError:
        return None


@lru_cache(CACHE_ENTRIES)
def _first_read_ms(group: str, partition: TopicPartition, offset: int, written_ms: int) -> int:
    """Find the time for `_read_ms` by binary search. Raises LookupError, which is not cached, if no snapshot shows it.

    The result is cached because a search decodes a dozen snapshots, and open pages repeat it.
    """

    def is_unread(snapshot: Snapshot) -> bool:
        position = _position(snapshot.cluster, group, partition)
        return position is not None and (position.committed or 0) <= offset

    last_unread, first_read = snapshots.past(written_ms), None
    if last_unread is None or not is_unread(last_unread):
        raise LookupError
    begin_ms, end_ms = written_ms, int(time.time() * 1000)
    while end_ms - begin_ms > PRECISION_MS:
        middle_ms = (begin_ms + end_ms) // 2
        snapshot = snapshots.past(middle_ms)
        if snapshot is not None and is_unread(snapshot):
            last_unread, begin_ms = snapshot, middle_ms
        else:
            first_read, end_ms = snapshot, middle_ms
    if first_read is None or first_read.at_ms - last_unread.at_ms > HELD_MS:  # A gap in the snapshots makes the time uncertain.
        raise LookupError
    return first_read.at_ms


def _why_unsent(partition: Partition | None) -> str:
    return "no-leader" if partition is None or partition.leader is None else "not-acknowledged"
