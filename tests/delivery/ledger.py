"""Compares what producers were told, and what the outbox has marked as sent, with what the brokers have stored.

Records and events are numbered in the order in which they were sent or published. Each check returns a list of problems.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from typing import NamedTuple

SHOWN = 10
# The log of one partition: the number of the record or event at each offset.
Log = Mapping[int, int]


class Report(NamedTuple):
    """A producer's delivery report. One without an `error` says that the record is stored, even if it has no `offset`."""

    number: int
    offset: int | None = None
    error: str | None = None


class Event(NamedTuple):
    """A row of the outbox."""

    number: int
    topic: str
    key: str
    is_sent: bool


def record_problems(reports: Sequence[Report], log: Log) -> list[str]:
    """Check that each record of one partition was delivered, and is stored once, in order, and at its reported offset."""
    stored = _in_order(log)
    copies = Counter(stored)
    delivered = [report for report in reports if report.error is None]
    with_offset = [report for report in delivered if report.offset is not None and report.number in copies]
    return _describe(
        {
            "reported as delivered, but lost": [report.number for report in delivered if report.number not in copies],
            "failed, although every fault was retriable": [report for report in reports if report.error is not None],
            "stored, but never reported": sorted(copies.keys() - {report.number for report in reports}),
            "stored more than once": [number for number, count in copies.items() if count > 1],
            "stored after a later record": _overtaken(stored),
            "not at the reported offset": [report.number for report in with_offset if log.get(report.offset) != report.number],
        }
    )


def event_problems(events: Sequence[Event], logs: Sequence[Log]) -> list[str]:
    """Check that each event of one topic was sent and is stored, and that the events of a key are in order.

    Duplicates are allowed. Consumers drop them by their id, so the first copy of each event decides the order.
    """
    keys = {event.number: event.key for event in events}
    stored = {number for log in logs for number in log.values()}
    by_key: dict[str, list[int]] = defaultdict(list)
    partitions: dict[str, set[int]] = defaultdict(set)
    for index, log in enumerate(logs):
        for number in filter(keys.__contains__, _in_order(log)):
            by_key[keys[number]].append(number)
            partitions[keys[number]].add(index)
    return _describe(
        {
            "marked as sent, but lost": [event.number for event in events if event.is_sent and event.number not in stored],
            "never marked as sent": [event.number for event in events if not event.is_sent],
            "stored, but never published": sorted(stored - keys.keys()),
            "stored after a later event of their key": [number for numbers in by_key.values() for number in _overtaken(numbers)],
            "keys in several partitions": [key for key, indexes in partitions.items() if len(indexes) > 1],
        }
    )


def _in_order(log: Log) -> list[int]:
    return [log[offset] for offset in sorted(log)]


def _overtaken(numbers: Iterable[int]) -> list[int]:
    """Return the numbers whose first copy directly follows the first copy of a higher one."""
    return [later for earlier, later in pairwise(dict.fromkeys(numbers)) if later < earlier]


def _describe(findings: Mapping[str, Sequence[object]]) -> list[str]:
    return [f"{len(found)} {what}: {found[:SHOWN]}" for what, found in findings.items() if found]
