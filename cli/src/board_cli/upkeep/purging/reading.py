"""Reads the Kafka log for the purge, which erases deleted content: where there is any, and which dead letters must stay."""

import json

from confluent_kafka import Message

from board_cli.running.clients.records import Ranges, records
from board_cli.upkeep.purging.cluster import Offsets

# After an event whose type has one of these suffixes, the log may contain a text or name that the databases no longer have. The
# edit of a hidden post is published as `article.hidden`.
REPLACING = (".updated", ".deleted", ".hidden")
# Marker events of `servicekit.upkeep.republishing`, in which a service resends its state. INCOMPLETE, or BEGAN with a "fault",
# means that the log was lost, cut or refilled after a restore. Such a log may lack delete events, so it counts as having some.
INCOMPLETE, BEGAN = "log.incomplete", "log.republish-began"
# These events start no purge, but leave with the next one: a withdrawn like names its member, and a decision has a reason.
OBSOLETE = (".unliked", ".decided")
# Only the event types of these topics are known. The topic of a user's own service may name its deletions otherwise.
KNOWN_TOPICS = ("article-topic", "comment-topic", "user-topic")
KEYS_MAX = 10_000  # With deletions under more keys than this, every partition counts as stale.


def has_deletions(bootstrap_servers: str, ranges: Ranges) -> bool:
    """Return whether an event in these ranges deletes or replaces content. Edits and repairs count, republished events do not.

    Raises CliError if the brokers send nothing for too long, and KafkaException if they report an error.
    """
    return any(map(_replaces, records(bootstrap_servers, ranges)))


def stale_partitions(bootstrap_servers: str, ranges: Ranges) -> set[tuple[str, int]]:
    """Return the partitions that may hold deleted or replaced content in these ranges. Raises as `has_deletions` does."""
    stale, keys = set(), set()
    for message in records(bootstrap_servers, ranges):
        if _replaces(message, REPLACING + OBSOLETE):
            stale.add(_partition(message))
            keys.add((message.topic(), message.key()))
            if len(keys) > KEYS_MAX:
                return set(ranges)
    # A text has the same key as its deletion, but another partition if the key has moved, as after a lost partition history.
    topics = {topic for topic, _ in stale}
    others = {partition: offsets for partition, offsets in ranges.items() if partition[0] in topics and partition not in stale}
    moved = (message for message in records(bootstrap_servers, others) if (message.topic(), message.key()) in keys)
    return stale.union(map(_partition, moved))


def _partition(message: Message) -> tuple[str, int]:
    return str(message.topic()), message.partition() or 0


def _replaces(message: Message, suffixes: tuple[str, ...] = REPLACING) -> bool:
    try:
        event = json.loads(message.value() or b"")
        if event["type"] == INCOMPLETE or (event["type"] == BEGAN and "fault" in event["data"]):
            return True
        return bool(event["type"].endswith(suffixes)) and not event.get("republished")
    except (ValueError, KeyError, TypeError, AttributeError, RecursionError):
        return False


def origin(letter: Message) -> tuple[str, int, int] | None:
    """Return the topic, partition and offset of a dead letter's record, or None if its headers do not tell them."""
    try:
        headers = {name: value.decode() for name, value in dict(letter.headers() or ()).items() if isinstance(value, bytes)}
        return headers["dlt.topic"], int(headers["dlt.partition"]), int(headers["dlt.offset"])
    except (KeyError, ValueError, SystemError):
        return None


def is_about_kept_record(letter: Message, cuts: Offsets) -> bool:
    """Return whether a dead letter's original record stays in the log. `cuts` has the first offset that each partition keeps."""
    if (position := origin(letter)) is None:
        return False
    topic, partition, offset = position
    return (topic, partition) in cuts and offset >= cuts[topic, partition]
