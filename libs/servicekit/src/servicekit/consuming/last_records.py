"""Describes the last record that a consumer has read before a position, so that `overlap` can recognize it in the log later.

The description is stored with the position, in the same transaction. This module does not import the Kafka client.
"""

import hashlib
import time
from typing import TYPE_CHECKING, NamedTuple, Self

if TYPE_CHECKING:
    from confluent_kafka import Message

_TIME_MAX_MS = 200_000_000_000_000  # A producer can set any timestamp, and `datetime` ends with the year 9999.


class LastRecord(NamedTuple):
    """The last record before `position`. Only transaction markers and aborted records lie between it and the position.

    `digest` is empty if the log had no record at `offset`. `seen_ms` is when it was read, but not before the timestamp of any
    step so far. The consumer has read every record from the offset `origin` on, and began with that at `origin_ms`. Times count
    from 1970.
    """

    position: int
    offset: int
    digest: str
    seen_ms: int
    origin: int
    origin_ms: int

    @classmethod
    def unread(cls, position: int) -> Self:
        """Return the description for a consumer that begins at `position` now, and knows no record before it."""
        now_ms = _now_ms()
        return cls(position, position - 1, "", now_ms, position, now_ms)

    def after(self, message: "Message") -> "LastRecord":
        """Return the description for the position behind this record."""
        offset, timestamp_ms = message.offset() or 0, message.timestamp()[1]
        seen_ms = min(max(_now_ms(), timestamp_ms, self.seen_ms), _TIME_MAX_MS)
        return LastRecord(offset + 1, offset, digest_of(message), seen_ms, self.origin, self.origin_ms)

    @classmethod
    def parse(cls, text: str | None) -> Self | None:
        """Read what `to_text` has returned."""
        if not text:
            return None
        position, offset, digest, *numbers = text.split(":")
        return cls(int(position), int(offset), digest, *map(int, numbers))


def to_text(last_record: LastRecord | None) -> str:
    """Return the stored form: the fields in their order, between colons. It is empty for None."""
    return ":".join(map(str, last_record or ()))


def digest_of(message: "Message") -> str:
    """The leader epoch is part of it, because it tells two equal records apart if another leader has written the second."""
    head = repr((message.timestamp()[1], message.leader_epoch(), message.key())).encode()
    return hashlib.sha256(head + (message.value() or b"")).hexdigest()[:16]


def _now_ms() -> int:
    return time.time_ns() // 1_000_000
