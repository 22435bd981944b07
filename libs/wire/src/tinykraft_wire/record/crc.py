"""Provides CRC-32C (Castagnoli), the checksum of record batches and producer snapshots, as `crc32c(data, value_so_far=0)`."""

from crc32c import crc32c

__all__ = ["Buffer", "crc32c"]

Buffer = bytes | bytearray | memoryview
