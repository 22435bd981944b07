"""Chooses partitions so that a key stays in its partition when its topic gets more of them (ADR 0094).

Kafka's clients hash a key modulo the present number of partitions, so adding partitions moves most keys. Here a key is a
snowflake id, which contains its creation time, and is hashed modulo the number that was in force when the id was made.
HISTORY_TOPIC has two kinds of records. A period sets the number for new ids, and begins a minute after it was written, so that
every producer reads it in time. An announcement names a higher number before the partitions are added. So if a topic has more
partitions than were announced, the history has lost records.
"""

import json
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NamedTuple

from tinykraft_wire.client.partitioner import partition_for_key

from servicekit.ids import made_at

HISTORY_TOPIC = "partition-history"
DEFAULT_PARTITIONS = 3  # Topics with up to this many partitions need no history.
# An id that is further ahead of the clock was not made by a generator, so its time means nothing.
FUTURE_SECONDS = 24 * 3600
_ID_DIGITS_MAX = 19


class Period(NamedTuple):
    """A record of the history: ids that are made from `from_ms` on, in Unix time, are spread over `partitions` partitions."""

    from_ms: int
    partitions: int


@dataclass
class History:
    """The contents of HISTORY_TOPIC: its periods, oldest first, and the latest announced number of partitions."""

    has_beginning: bool = True  # No early period is lost: the records start at offset 0, or a period applies to all ids.
    periods: list[Period] = field(default_factory=list)
    announced: int = DEFAULT_PARTITIONS

    def add(self, value: bytes | None) -> None:
        """Apply the next record: a period, or an announcement such as `{"raising_to": 6}`."""
        if period := parse_period(value):
            self.periods.append(period)
            self.announced = period.partitions
            self.has_beginning |= period.from_ms == 0
        else:
            with suppress(ValueError, LookupError, TypeError, OverflowError):
                self.announced = max(self.announced, int(json.loads(value or b"")["raising_to"]))


def partition_of(key: bytes, history: Sequence[Period], initial: int) -> int:
    """Return the key's partition. `initial` is the number of partitions before the first period."""
    # A key that is no plausible id counts as made at time 0. The newest period that had begun by then applies.
    made_seconds = made_at(int(key)).timestamp() if key.isdigit() and len(key) <= _ID_DIGITS_MAX else 0
    made_ms = round(made_seconds * 1000) if made_seconds < time.time() + FUTURE_SECONDS else 0
    partition_count = next((period.partitions for period in reversed(history) if period.from_ms <= made_ms), initial)
    return partition_for_key(key, partition_count)


def parse_period(value: bytes | None) -> Period | None:
    """Return None for a record that is not a period. Every producer skips a malformed one, so all choose the same partitions."""
    try:
        fields = json.loads(value or b"")
        period = Period(int(fields["from_ms"]), int(fields["partitions"]))
    except (ValueError, LookupError, TypeError, OverflowError):
        return None
    return period if period.partitions > 0 else None
