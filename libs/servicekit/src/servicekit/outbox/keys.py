"""Converts between an event's subject (the id of what it is about), the outbox's column `key`, and the Kafka record's key.

The record's key is always the subject. A subject that does not fit the column is hashed there, and is read back from the event.
"""

import hashlib
import json

from servicekit.outbox.models import KEY_LENGTH_MAX, OutboxEvent

_HASHED = "(hash)"


def for_column(subject: str) -> str:
    # PostgreSQL cannot store NUL in a text.
    if len(subject) <= KEY_LENGTH_MAX and "\0" not in subject and not subject.startswith(_HASHED):
        return subject
    return _HASHED + hashlib.blake2b(subject.encode(), digest_size=20).hexdigest()


def for_record(row: OutboxEvent) -> bytes:
    subject: str = json.loads(bytes(row.value))["subject"] if row.key.startswith(_HASHED) else row.key
    return subject.encode()


def for_order(row: OutboxEvent) -> str:
    """Return the key that groups a subject's rows to keep their order. Earlier releases left long subjects unhashed on SQLite."""
    return for_column(row.key) if len(row.key) > KEY_LENGTH_MAX else row.key
