"""`/console/topics/<topic>/<partition>`: the records of a partition and the markers of its transactions, newest first.

All state is in the address: `offset` names the record on top, `time` the first one since then, and with `live` the newest ones
are shown as they come. What is live is the same for all its viewers, so it has only what everybody may read.
"""

from dataclasses import dataclass, replace
from datetime import datetime
from functools import partial

from django.http import Http404, HttpRequest, HttpResponse
from django.shortcuts import render
from django.utils import timezone
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.records import Excerpt, before, offset_at
from tinykraft_cluster.values import Cluster, Partition, TopicPartition

from board_web.console import contents, queues, snapshots
from board_web.console.access import is_staff, readable
from board_web.console.brokers import ask_leader

RECORDS = 25
OFFSET_DIGITS_MAX = 18
# Partitions before and after this one that the page leads to.
NEIGHBOURS = 10


@dataclass(frozen=True)
class Wanted:
    """What an address asks for: an offset, a time in milliseconds, or neither."""

    offset: int | None = None
    time_ms: int | None = None


@readable
def show(request: HttpRequest, topic: str, partition: int) -> HttpResponse:
    snapshot = snapshots.shown(request)
    found = snapshot.cluster.partitions.get((topic, partition))
    if found is None:
        raise Http404
    is_live = "live" in request.GET
    wanted = Wanted() if is_live else _wanted(request)
    read = ask_leader(snapshot.cluster, found, lambda connection: _read(connection, (topic, partition), wanted))
    context = {
        "snapshot": snapshot,
        "topic": topic,
        "partition": found,
        "neighbours": _neighbours(snapshot.cluster, found),
        "is_live": is_live,
        "wanted": wanted,
        "read": read,
        "has_tasks": queues.has_tasks(topic),
    }
    if read is not None:
        excerpt, nearest = read
        for_staff = is_staff(request) and not is_live and not context["has_tasks"]
        entries = [_with_outcome(one, excerpt) for one in contents.entries(topic, excerpt.records, for_staff=for_staff)]
        context["held_at"] = excerpt.last_stable if excerpt.last_stable != excerpt.log_end else None
        context |= {"for_staff": for_staff, "nearest": nearest, "entries": entries[::-1], **_ways(excerpt)}
    return render(request, "console/records.html", context)


def _with_outcome(entry: contents.Entry, excerpt: Excerpt) -> contents.Entry:
    if entry.offset not in excerpt.outcomes:
        return entry
    return replace(entry, outcome=excerpt.outcomes[entry.offset], producer_id=excerpt.producers[entry.offset])


def _neighbours(cluster: Cluster, partition: Partition) -> list[int]:
    """The partitions around this one, with itself."""
    indexes = (index for topic, index in cluster.partitions if topic == partition.topic)
    return [index for index in indexes if abs(index - partition.index) <= NEIGHBOURS]


def _wanted(request: HttpRequest) -> Wanted:
    """Raises Http404 if the address says something else."""
    offset, time = request.GET.get("offset"), request.GET.get("time")
    if offset:
        if not (offset.isascii() and offset.isdigit()) or len(offset) > OFFSET_DIGITS_MAX:
            raise Http404
        return Wanted(offset=int(offset))
    if time:
        try:
            at = datetime.fromisoformat(time)
            at = at if at.tzinfo else timezone.make_aware(at)
            return Wanted(time_ms=max(0, int(at.timestamp() * 1000)))
        except (ValueError, OverflowError):
            raise Http404 from None
    return Wanted()


async def _read(connection: Connection, partition: TopicPartition, wanted: Wanted) -> tuple[Excerpt, int | None]:
    """The records, and the offset of the one that comes nearest to what is wanted."""
    offset = wanted.offset if wanted.time_ms is None else await offset_at(connection, partition, wanted.time_ms)
    page_before = partial(before, connection, partition, count=RECORDS, with_transactions=True)
    if offset is None:
        return await page_before(None), None
    found = await page_before(offset + 1)
    if offset < found.log_start:
        # Those from the beginning on, so that there is more than one.
        found = await page_before(found.log_start + RECORDS)
        return found, found.records[0].offset if found.records else None
    return found, found.records[-1].offset if found.records else None


def _ways(excerpt: Excerpt) -> dict[str, int | None]:
    """The offsets on top of the newer and the older page; None where there is none."""
    if not excerpt.records:
        return {"newer": None, "older": None}
    first, last = excerpt.records[0].offset, getattr(excerpt.records[-1], "last", excerpt.records[-1].offset)
    return {
        "newer": min(last + RECORDS, excerpt.log_end - 1) if last < excerpt.log_end - 1 else None,
        "older": first - 1 if first > excerpt.log_start else None,
    }
