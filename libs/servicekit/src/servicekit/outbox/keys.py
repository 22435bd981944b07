"""The key of a record, which is its event's subject, and what the column `key` holds of it.

The column is short and indexed. A subject that does not fit is stored as a hash, and is read from the event when it is sent.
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
    """Equal for the rows of one subject. Earlier releases stored a long subject whole on SQLite."""
    return for_column(row.key) if len(row.key) > KEY_LENGTH_MAX else row.key
