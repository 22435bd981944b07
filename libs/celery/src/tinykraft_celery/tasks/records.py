"""What the transport stores. A task's record has kombu's JSON envelope as its value, and needs neither key nor headers.

Headers, all optional and all text:
    deliveries   how often the task was delivered before it was written again
    due          in the delayed topic: when it is to be sent, or when a note expires, in ms since 1970
    until        of a parked task: its `due`, unless its worker's note lasts longer. It has a name of its own so
                 that a worker which knows no such leases leaves the task alone
    stored_at    of a reference: where the task is (`references`)
    level        its level of priority
    retries      in the delayed topic: Celery's count of retries
    held         in a note of kind HELD: the number
    seen         in a claim: how far the claimant had read
    id, task, reason   in the dead-letter topic

Keys of the delayed topic begin with their kind.
"""

import json
import uuid
from collections.abc import Mapping
from typing import NamedTuple

from tinykraft_wire.record.records import Header, Record

# A task that waits for its time.
TASK = b"task:"
# A task that a worker holds. The key of the worker's note follows. It is due only when that note has expired.
PARKED = b"parked:"
# A worker's note of how many tasks it holds, since brokers do not tell. It is also the lease of the tasks that it has parked.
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
        due_ms = number(record, "due") or number(record, "until")
        return cls(record.offset, due_ms / 1000, number(record, "retries"), number(record, "held"))


def due_time(rows: Mapping[bytes, Entry], key: bytes) -> float:
    """When an entry of the delayed topic is due. The note of its worker extends the time of a parked task."""
    note = rows.get(key[len(PARKED) :].partition(b"/")[0]) if key.startswith(PARKED) else None
    return max(rows[key].due, note.due if note else 0)


def parked_key(note_key: bytes) -> bytes:
    return new_key(PARKED + note_key + b"/")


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
