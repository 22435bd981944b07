"""Counts the records that a group skips because their type has no handler, which reveals a misspelt or a new type."""

import logging
from collections.abc import Iterable

from confluent_kafka import Message

from servicekit.telemetry import metrics

log = logging.getLogger(__name__)
# Any producer can make types up, so further ones are counted together, and long names are cut.
TYPES_MAX = 100
NAME_MAX = 200
OTHER = "(other)"


class SkippedTypes:
    def __init__(self, group: str) -> None:
        self._group = group
        self._known: set[tuple[str, str]] = set()

    def note(self, skipped: Iterable[tuple[Message, str]]) -> None:
        """Count records by their topic and type, and log the first one of each."""
        for message, event_type in skipped:
            topic, name = str(message.topic()), event_type[:NAME_MAX]
            if (topic, name) not in self._known and len(self._known) < TYPES_MAX:
                self._known.add((topic, name))
                log.info("the group %s has no handler for %r on %s, and skips such events", self._group, name, topic)
            metrics.count("board_skipped_events_total", self._group, topic, name if (topic, name) in self._known else OTHER)
