"""Snowflake ids: 64-bit ids that increase with time, and that the processes of a service generate without coordination.

Layout: 41 bits of milliseconds since 2024, 10 bits of worker number, 12 bits of sequence. See `generator`.
"""

from datetime import UTC, datetime, timedelta

EPOCH = datetime(2024, 1, 1, tzinfo=UTC)
TIME_BITS, WORKER_BITS, SEQUENCE_BITS = 41, 10, 12


def made_at(snowflake: int) -> datetime:
    return EPOCH + timedelta(milliseconds=snowflake >> (WORKER_BITS + SEQUENCE_BITS))
