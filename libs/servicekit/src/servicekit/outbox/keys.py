"""Converts between an event's subject, the outbox's column `key`, and the key of the Kafka record, which is always the subject.

A subject that is too long for the column is stored there as a hash, and is read from the event itself when the row is sent.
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
    """Return a value that is equal for all rows of one subject. On SQLite, earlier releases stored long subjects unhashed."""
    return for_column(row.key) if len(row.key) > KEY_LENGTH_MAX else row.key
