"""Decides where the inbox begins to read a topic for which it has no position (next offset) yet: the setting INBOX_START.

A stored position always wins, so the setting has no effect on a topic that the inbox has read before. `manage.py inbox_positions`
moves such a position, to the same kinds of places.
"""

import logging
from collections.abc import Collection, Iterable, Sequence
from contextlib import closing
from datetime import datetime

from confluent_kafka import KafkaException
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.utils import timezone

from servicekit.consuming.committed_offsets import CommittedOffsets
from servicekit.consuming.positions import DependencyDown, Partition
from servicekit.consuming.subscriptions import is_pattern, is_unwanted_dead_letter_topic, matches
from servicekit.consuming.topics import Topics
from servicekit.inbox.models import ConsumedPosition, database
from servicekit.inbox.outages import guarded
from servicekit.inbox.positions import TablePositions
from servicekit.runtime import kafka_config
from servicekit.runtime.project import kafka_options

log = logging.getLogger(__name__)
EARLIEST, COMMITTED, LATEST = NAMES = ("earliest", "committed", "latest")
COMMITTED_TIMEOUT_SECONDS = 5.0
Start = str | datetime  # One of NAMES, or an aware time.


def parse_start(value: object) -> Start:
    """Return one of NAMES, or a time from a `datetime` or from ISO 8601. Raises ValueError, which says what is allowed.

    A time without a zone is in the project's TIME_ZONE.
    """
    if isinstance(value, str) and value.strip().lower() in NAMES:
        return value.strip().lower()
    try:
        time = value if isinstance(value, datetime) else datetime.fromisoformat(str(value).strip().upper())
    except ValueError:
        raise ValueError(f"it must be {', '.join(NAMES)} or a time such as 2027-03-01T09:00Z, found {value!r}") from None
    time = time if timezone.is_aware(time) else timezone.make_aware(time, timezone.get_default_timezone())
    if time > datetime.now(time.tzinfo):
        raise ValueError(f"the time {time.isoformat()} is in the future; `latest` begins at the present end")
    return time


def configured_start() -> Start | None:
    """Return INBOX_START, or None if the project has not chosen. Raises ImproperlyConfigured if it is invalid."""
    value = getattr(settings, "INBOX_START", None)
    try:
        return None if value is None else parse_start(value)
    except ValueError as error:
        raise ImproperlyConfigured(f"the setting INBOX_START: {error}") from None


class Places:
    """Looks up offsets in the topics of a group's `subscription`. Every method raises KafkaException if a request fails."""

    def __init__(self, bootstrap_servers: str, group: str, subscription: Sequence[str]) -> None:
        self._bootstrap_servers, self._group, self._subscription = bootstrap_servers, group, subscription
        self.topics = Topics(bootstrap_servers, group)

    def partitions(self) -> list[Partition]:
        """Return the partitions of the subscribed topics that exist."""
        names = set(self._subscription)
        if any(map(is_pattern, names)):
            matching = {topic for topic in self.topics.names() if any(matches(name, topic) for name in names)}
            names = {topic for topic in matching if not is_unwanted_dead_letter_topic(topic, self._group, self._subscription)}
        existing = self.topics.describe(names) if names else {}
        return sorted((name, number) for name, topic in existing.items() for number in range(topic.partitions))

    def committed(self, partitions: Collection[Partition]) -> dict[Partition, int]:
        """Return the group's committed offsets in those of the partitions that have one."""
        client_settings = {"bootstrap.servers": self._bootstrap_servers, **kafka_options(), **kafka_config.for_consumer()}
        with closing(CommittedOffsets(self._group, client_settings | {"log_level": 0})) as offsets:
            found = offsets.read(sorted({topic for topic, _ in partitions}), COMMITTED_TIMEOUT_SECONDS)
        return {partition: found[partition] for partition in partitions if partition in found}

    def offsets(self, partitions: Collection[Partition], start: Start) -> dict[Partition, int]:
        """Return where `start` is in each partition. For COMMITTED, those without a committed offset are left out."""
        if start == COMMITTED:
            return self.committed(partitions)
        # The ends come first. A record that arrives during the search by time then lies behind them, and is not skipped.
        ranges = self.topics.committed_ranges(partitions)
        if isinstance(start, datetime):
            found = self.topics.offsets_at(partitions, start)
            return {partition: min(found.get(partition, offsets.stop), offsets.stop) for partition, offsets in ranges.items()}
        return {partition: offsets.start if start == EARLIEST else offsets.stop for partition, offsets in ranges.items()}


class StartingPositions(TablePositions):
    """The inbox's positions, of which new ones begin at `start`. Without it they begin at the start of the log."""

    def __init__(self, bootstrap_servers: str, group: str, subscription: Sequence[str], start: Start | None) -> None:
        super().__init__()
        self._bootstrap_servers, self._group, self._subscription, self._start = bootstrap_servers, group, subscription, start

    def adopt(self) -> None:
        """For LATEST, store the present ends of each topic or pattern that the inbox subscribes to for the first time.

        A partition or a topic that appears later is thus read from its beginning. Kafka's `auto.offset.reset=latest` would skip
        the records that it got before the consumer noticed it.
        """
        if self._start != LATEST:
            return
        with guarded():
            known_topics = set(ConsumedPosition.objects.using(database()).values_list("topic", flat=True))
        if new_names := [name for name in self._subscription if not any(matches(name, topic) for topic in known_topics)]:
            try:
                places = Places(self._bootstrap_servers, self._group, new_names)
                partitions = places.partitions()
                ends = places.offsets(partitions, LATEST) if partitions else {}
            except KafkaException as error:
                raise _no_start(error) from error
            # A name without a topic gets a position too, so that it is not new any more when its topic appears.
            missing_names = [name for name in new_names if not any(matches(name, topic) for topic, _ in ends)]
            self._store_new(ends | {(name, 0): 0 for name in missing_names})

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        """Look up other starts when a partition is assigned, because a former consumer may commit until then."""
        wanted = list(partitions)
        new_partitions = [partition for partition, position in self.positions(wanted).items() if position is None]
        if new_partitions and self._start is None:
            self._warn_of_committed_offsets(new_partitions)
        elif new_partitions and self._start not in (None, EARLIEST, LATEST):
            try:
                offsets = self._places().offsets(new_partitions, self._start)
            except KafkaException as error:
                raise _no_start(error) from error
            if uncommitted := ", ".join(
                f"{topic}-{number}" for topic, number in new_partitions if (topic, number) not in offsets
            ):
                log.warning(
                    "the group %s has no committed offset in %s, so reading begins at the start", self._group, uncommitted
                )
            self._store_new(offsets)
        return super().begin(wanted)

    def _places(self) -> Places:
        """Its clients cost threads and connections, and are rarely needed, so they are not kept."""
        return Places(self._bootstrap_servers, self._group, self._subscription)

    def _store_new(self, offsets: dict[Partition, int]) -> None:
        """Store positions in one statement. Those that another worker has stored meanwhile stay."""
        rows = [ConsumedPosition(topic=topic, partition=number, next=offset) for (topic, number), offset in offsets.items()]
        with guarded():
            ConsumedPosition.objects.using(database()).bulk_create(rows, ignore_conflicts=True)

    def _warn_of_committed_offsets(self, partitions: Collection[Partition]) -> None:
        """The warning lists the offsets, because the consumer is about to replace them with its own positions."""
        try:
            committed = self._places().committed(partitions)
        except KafkaException as error:
            log.info("the committed offsets of the group %s are not known: %s", self._group, error)
            return
        if ignored := ", ".join(f"{topic}-{number} at {offset}" for (topic, number), offset in committed.items() if offset):
            log.warning(
                "the inbox reads from the beginning, and replaces the committed offsets of the group %s: %s. To take over a "
                'group, set INBOX_START = "committed" before the first start; `manage.py inbox_positions` moves a position now',
                self._group,
                ignored,
            )


def _no_start(error: KafkaException) -> DependencyDown:
    return DependencyDown(f"no broker tells the offsets for INBOX_START: {error.args[0].str()}")
