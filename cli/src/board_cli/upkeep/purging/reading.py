"""Reads the Kafka log for the purge, which erases deleted content: whether there is any, and which dead letters must stay."""

import json

from confluent_kafka import Message

from board_cli.clients.records import POLL_SECONDS, QUEUE_KILOBYTES, TIMEOUT_SECONDS, Ranges, records  # noqa: F401 - old API
from board_cli.upkeep.purging.cluster import Offsets

# After an event whose type has one of these suffixes, the log may contain a text or name that the databases no longer have. The
# edit of a hidden post is published as `article.hidden`.
REPLACING = (".updated", ".deleted", ".hidden")
# Marker events of `servicekit.upkeep.republishing`, in which a service resends its state. INCOMPLETE, or BEGAN with a "fault",
# means that the log was lost, cut or refilled after a restore. Such a log may lack delete events, so it counts as having some.
INCOMPLETE, BEGAN = "log.incomplete", "log.republish-began"


def has_deletions(bootstrap_servers: str, ranges: Ranges) -> bool:
    """Return whether an event in these ranges deletes or replaces content. Edits and repairs count, republished events do not.

    Raises CliError if the brokers send nothing for too long, and KafkaException if they report an error.
    """
    return any(map(_replaces, records(bootstrap_servers, ranges)))


def _replaces(message: Message) -> bool:
    try:
        event = json.loads(message.value() or b"")
        if event["type"] == INCOMPLETE or (event["type"] == BEGAN and "fault" in event["data"]):
            return True
        return bool(event["type"].endswith(REPLACING)) and not event.get("republished")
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
