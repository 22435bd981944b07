"""What the transport stores. A task's record has kombu's JSON envelope as its value, and needs neither key nor headers.

Headers, all optional and all text:
    deliveries   how often the task was delivered before it was written again
    due          in the delayed topic: when it is to be sent, or when a note expires, in ms since 1970
    level        its level of priority
    retries      in the delayed topic: Celery's count of retries
    held         in a note of kind HELD: the number
    seen         in a claim: how far the claimant had read
    id, task, reason   in the dead-letter topic

Keys of the delayed topic begin with their kind.
"""

import json
import uuid
from typing import NamedTuple

from tinykraft_wire.record.records import Header, Record

# A task that waits for its time.
TASK = b"task:"
# A task that a worker holds. It is due only if the worker stops renewing it.
PARKED = b"parked:"
# A worker's note of how many tasks it holds, for observers: brokers do not tell.
HELD = b"held:"
# A sender's note that a level of priority is in use, so that workers need not poll for its topic.
LEVEL = b"level:"
# A worker's claim to send what is due.
OWNER = b"owner"
HEADER_CHARACTERS_MAX = 500


class Entry(NamedTuple):
    """A record of the delayed topic, without its value."""

    offset: int
    # In seconds since 1970.
    due: float
    retries: int
    held: int

    @classmethod
    def of(cls, record: Record) -> "Entry":
        return cls(record.offset, number(record, "due") / 1000, number(record, "retries"), number(record, "held"))


def new_key(kind: bytes = b"") -> bytes:
    return kind + uuid.uuid4().hex.encode()


def level_key(level: int) -> bytes:
    return LEVEL + b"%d" % level


def headers(**values: object) -> list[Header]:
    """Zero and empty values are left out."""
    return [(name, str(value)[:HEADER_CHARACTERS_MAX].encode(errors="replace")) for name, value in values.items() if value]


def text(record: Record, name: str) -> str:
    return next((value or b"" for key, value in record.headers if key == name), b"").decode(errors="replace")


def number(record: Record, name: str) -> int:
    """0 unless the header is a number that a record of ours could have."""
    found = text(record, name) if record.headers else ""
    return int(found) if found.isascii() and found.isdigit() and len(found) < 19 else 0


def identify(value: bytes) -> tuple[str, str]:
    """The id and the name of the task in an envelope, as far as they can be read."""
    try:
        found = json.loads(value)["headers"]
        return str(found.get("id") or ""), str(found.get("task") or "")
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return "", ""
