"""Chooses the partition for a key as Kafka's Java client does, and librdkafka with its murmur2 partitioners.

A group or a transaction has its coordinator by another hash.
"""

import struct

SEED = 0x9747B28C
MULTIPLIER = 0x5BD1E995
ROTATION = 24
MASK = 0xFFFFFFFF


def murmur2(data: bytes) -> int:
    """Return the unsigned 32-bit MurmurHash2 (Austin Appleby) of the data, with Kafka's seed."""
    length = len(data)
    whole = length - length % 4
    hashed = SEED ^ length
    for position in range(0, whole, 4):
        part = int.from_bytes(data[position : position + 4], "little") * MULTIPLIER & MASK
        part = (part ^ part >> ROTATION) * MULTIPLIER & MASK
        hashed = hashed * MULTIPLIER & MASK ^ part
    if whole < length:
        hashed = (hashed ^ int.from_bytes(data[whole:], "little")) * MULTIPLIER & MASK
    hashed = (hashed ^ hashed >> 13) * MULTIPLIER & MASK
    return hashed ^ hashed >> 15


def partition_for_key(key: bytes, partition_count: int) -> int:
    """Return the partition of a key: its murmur2 hash without the sign bit, modulo the number of partitions."""
    return (murmur2(key) & 0x7FFFFFFF) % partition_count


def partition_for_coordinator(key: str, partition_count: int) -> int:
    """Return the partition of an internal topic that stores a group id or transactional id, by Java's string hash."""
    hashed = 0
    for (unit,) in struct.iter_unpack(">H", key.encode("utf-16-be", "surrogatepass")):
        hashed = (hashed * 31 + unit) & MASK
    signed = hashed - 2**32 if hashed >= 2**31 else hashed
    # -2**31 has no absolute value in a Java int, so Kafka's ``Utils.abs`` returns 0 for it.
    return 0 if signed == -(2**31) else abs(signed) % partition_count
