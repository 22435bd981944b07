"""Replaces the library `crc32c` in the browser playground. Long data goes to the much faster JavaScript in `engine.js`."""

try:
    from checksums import crc32c as _by_worker
    from pyodide.ffi import to_js
except ImportError:  # under Node, where the page is built, and in tests
    to_js = _by_worker = None

POLYNOMIAL = 0x82F63B78  # Castagnoli's polynomial, with its bits reversed.
MASK = 0xFFFFFFFF
# A call into JavaScript takes as long as computing this many bytes in Python.
SHORT_BYTES = 50


def _entry(value: int) -> int:
    for _ in range(8):
        value = (value >> 1) ^ (POLYNOMIAL if value & 1 else 0)
    return value


TABLE = [_entry(value) for value in range(256)]


def crc32c(data: bytes | bytearray | memoryview, value: int = 0) -> int:
    """Return the CRC-32C of `data`. `value` is the checksum of the data before it."""
    if _by_worker is not None and len(data) > SHORT_BYTES:
        return int(_by_worker(to_js(bytes(data)), value))
    found, table = value ^ MASK, TABLE
    for byte in bytes(data):
        found = table[(found ^ byte) & 255] ^ (found >> 8)
    return found ^ MASK
