"""Snowflake ids: 64-bit ids that increase with time, and that the processes of a service generate without coordination.

Layout: 41 bits of milliseconds since 2024, 10 bits of worker number, 12 bits of sequence. See `generator`.
"""

from datetime import UTC, datetime, timedelta

EPOCH = datetime(2024, 1, 1, tzinfo=UTC)
TIME_BITS, WORKER_BITS, SEQUENCE_BITS = 41, 10, 12
# An imported thing's id ends in these 16 bits. A generated one would have to be the 4,095th of its process in one millisecond.
IMPORT_MARK, IMPORT_STEP = 0xFFFE, 1 << 16


def made_at(snowflake: int) -> datetime:
    return EPOCH + timedelta(milliseconds=snowflake >> (WORKER_BITS + SEQUENCE_BITS))


def first_imported_id(time: datetime) -> int:
    """Return the lowest imported id of a time. Until 2024-01-20 it counts seconds since 1970, so older ids sort by time too."""
    ticks = max((time - EPOCH) // timedelta(milliseconds=1), int(time.timestamp()))
    return ticks << (WORKER_BITS + SEQUENCE_BITS) | IMPORT_MARK


def is_imported(snowflake: int | str) -> bool:
    return int(snowflake) % IMPORT_STEP == IMPORT_MARK
