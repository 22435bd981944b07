"""Test helpers that flatten responses and log reads, which may refer to file slices, into plain bytes."""

from collections.abc import Sequence
from typing import Any

from tinykraft.log.file_slice import Batches, FileSlice


def sent_bytes(parts: Sequence[Any]) -> bytes:
    """Join the encoded parts of a response, reading those that are file slices."""
    return b"".join(part.read() if isinstance(part, FileSlice) else bytes(part) for part in parts)


def content(batches: Batches | None) -> bytes:
    """Return the bytes of batches read from a log; empty for None."""
    return sent_bytes([batches] if batches is not None else [])
