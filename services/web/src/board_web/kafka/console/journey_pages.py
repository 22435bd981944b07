"""Console page that traces a new post: database commit, outbox, Kafka partition, and then every consumer group.

The outbox is the table in which the article service stores its events until its relay thread sends them to Kafka. Snapshots are
the states of the cluster that the console has polled in the last ten minutes. A step says only what `journey_evidence` supports.
"""

import json
import time
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime
from http import HTTPStatus

from board_events import article as article_types
from board_events.topics import ARTICLE_TOPIC, PARTITIONS
from django.conf import settings
from django.http import HttpRequest, HttpResponse
from django.shortcuts import render
from servicekit.outbox.partition_history import HISTORY_TOPIC, Period, parse_period, partition_of
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.records import offset_at, since
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.record.records import Record

from board_web.kafka.console import failures, journey_evidence, snapshots
from board_web.kafka.console.access import readable
from board_web.kafka.console.brokers import ask_leader
from board_web.kafka.console.snapshots import Snapshot
from board_web.shared.clients import board
from board_web.shared.clients.http import Refused, part, part_or_none
from board_web.shared.clients.schemas import Article, Outbox, OutboxEvent
from board_web.shared.ui import people
from board_web.shared.ui.signed_in import user_of

# The search for the record starts this much before the post's creation, because the clocks of service and relay may differ.
SKEW_MS = 1000
# The outbox prunes old events. So its oldest event of a post counts as the creation only within this time of that creation.
CREATION_MS = 60_000


@dataclass(frozen=True)
class Step:
    """One step of the trace. `name` and `why` are codes for the template. `is_done` is None if it is not known."""

    name: str
    is_done: bool | None
    at_ms: int | None = None
    why: str = ""
    group: str = ""
    lag: int | None = None
    failure: failures.Failure | None = None
    isr: journey_evidence.SeenIsr | None = None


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
    is_past = "at" in request.GET
    newest = (snapshots.past(int(time.time() * 1000)) if is_past else None) or snapshot
    partition = _partition(newest.cluster, article_id)
    creation = _creation(article, outbox)
    records = None
    if partition is not None:
        starts_ms = _search_starts(creation, outbox)
        records = ask_leader(newest.cluster, partition, lambda connection: _find(connection, partition, article_id, starts_ms))
    steps = [Step("written", is_done=True, at_ms=_saved_ms(article, creation, records))]
    if partition is not None and records:
        steps += _steps_in_the_log(partition, creation, records[0])
        steps += _group_steps(snapshot, newest.cluster, partition, records[0], is_past=is_past)
    else:
        steps.append(_step_without_record(newest, partition, creation, was_searched=records is not None))
    context = {
        "snapshot": snapshot,
        "is_past": is_past,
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


def _step_without_record(snapshot: Snapshot, partition: Partition | None, creation: OutboxEvent, *, was_searched: bool) -> Step:
    """Return the last step of an event whose record was not found."""
    has_no_leader = snapshot.is_current and partition is not None and partition.leader is None
    if not creation.get("is_forgotten") and not creation["sent_at"]:
        return Step("sent", is_done=False, why="no-leader" if has_no_leader else "not-acknowledged")
    if not was_searched:
        return Step("sent", is_done=None, why="unreadable" if has_no_leader else "no-answer")
    is_cut = partition is not None and bool(partition.log_start)
    return Step("sent", is_done=None, why="cut" if is_cut else "")


def _steps_in_the_log(partition: Partition, creation: OutboxEvent, record: Record) -> Iterator[Step]:
    # The producer sets the timestamp when it takes the record, which in an outage is long before a broker has it.
    yield Step("sent", is_done=True, at_ms=record.timestamp)
    # Consumers see only records that the whole ISR has, so a record that was found is replicated.
    acknowledged_ms = _ms(creation["sent_at"]) if creation["sent_at"] else None
    isr = journey_evidence.isr_seen((partition.topic, partition.index), record, acknowledged_ms) if acknowledged_ms else None
    yield Step("replicated", is_done=True, at_ms=acknowledged_ms, isr=isr)


def _group_steps(snapshot: Snapshot, present: Cluster, partition: Partition, record: Record, *, is_past: bool) -> Iterator[Step]:
    """Yield a step for each group that has a committed offset in the partition, as of the snapshot."""
    address = partition.topic, partition.index
    found = (journey_evidence.position_of(snapshot.cluster, name, address) for name in snapshot.cluster.groups)
    positions = [position for position in found if position is not None and position.committed is not None]
    passed = [position.group for position in positions if (position.committed or 0) > record.offset]
    # A group also commits the offset of a record that it could not handle, so only its dead letters tell the difference.
    failure_by_group = failures.find(present, partition, record, passed, snapshot.at_ms)
    has_read = journey_evidence.confirmed_reads(present, passed, address, record)
    for position in positions:
        name = position.group
        if name not in passed:
            # The lag is unknown if the group's state is out of date.
            is_stopped = position.lag is not None and snapshot.cluster.groups[name].member_count == 0
            yield Step("group", is_done=False, why="stopped" if is_stopped else "", group=name, lag=position.lag)
            continue
        at_ms = journey_evidence.commit_seen_ms(name, address, record) if has_read.get(name) else None
        # The group's confirmation is of the present, so in the past it counts only from the commit that the console saw.
        is_confirmed = (at_ms is not None and at_ms <= snapshot.at_ms) if is_past else has_read.get(name)
        failure = failure_by_group.get(name)
        if is_confirmed:
            yield Step("group", is_done=True, at_ms=at_ms, group=name, failure=failure)
        else:
            yield Step("group", is_done=None, why="" if name in has_read else "unasked", group=name, failure=failure)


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
