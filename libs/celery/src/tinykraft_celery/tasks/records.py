"""The format of the transport's Kafka records. A task's value is kombu's JSON envelope. All headers are optional text:

    deliveries   how often the task was delivered before this record was written
    due          in the delayed topic: when a task is to be sent or a lease expires, in ms since 1970
    until        replaces `due` for an offloaded task, which is due only when its lease has ended
    stored_at    where the task is, if it was too large to be copied into this record (`references.py`)
    checksum     with `stored_at`: the CRC-32 of that task
    level        the task's priority level
    retries      in the delayed topic: Celery's count of retries
    held         in a lease: the number of tasks that the worker holds
    seen         in a scheduler's claim: the offset up to which it had read the delayed topic
    id, task, reason   in the dead-letter topic

Each queue has a compacted "delayed" topic, where a key's prefix is the kind of the record. A worker "offloads" a long task by
copying it there and acknowledging the original. The copy is sent to the queue again if the worker's lease record expires.
"""

import json
import uuid
from collections.abc import Mapping
from typing import NamedTuple

from tinykraft_wire.record.records import Header, Record

TASK = b"task:"  # A task with a countdown or an ETA.
# The copy of an offloaded task (`in_flight.py`). The whole key is `parked:<key of the lease>/<random id>`.
OFFLOADED = b"parked:"
# A worker's lease on its offloaded tasks. It also has the number of tasks that the worker holds, which brokers do not report.
HELD = b"held:"
LEVEL = b"level:"  # Announces that a priority level is in use, so that workers need not poll for its topic.
OWNER = b"owner"  # A worker's claim to be the one that sends the due tasks (`scheduler.py`).
HEADER_CHARACTERS_MAX = 500


class Entry(NamedTuple):
    """A record of the delayed topic, without its value."""

    offset: int
    due: float  # In seconds since 1970.
    retries: int
    held: int

    @classmethod
    def of(cls, record: Record) -> "Entry":
        due_ms = number(record, "due") or number(record, "until")
        return cls(record.offset, due_ms / 1000, number(record, "retries"), number(record, "held"))


def due_time(rows: Mapping[bytes, Entry], key: bytes) -> float:
    """Return when an entry of the delayed topic is due. For an offloaded task, its worker's lease extends that time."""
    lease = rows.get(key[len(OFFLOADED) :].partition(b"/")[0]) if key.startswith(OFFLOADED) else None
    return max(rows[key].due, lease.due if lease else 0)


def offload_key(lease_key: bytes) -> bytes:
    return new_key(OFFLOADED + lease_key + b"/")


def new_key(kind: bytes = b"") -> bytes:
    return kind + uuid.uuid4().hex.encode()


def level_key(level: int) -> bytes:
    return LEVEL + b"%d" % level


def headers(**values: object) -> list[Header]:
    """Encode record headers, leaving out zero and empty values."""
    return [(name, str(value)[:HEADER_CHARACTERS_MAX].encode(errors="replace")) for name, value in values.items() if value]


def text(record: Record, name: str) -> str:
    return next((value or b"" for key, value in record.headers if key == name), b"").decode(errors="replace")


def number(record: Record, name: str) -> int:
    """Return a header as an integer, or 0 if it is missing or not a valid number."""
    found = text(record, name) if record.headers else ""
    return int(found) if found.isascii() and found.isdigit() and len(found) < 19 else 0  # fits into 64 bits


def identify(value: bytes) -> tuple[str, str]:
    """Return the id and the name of the task in an envelope, or empty strings if it cannot be parsed."""
    try:
        found = json.loads(value)["headers"]
        return str(found.get("id") or ""), str(found.get("task") or "")
    except (ValueError, LookupError, TypeError, AttributeError, RecursionError):
        return "", ""
