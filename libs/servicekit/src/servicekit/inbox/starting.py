"""Decides where the inbox begins to read a topic for which it has no position (next offset) yet: the setting INBOX_START.

A stored position always wins, so the setting has no effect on a topic that the inbox has read before. `manage.py inbox_positions`
moves such a position, to the same kinds of places.
"""

import logging
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import closing
from datetime import datetime

from confluent_kafka import KafkaException
from django.conf import settings
from django.core.exceptions import ImproperlyConfigured
from django.utils import timezone

from servicekit.config import kafka_config
from servicekit.config.project import kafka_options
from servicekit.consuming.committed_offsets import CommittedOffsets
from servicekit.consuming.positions import DependencyDown, Partition, StartRefused
from servicekit.consuming.subscriptions import is_pattern, is_unwanted_dead_letter_topic, matches
from servicekit.consuming.topics import Topics
from servicekit.inbox import ownership
from servicekit.inbox.outages import guarded
from servicekit.inbox.positions import TablePositions

log = logging.getLogger(__name__)
EARLIEST, COMMITTED, LATEST = NAMES = ("earliest", "committed", "latest")
COMMITTED_TIMEOUT_SECONDS = 5.0
PLACES_SHOWN = 10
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


def configured_start(group: str, all_groups: Collection[str]) -> Start | None:
    """Return INBOX_START for a group, or None if the project has not chosen. Raises ImproperlyConfigured if it is invalid."""
    value = getattr(settings, "INBOX_START", None)
    if isinstance(value, Mapping):
        if unknown := [str(name) for name in value if name not in all_groups]:
            raise ImproperlyConfigured(f"the setting INBOX_START names {unknown[0]}, but the groups are {', '.join(all_groups)}")
        value = value.get(group)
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
    """The positions of a worker, of which new ones begin at `start`. Without it they begin at the start of the log.

    `adopt` and `begin` raise StartRefused if another project uses the group, or if `start` is needed and missing.
    """

    def __init__(self, store: TablePositions, bootstrap_servers: str, subscription: Sequence[str], start: Start | None) -> None:
        super().__init__(store.group, store.declared)
        self._bootstrap_servers, self._subscription, self._start = bootstrap_servers, subscription, start

    def client_id(self) -> str:
        return ownership.client_id(self.stored_group)

    def adopt(self) -> None:
        """Look for another project before the consumer joins, so that a refusal does not disturb that project."""
        super().adopt()
        ownership.refuse_shared_group(self._bootstrap_servers, self.stored_group)
        if self._start == LATEST:
            self.store_latest()

    def store_latest(self) -> None:
        """Store the present ends of each topic or pattern that the group subscribes to for the first time.

        A partition or a topic that appears later is thus read from its beginning. Kafka's `auto.offset.reset=latest` would skip
        the records that it got before the consumer noticed it.
        """
        with guarded():
            known_topics = set(self.rows().values_list("topic", flat=True))
        if new_names := [name for name in self._subscription if not any(matches(name, topic) for topic in known_topics)]:
            try:
                places = Places(self._bootstrap_servers, self.group, new_names)
                partitions = places.partitions()
                ends = places.offsets(partitions, LATEST) if partitions else {}
            except KafkaException as error:
                raise _no_start(error) from error
            # A name without a topic gets a position too, so that it is not new any more when its topic appears.
            missing_names = [name for name in new_names if not any(matches(name, topic) for topic, _ in ends)]
            self.store_new(ends | {(name, 0): 0 for name in missing_names})

    def begin(self, partitions: Iterable[Partition]) -> dict[Partition, int]:
        """Look up other starts when a partition is assigned, because a former consumer may commit until then."""
        wanted = list(partitions)
        new_partitions = [partition for partition, position in self.positions(wanted).items() if position is None]
        ownership.refuse_shared_group(self._bootstrap_servers, self.stored_group)  # Two projects may have joined at once.
        if new_partitions and self._start is None:
            self._refuse_committed_offsets(new_partitions)
        elif new_partitions and self._start not in (None, EARLIEST, LATEST):
            offsets = self._offsets(new_partitions, self._start)
            if uncommitted := ", ".join(
                f"{topic}-{number}" for topic, number in new_partitions if (topic, number) not in offsets
            ):
                log.warning("the group %s has no committed offset in %s, so reading begins at the start", self.group, uncommitted)
            self.store_new(offsets)
        return super().begin(wanted)

    def _offsets(self, partitions: Collection[Partition], start: Start) -> dict[Partition, int]:
        try:
            # The clients of `Places` cost threads and connections, and are rarely needed, so they are not kept.
            return Places(self._bootstrap_servers, self.group, self._subscription).offsets(partitions, start)
        except KafkaException as error:
            raise _no_start(error) from error

    def _refuse_committed_offsets(self, partitions: Sequence[Partition]) -> None:
        """Whether the events before a committed offset have had their effect in this database is for the project to say."""
        committed = self._offsets(partitions, COMMITTED)
        # A worker stores a position before it commits it, so the positions are read last.
        unknown = [partition for partition, position in self.positions(partitions).items() if position is None]
        if places := [f"{topic}-{number} at {offset}" for topic, number in unknown if (offset := committed.get((topic, number)))]:
            raise StartRefused(
                f"the group {self.group} has committed offsets ({', '.join(places[:PLACES_SHOWN])}), but this database has no "
                'position there. Set INBOX_START = "committed" to go on from them, or "earliest" to handle all events again, '
                "as after the loss of the database. If the group is another project's, give ours a name of its own, with "
                "SERVICE, INBOX_GROUP or `group=`. Then restart the worker"
            )


def _no_start(error: KafkaException) -> DependencyDown:
    return DependencyDown(f"no broker tells the offsets for INBOX_START: {error.args[0].str()}")
