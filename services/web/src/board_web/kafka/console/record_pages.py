"""Console page that lists the records and transaction markers of one partition, newest first.

All state is in the query string: `offset` selects the top record, `time` the first record since then, and `live` follows new
records. A live page is shared by all its viewers, so it shows only what everybody may read. An `Excerpt` is a range of records
with the partition's offsets; `before` reads the one that ends before an offset.
"""

from dataclasses import dataclass
from datetime import datetime
from functools import partial

from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils import timezone
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.records import Excerpt, before, offset_at
from tinykraft_cluster.values import Cluster, Partition, TopicPartition

from board_web.kafka.console import contents, snapshots
from board_web.kafka.console.access import readable
from board_web.kafka.console.backend import backend
from board_web.kafka.console.brokers import ask_leader

RECORDS = 25  # The page size.
OFFSET_DIGITS_MAX = 18
NEIGHBOURS = 10  # The page links to this many partitions before and after its own.


@dataclass(frozen=True)
class Wanted:
    """The position that the query string requests: an offset, a time in milliseconds, or neither for the newest records."""

    offset: int | None = None
    time_ms: int | None = None


@readable  # Admits whoever may read the console. `snapshots.shown` returns the polled state of the Kafka cluster.
def show(request: HttpRequest, topic: str, partition: int) -> HttpResponse:
    snapshot = snapshots.shown(request)
    partition_state = snapshot.cluster.partitions.get((topic, partition))
    if partition_state is None:
        raise Http404
    is_live = "live" in request.GET
    position = Wanted() if is_live else _wanted(request)
    response = ask_leader(snapshot.cluster, partition_state, lambda connection: _read(connection, (topic, partition), position))
    context = {
        "snapshot": snapshot,
        "topic": topic,
        "partition": partition_state,
        "neighbours": _neighbours(snapshot.cluster, partition_state),
        "is_live": is_live,
        "wanted": position,
        "read": response,
        "has_tasks": backend().has_tasks(topic),
    }
    if response is not None:  # None if the partition's leader does not respond.
        excerpt, nearest = response
        for_staff = backend().shows_raw(request, topic, is_shared=is_live)
        entries = contents.entries(topic, excerpt.records, for_staff=for_staff)
        entries = [contents.with_outcome(entry, excerpt) for entry in entries]
        # The last stable offset, if an open transaction holds it back.
        context["held_at"] = excerpt.last_stable if excerpt.last_stable != excerpt.log_end else None
        context |= {"nearest": nearest, "entries": entries[::-1], **_adjacent_pages(excerpt)}
    return render(request, "console/records.html", context)


def shows_raw(request: HttpRequest, topic: str) -> bool:
    """Return whether this reader sees raw keys, values and headers."""
    return backend().shows_raw(request, topic)


def _neighbours(cluster: Cluster, partition: Partition) -> list[int]:
    """Return the indexes of this partition and of those around it."""
    indexes = (index for topic, index in cluster.partitions if topic == partition.topic)
    return [index for index in indexes if abs(index - partition.index) <= NEIGHBOURS]


def _wanted(request: HttpRequest) -> Wanted:
    """Parse the query string. Raises Http404 if it is malformed."""
    offset, time = request.GET.get("offset"), request.GET.get("time")
    if offset:
        if not (offset.isascii() and offset.isdigit()) or len(offset) > OFFSET_DIGITS_MAX:
            raise Http404
        return Wanted(offset=int(offset))
    if time:
        try:
            moment = datetime.fromisoformat(time)
            moment = moment if moment.tzinfo else timezone.make_aware(moment)
            return Wanted(time_ms=max(0, int(moment.timestamp() * 1000)))
        except (ValueError, OverflowError):
            raise Http404 from None
    return Wanted()


async def _read(connection: Connection, partition: TopicPartition, wanted: Wanted) -> tuple[Excerpt, int | None]:
    """Return a page of records, and the offset of the record nearest to the requested position."""
    offset = wanted.offset if wanted.time_ms is None else await offset_at(connection, partition, wanted.time_ms)
    page_before = partial(before, connection, partition, count=RECORDS, with_transactions=True)
    if offset is None:
        return await page_before(None), None  # The newest records.
    excerpt = await page_before(offset + 1)
    if offset < excerpt.log_start:
        # The offset has been deleted, so show a full page from the log's start.
        excerpt = await page_before(excerpt.log_start + RECORDS)
        return excerpt, excerpt.records[0].offset if excerpt.records else None
    return excerpt, excerpt.records[-1].offset if excerpt.records else None


def _adjacent_pages(excerpt: Excerpt) -> dict[str, int | None]:
    """Return the top offsets of the next newer and older pages, or None where there is no such page."""
    if not excerpt.records:
        return {"newer": None, "older": None}
    # An unreadable batch is one item that covers the offsets up to its `last`.
    first_offset, last_offset = excerpt.records[0].offset, getattr(excerpt.records[-1], "last", excerpt.records[-1].offset)
    return {
        "newer": min(last_offset + RECORDS, excerpt.log_end - 1) if last_offset < excerpt.log_end - 1 else None,
        "older": first_offset - 1 if first_offset > excerpt.log_start else None,
    }
