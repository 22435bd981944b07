"""Finds the open dead letters in Kafka, and replays or drops them for staff.

A dead letter is a record that a consumer group could not process, copied to `<topic>.<group>.dlt`
(`servicekit.consuming.dead_letters`). It is open until a `Decision` row exists for it. A replay asks only that group's service to
process the original record again (ADR 0034). A `Cluster` is the polled state of Kafka, and an `Excerpt` some fetched records.

A log that went back gives its offsets to new letters. A decision that is older than the letter at its offset is therefore stale,
and closes nothing. A new decision deletes the stale ones below it, so in each partition the stale ones come after all others.
"""

import logging
import re
from collections import Counter, defaultdict
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from functools import partial

from django.conf import settings
from servicekit.rest.problems import Unavailable
from tinykraft_cluster.connection import Connection
from tinykraft_cluster.records import Excerpt, before
from tinykraft_cluster.values import Cluster, Partition
from tinykraft_wire.record.records import Record

from board_web.accounts.models import User
from board_web.kafka.console.brokers import ask_each, ask_leader
from board_web.kafka.console.models import Decision
from board_web.shared.clients import board

log = logging.getLogger(__name__)
SUFFIX = ".dlt"
# The page reads at most this many dead letters from each partition, and at most this many partitions.
LETTERS_MAX, PARTITIONS_MAX = 25, 30
Address = tuple[str, int, int]  # Topic, partition and offset.
# The reason begins with this if the event was decoded and its handler failed (`servicekit.consuming.failures`).
EFFECT_FAILED = "the effect failed"
_TIME_MAX_MS = 200_000_000_000_000  # A producer can set any timestamp, and `datetime` ends with the year 9999.


@dataclass(frozen=True)
class DeadLetter:
    """A dead letter. `origin` is the address of the original record. Only staff may see `reason` and the copy, `record`."""

    topic: str
    topic_id: str
    partition: int
    offset: int
    group: str
    origin: Address | None
    at_ms: int
    reason: str
    record: Record | None = None
    origin_ms: int | None = None  # The timestamp of the original record, if the letter has it.

    @property
    def handler_failed(self) -> bool:
        return self.reason.startswith(EFFECT_FAILED)

    @property
    def can_be_replayed(self) -> bool:
        return self.origin is not None and self.group in services()


def services() -> dict[str, str]:
    """Map each consumer group that supports replays to the URL of its service."""
    built_in = {
        group: getattr(settings, name) for group, name in settings.REPLAYING.items() if group not in settings.SERVICES_OFF
    }
    return built_in | settings.USERS_REPLAYING


def group_of(topic: str, groups: Iterable[str]) -> str:
    """Return the group that owns a dead letter topic. Group names may contain dots, so known groups are tried first."""
    return next((name for name in groups if topic.endswith(f".{name}{SUFFIX}")), topic.split(".")[-2])


@dataclass(frozen=True)
class _PartitionDeadLetters:
    """The offsets of a partition's dead letters, and those of them that are decided. At least one is still open."""

    partition: Partition
    offsets: range
    decided: frozenset[int]

    @property
    def newest(self) -> int:
        return next(offset for offset in reversed(self.offsets) if offset not in self.decided)


def counts(cluster: Cluster, past_ms: int | None = None) -> dict[str, int]:
    """Count the open dead letters of each group. For a snapshot of the past, `past_ms` is its time."""
    count_by_group = Counter[str]()
    for backlog in _open_partitions(cluster, past_ms):
        count_by_group[group_of(backlog.partition.topic, cluster.groups)] += len(backlog.offsets) - len(backlog.decided)
    return dict(count_by_group)


def are_counted(cluster: Cluster) -> bool:
    """Return whether `counts` misses nothing: the leader of every dead letter partition has responded."""
    return all(partition.log_end is not None for partition in cluster.partitions.values() if partition.topic.endswith(SUFFIX))


def _open_partitions(cluster: Cluster, past_ms: int | None = None) -> list[_PartitionDeadLetters]:
    """Return the partitions of dead letter topics that have a record without a decision."""
    logs = {}  # (topic id, partition index) -> the partition and the offsets that it still has.
    for partition in cluster.partitions.values():
        start, end = partition.log_start, partition.log_end
        if partition.topic.endswith(SUFFIX) and start is not None and end is not None and end > start:
            logs[partition.topic_id, partition.index] = partition, range(start, end)
    times = defaultdict[tuple[str, int], dict[int, datetime]](dict)  # For the same keys: offset -> the time of its decision.
    if logs:
        decisions = Decision.objects.filter(topic_id__in={topic_id for topic_id, _ in logs})
        if past_ms is not None:
            decisions = decisions.filter(at__lte=_time(past_ms))
        for topic_id, index, offset, at in decisions.values_list("topic_id", "partition", "offset", "at"):
            if (topic_id, index) in logs and offset in logs[topic_id, index][1]:  # Ignore deleted records.
                times[topic_id, index][offset] = at
    questions = [(_leader(logs[key][0]), partial(_stale, logs[key][0], times[key])) for key in times]
    stale = dict(zip(times, ask_each(cluster, questions), strict=True))
    backlogs = [
        _PartitionDeadLetters(partition, offsets, frozenset(times[key]).difference(stale.get(key) or ()))
        for key, (partition, offsets) in logs.items()
    ]
    return [backlog for backlog in backlogs if len(backlog.decided) < len(backlog.offsets)]


def _leader(partition: Partition) -> int:
    """No broker has the id -1, so a partition without a leader gets the response None from `ask_each`."""
    return -1 if partition.leader is None else partition.leader


async def _stale(partition: Partition, times: Mapping[int, datetime], connection: Connection) -> list[int]:
    """Return the offsets of the stale decisions, given the time of each offset's decision. This usually reads one letter."""
    stale = []
    for offset in sorted(times, reverse=True):
        excerpt = await before(connection, (partition.topic, partition.index), offset + 1, 1)
        if all(_time(record.timestamp) <= times[offset] for record in excerpt.records if isinstance(record, Record)):
            break
        stale.append(offset)
    return stale


def _time(timestamp_ms: int) -> datetime:
    return datetime.fromtimestamp(0, UTC) + timedelta(milliseconds=min(max(timestamp_ms, 0), _TIME_MAX_MS))


def newest(cluster: Cluster) -> tuple[list[DeadLetter], bool]:
    """Return the newest open dead letters of all groups, and whether every partition's leader responded."""
    backlogs = _open_partitions(cluster)[:PARTITIONS_MAX]
    responses = ask_each(cluster, [(_leader(backlog.partition), _read(backlog)) for backlog in backlogs])
    letters = [
        letter_of(backlog.partition, record, cluster.groups)
        for backlog, excerpt in zip(backlogs, responses, strict=True)
        if excerpt is not None
        for record in excerpt.records
        if isinstance(record, Record) and record.offset not in backlog.decided
    ]
    # If the cluster's state has no end offset for a partition, that partition was skipped, so the list is incomplete.
    ends = [partition.log_end for partition in cluster.partitions.values() if partition.topic.endswith(SUFFIX)]
    is_complete = bool(cluster.alive) and None not in ends and None not in responses
    return sorted(letters, key=lambda letter: letter.at_ms, reverse=True), is_complete


def _read(backlog: _PartitionDeadLetters) -> Callable[[Connection], Awaitable[Excerpt]]:
    address, end = (backlog.partition.topic, backlog.partition.index), backlog.newest + 1
    return lambda connection: before(connection, address, end, LETTERS_MAX)  # Reads the last records before `end`.


def letter_of(partition: Partition, record: Record, groups: Iterable[str]) -> DeadLetter:
    """Build a dead letter from a record, whose headers name the original record and the reason for the failure."""
    group = group_of(partition.topic, groups)
    headers = {name: (value or b"").decode("utf-8", "replace") for name, value in record.headers}
    origin_index, origin_offset = headers.get("dlt.partition", ""), headers.get("dlt.offset", "")
    origin = None
    if all(number.isascii() and number.isdigit() for number in (origin_index, origin_offset)):
        origin = partition.topic.removesuffix(f".{group}{SUFFIX}"), int(origin_index), int(origin_offset)
    address = partition.topic, partition.topic_id, partition.index, record.offset
    timestamp = headers.get("dlt.timestamp", "")
    origin_ms = int(timestamp) if re.fullmatch("-?[0-9]{1,19}", timestamp) else None
    return DeadLetter(*address, group, origin, record.timestamp, headers.get("dlt.reason", ""), record, origin_ms)


def find(cluster: Cluster, address: Address) -> DeadLetter | None:
    """Return the open or decided dead letter at this address, or None. Raises Unavailable if the leader is down."""
    topic, number, offset = address
    partition = cluster.partitions.get((topic, number))
    if partition is None or not topic.endswith(SUFFIX):
        return None
    excerpt = ask_leader(cluster, partition, lambda connection: before(connection, (topic, number), offset + 1, 1))
    if excerpt is None:
        raise Unavailable(f"the leader of {topic}-{number} does not answer")
    records = [record for record in excerpt.records if isinstance(record, Record)]
    return next((letter_of(partition, record, cluster.groups) for record in records if record.offset == offset), None)


def decision_of(letter: DeadLetter) -> Decision | None:
    """Return the decision that closed the dead letter, or None while it is open."""
    decisions = Decision.objects.filter(topic_id=letter.topic_id, partition=letter.partition)
    return decisions.filter(offset=letter.offset, at__gte=_time(letter.at_ms)).first()


def replay(cluster: Cluster, letter: DeadLetter, user: User) -> None:
    """Have the group's service process the original record again, and close the dead letter if that succeeds.

    Raises Refused with status 409 if it fails again, and Unavailable if the service is down.
    """
    assert letter.origin is not None
    topic, partition, offset = letter.origin
    board.replay(services()[letter.group], user, topic=topic, partition=partition, offset=offset, timestamp_ms=letter.origin_ms)
    _decide(cluster, letter, user, Decision.Action.REPLAY)


def drop(cluster: Cluster, letter: DeadLetter, user: User) -> None:
    """Close the dead letter without processing its record."""
    _decide(cluster, letter, user, Decision.Action.DROP)


def _decide(cluster: Cluster, letter: DeadLetter, user: User, action: Decision.Action) -> None:
    """Record the decision. This is idempotent, so a second click changes nothing. Raises Unavailable if the leader is down."""
    partition = cluster.partitions[letter.topic, letter.partition]
    decisions = Decision.objects.filter(topic_id=letter.topic_id, partition=letter.partition)
    times = dict(decisions.filter(offset__lte=letter.offset).values_list("offset", "at"))
    if (stale := ask_leader(cluster, partition, partial(_stale, partition, times))) is None:
        raise Unavailable(f"the leader of {letter.topic}-{letter.partition} does not answer")
    decisions.filter(offset__in=stale).delete()
    Decision.objects.get_or_create(
        topic_id=letter.topic_id,
        partition=letter.partition,
        offset=letter.offset,
        defaults={"topic": letter.topic, "action": action, "by": user},
    )
    # A letter from a clock that is ahead would make its own decision stale.
    decisions.filter(offset=letter.offset, at__lt=_time(letter.at_ms)).update(at=_time(letter.at_ms))
    log.info("%s of the letter %s-%d@%d by account %d", action, letter.topic, letter.partition, letter.offset, user.id)
