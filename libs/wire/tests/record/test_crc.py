"""Tests the CRC-32C of Kafka record batches against its published check value and a bit-by-bit implementation."""

import random

from tinykraft_wire.record.crc import crc32c

POLYNOMIAL = 0x82F63B78


def bit_by_bit(data: bytes, value: int = 0) -> int:
    value ^= 0xFFFFFFFF
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ (POLYNOMIAL if value & 1 else 0)
    return value ^ 0xFFFFFFFF


def test_checksum_of_123456789_is_the_published_check_value() -> None:
    assert crc32c(b"123456789") == 0xE3069283
    assert crc32c(b"") == 0


def test_checksum_matches_a_bitwise_implementation_and_can_be_computed_in_parts() -> None:
    rng = random.Random(1)
    for size in (1, 7, 8, 63, 64, 65, 1000):
        data = rng.randbytes(size)
        cut = rng.randrange(size + 1)
        assert crc32c(data) == bit_by_bit(data)
        assert crc32c(memoryview(data)[cut:], crc32c(bytearray(data[:cut]))) == crc32c(data)
