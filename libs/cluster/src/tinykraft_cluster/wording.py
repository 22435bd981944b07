"""Puts a group's progress into words, once for the console's pages and the command line.

`explain` returns sentences as English templates with typed values. A page translates each template with gettext, formats the
values in its reader's language, and links each `Place`. `plain_text` renders them for a terminal.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from tinykraft_cluster.progress import Progress
from tinykraft_cluster.samples import partition_name
from tinykraft_cluster.values import Group, Position
from tinykraft_cluster.verdicts import Cause, Status, Verdict

_MINUTE, _HOUR = 60, 3600
_NOTABLE_COMMIT_SECONDS = 3  # Commits that come sooner than this explain no visible lag.


def gettext_noop(text: str) -> str:
    """Mark a text for extraction into a message catalog, without translating it."""
    return text


STATUS_LABELS = {
    Status.CAUGHT_UP: gettext_noop("Caught up"),
    Status.CATCHING_UP: gettext_noop("Catching up"),
    Status.FALLING_BEHIND: gettext_noop("Falling behind"),
    Status.STUCK: gettext_noop("Stuck"),
    Status.REBALANCING: gettext_noop("Rebalancing"),
    Status.NO_MEMBERS: gettext_noop("No members"),
    Status.UNKNOWN: gettext_noop("Unknown"),
}
CAUSE_LABELS = {
    Cause.BLOCKED: gettext_noop("blocked at a record"),
    Cause.UNASSIGNED: gettext_noop("unassigned partition"),
    Cause.OPEN_TRANSACTION: gettext_noop("open transaction"),
    Cause.NO_COMMIT: gettext_noop("never committed"),
    Cause.RECORDS_DELETED: gettext_noop("records deleted unread"),
    Cause.OFFSET_PAST_END: gettext_noop("offset past the end"),
    Cause.TOPIC_MISSING: gettext_noop("missing topic"),
    Cause.COMMITS_STOPPED: gettext_noop("commits have stopped"),
    Cause.OFFSETS_MOVED: gettext_noop("offsets have moved"),
    Cause.COMPACTED: gettext_noop("compacted topic"),
    Cause.BUSY_MEMBER: gettext_noop("reading another partition"),
    Cause.AWAITING_COMMIT: gettext_noop("awaiting a commit"),
    Cause.MEASURING: gettext_noop("measuring the trend"),
    Cause.NO_PARTITIONS: gettext_noop("no assigned partitions"),
    Cause.NO_RESPONSE: gettext_noop("a broker does not respond"),
    Cause.CRASH_LOOP: gettext_noop("crash loop"),
    Cause.REBALANCE_STALLED: gettext_noop("the rebalance does not end"),
    Cause.REPLAY: gettext_noop("reading records again"),
    Cause.OVERLOADED_PARTITION: gettext_noop("overloaded partition"),
    Cause.STEADY_DELAY: gettext_noop("steady delay"),
    Cause.UNSUBSCRIBED: gettext_noop("no longer subscribed"),
    Cause.CONSUMER_LEFT: gettext_noop("a topic has lost its consumer"),
    Cause.OFFSETS_UNSEEN: gettext_noop("offsets may be hidden"),
}


@dataclass(frozen=True)
class Count:
    """A number of records or events, or an offset."""

    number: int

    def __str__(self) -> str:
        return f"{self.number:,}"


@dataclass(frozen=True)
class Rate:
    """Records a second, such as 0, 0.4 or 1,250."""

    per_second: float | None

    def __str__(self) -> str:
        if self.per_second is None:
            return "–"
        return f"{self.per_second:.1f}" if 0 < self.per_second < 10 else f"{self.per_second:,.0f}"


@dataclass(frozen=True)
class Duration:
    """A length of time, such as 0.4 s, 12 s, 5 min or 3 h."""

    seconds: float

    def __str__(self) -> str:
        if self.seconds >= _HOUR:
            return f"{self.seconds / _HOUR:.0f} h"
        if self.seconds >= _MINUTE:
            return f"{self.seconds / _MINUTE:.0f} min"
        return f"{self.seconds:.1f} s" if 0 < self.seconds < 10 else f"{self.seconds:.0f} s"


@dataclass(frozen=True)
class Place:
    """The place of a record in a log, to which a page links."""

    topic: str
    partition: int
    offset: int

    def __str__(self) -> str:
        return f"{partition_name(self.topic, self.partition)}, offset {self.offset}"


Value = Count | Rate | Duration | Place | str  # A string has the names of topics or of a partition. It is never markup.


@dataclass(frozen=True)
class Sentence:
    """An English template with `%(name)s` placeholders, and their values."""

    template: str
    values: Mapping[str, Value]

    def __str__(self) -> str:
        return self.template % self.values


def explain(group: Group, progress: Progress) -> list[Sentence]:
    """Return the sentences that explain a group's status.

    The first begins in lower case, because it follows the status's label and a colon. The others add details.
    """
    values = _values(progress)
    templates = [_of_cause(progress) or _of_status(group, progress), *_details(group, progress)]
    names_partition = "%(place)s" in templates[0] or "%(partition)s" in templates[0]
    if progress.trouble_at and not names_partition:
        templates.append(gettext_noop("The worst partition is %(worst)s."))
    return [Sentence(text, {name: value for name, value in values.items() if f"%({name})s" in text}) for text in templates]


def plain_text(group: Group, progress: Progress) -> str:
    """Return the explanation as one English paragraph, without the status's label."""
    return " ".join(map(str, explain(group, progress)))


def _values(progress: Progress) -> dict[str, Value]:
    """Return the value of every placeholder."""
    values: dict[str, Value] = {
        "lag": Count(progress.lag or 0),
        "produced": Rate(progress.produced_per_second),
        "consumed": Rate(progress.consumed_per_second),
        "time": Duration(progress.seconds_left or 0),
        "waited": Duration(progress.waited_seconds or 0),
        "usual": Duration(progress.commit_seconds or 0),
        "left": Duration(progress.stuck_in_seconds or 0),
        "rebalancing": Duration(progress.rebalancing_seconds or 0),
        "delay": Duration(progress.delay_seconds or 0),
        "deleted": Count(progress.deleted_unread),
        "restarts": Count(progress.restarts),
        "replayed": Count(progress.replayed),
        "lost": Count(progress.lost),
        "topics": ", ".join(progress.missing_topics),
    }
    if worst := progress.trouble_at:
        values["worst"] = partition_name(worst.topic, worst.partition)
    position = progress.cause_at or progress.stuck_at
    if position is None:
        return values
    verdict = _verdict_at(position, progress)
    return values | {
        "place": Place(position.topic, position.partition, position.next_offset),
        "topic": position.topic,
        "partition": partition_name(position.topic, position.partition),
        "offset": Count(position.committed or 0),
        "end": Count(position.log_end or 0),
        "rewinds": Count(verdict.rewinds),
        "produced_there": Rate(verdict.produced_per_second),
        "consumed_there": Rate(verdict.consumed_per_second),
    }


def _verdict_at(position: Position, progress: Progress) -> Verdict:
    verdicts = (verdict for verdict in progress.partitions if verdict.position == position)
    return next(verdicts, Verdict(position, progress.status))


# The causes that have the same sentence whatever the status is.
_SENTENCES: dict[Cause | None, str] = {
    Cause.BLOCKED: gettext_noop("for at least %(waited)s, the group has not got past the record at %(place)s."),
    Cause.CRASH_LOOP: gettext_noop(
        "for at least %(waited)s, the group has not got past the record at %(place)s, although consumers have restarted or "
        "rejoined %(restarts)s times. They may crash or exceed max.poll.interval.ms there, or at a record soon after it."
    ),
    Cause.REBALANCE_STALLED: gettext_noop(
        "a rebalance has not ended for at least %(rebalancing)s, and the record at %(place)s waits. A consumer that is blocked "
        "holds up a rebalance until its max.poll.interval.ms has passed."
    ),
    Cause.OVERLOADED_PARTITION: gettext_noop(
        "in %(partition)s, %(produced_there)s records arrive a second and the group reads %(consumed_there)s. It has most of "
        "its topic's lag, and more consumers cannot share one partition."
    ),
    Cause.STEADY_DELAY: gettext_noop("the group reads records about %(delay)s after they arrive, and this delay is steady."),
    Cause.UNSUBSCRIBED: gettext_noop("the group no longer subscribes to %(topic)s, but its committed offsets are kept."),
    Cause.CONSUMER_LEFT: gettext_noop(
        "the last consumer of %(topic)s has left the group, and the record at %(place)s waits. Start one, or delete the "
        "group's offsets in this topic if it is no longer read."
    ),
    Cause.OFFSETS_UNSEEN: gettext_noop(
        "the group has no consumer at present, and may have offsets in topics that this user may not see."
    ),
    Cause.TOPIC_MISSING: gettext_noop("the topic %(topics)s does not exist, or this user may not see it."),
    Cause.OFFSET_PAST_END: gettext_noop(
        "the committed offset %(offset)s is past the end of %(partition)s, which is %(end)s. Reset it, or records may be skipped."
    ),
    Cause.OPEN_TRANSACTION: gettext_noop(
        "an open transaction begins at %(place)s. A consumer with read_committed waits there until the producer commits or "
        "aborts it."
    ),
    Cause.UNASSIGNED: gettext_noop("the record at %(place)s waits, because its partition is assigned to no consumer."),
    Cause.OFFSETS_MOVED: gettext_noop(
        "the offsets have moved, by a reset or by a consumer that uses assign(). Further commits will show that one is running."
    ),
    Cause.COMMITS_STOPPED: gettext_noop(
        "a consumer committed without joining the group, and has stopped or is blocked at %(place)s."
    ),
    Cause.COMPACTED: gettext_noop(
        "the lag of %(lag)s counts offsets. %(partition)s is compacted, so far fewer records may be left to read."
    ),
    Cause.NO_RESPONSE: gettext_noop(
        "the lag cannot be measured while a partition's leader or the group's coordinator does not respond."
    ),
    Cause.NO_PARTITIONS: gettext_noop("no partition is assigned to the group. The topics that it subscribes to may not exist."),
    Cause.BUSY_MEMBER: gettext_noop("%(partition)s waits while its consumer reads the backlog of another partition."),
    Cause.AWAITING_COMMIT: gettext_noop(
        "the lag is %(lag)s, and the next commit in %(partition)s will show whether the group keeps up."
    ),
}


def _of_cause(progress: Progress) -> str | None:  # noqa: PLR0911 - each case is one sentence
    """Return the first sentence, or None if the cause says no more than the status does."""
    match progress.cause:
        case Cause.NO_COMMIT if progress.waited_seconds is not None:
            return gettext_noop("records arrive in %(partition)s, but the group has never committed an offset there.")
        case Cause.NO_COMMIT:
            return gettext_noop(
                "%(partition)s has records, but no committed offset. Its consumer may be blocked at the first record, or may "
                "have started at the end. A new record there will show which."
            )
        case Cause.TOPIC_MISSING if not progress.missing_topics:
            return gettext_noop("the group reads a topic that this user may not see, and Kafka does not name it.")
        case Cause.OFFSETS_UNSEEN if not progress.partitions:
            return gettext_noop("the group has no consumer at present. It has no offsets, or this user may not see its topics.")
        case Cause.UNSUBSCRIBED if progress.status == Status.UNKNOWN:
            return gettext_noop(
                "records arrive in %(partition)s, but no member subscribes to its topic. Its consumer may have died. If the "
                "topic is no longer read, delete the group's offsets in it."
            )
        case Cause.CRASH_LOOP if progress.status == Status.FALLING_BEHIND:
            return gettext_noop(
                "consumers keep restarting or rejoining, and read too little in between. They may crash or exceed "
                "max.poll.interval.ms at a record after %(place)s."
            )
        case Cause.REPLAY if progress.status == Status.STUCK:
            return gettext_noop(
                "the offset in %(partition)s has moved back %(rewinds)s times, so the group reads the same records again and "
                "again. It is now at %(place)s."
            )
        case Cause.RECORDS_DELETED if progress.status == Status.FALLING_BEHIND:
            return gettext_noop("in %(partition)s, records are deleted before the group reads them.")
        case Cause.RECORDS_DELETED if progress.deleted_unread and progress.deleted_unread == progress.lag:
            return gettext_noop("nothing is left to read.")
    return _SENTENCES.get(progress.cause)


def _of_status(group: Group, progress: Progress) -> str:  # noqa: PLR0911 - each case is one sentence
    reads_faster = (progress.consumed_per_second or 0) > (progress.produced_per_second or 0)
    match progress.status:
        case Status.CAUGHT_UP if not progress.lag:
            return gettext_noop("the group has read to the end of every partition in which it has an offset.")
        case Status.CAUGHT_UP:
            return gettext_noop("the lag of %(lag)s is only what awaits the group's next commit.")
        case Status.CATCHING_UP if progress.seconds_left is None:
            return gettext_noop("a backlog is shrinking, but the time to clear the lag of %(lag)s is not known yet.")
        case Status.CATCHING_UP:
            return gettext_noop(
                "the group reads %(consumed)s records a second and %(produced)s arrive, so the lag of %(lag)s will be gone in "
                "about %(time)s."
            )
        case Status.FALLING_BEHIND if reads_faster:
            return gettext_noop("in %(partition)s, the group reads no faster than records arrive.")
        case Status.FALLING_BEHIND:
            return gettext_noop(
                "on average, %(produced)s records arrive a second and the group reads %(consumed)s, too few to clear the lag "
                "of %(lag)s."
            )
        case Status.STUCK:
            return _SENTENCES[Cause.BLOCKED]
        case Status.REBALANCING if group.state in ("Assigning", "Reconciling"):
            return gettext_noop("some partitions are moving to other consumers, and the rest are read without interruption.")
        case Status.REBALANCING:
            return gettext_noop("consumers may stop reading until the partitions are assigned again.")
        case Status.NO_MEMBERS if progress.lag and not progress.deleted_unread:
            return gettext_noop("the group has no consumer at present, and the lag of %(lag)s stays until one commits.")
        case Status.NO_MEMBERS:
            return gettext_noop("the group has no consumer at present, but its committed offsets are kept.")
    return gettext_noop("the lag is %(lag)s, and there are too few samples to see its trend.")


def _details(group: Group, progress: Progress) -> Iterator[str]:
    if progress.status == Status.REBALANCING and progress.rebalancing_seconds:
        yield gettext_noop("The rebalance has lasted at least %(rebalancing)s.")
    if progress.is_abandoned and progress.lag:
        yield gettext_noop("No consumer has been seen lately, so the group may be abandoned.")
    if progress.deleted_unread == 1:
        yield gettext_noop("Of the lag, 1 record was deleted unread.")
    elif progress.deleted_unread:
        yield gettext_noop("Of the lag, %(deleted)s records were deleted unread.")
    if progress.lost == 1:
        yield gettext_noop("The group has lately lost about 1 record, which was deleted before it read it.")
    elif progress.lost:
        yield gettext_noop("The group has lately lost about %(lost)s records, which were deleted before it read them.")
    if progress.replayed == 1:
        yield gettext_noop("Its offsets have lately moved back by 1 record.")
    elif progress.replayed:
        yield gettext_noop("Its offsets have lately moved back by %(replayed)s records.")
    if (progress.commit_seconds or 0) >= _NOTABLE_COMMIT_SECONDS and progress.lag and group.members:
        yield gettext_noop("The group usually commits within about %(usual)s.")
    if progress.stuck_in_seconds:
        yield gettext_noop("Without a commit in the next %(left)s, it counts as stuck.")
