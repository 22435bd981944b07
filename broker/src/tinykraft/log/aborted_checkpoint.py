"""Maintains `txnindex-checkpoint`, by which recovery detects that a transaction index is missing, torn or damaged.

A segment's transaction index (`segment.aborted`) lists its aborted transactions. In Kafka's format it has no checksum, and a lost
one looks like a segment without aborts, so consumers would be given aborted records. A log that has had a transaction therefore
records each segment's size and the checksum of its index. A segment that differs from its entry is indexed again, whoever changed
it. A lost checkpoint costs time, never data. Apache Kafka ignores this file (docs/adr/0055).
"""

from collections.abc import Iterable, Sequence

from tinykraft.log.checkpoints import encode_lines, read_lines
from tinykraft.log.file_names import ABORTED_CHECKPOINT
from tinykraft.log.segment import Segment
from tinykraft.storage.port import ReadError, Storage


class AbortedCheckpoint:
    """The checkpoint of the log with these `segments`. It is written only if the log has had a transaction (`is_kept`)."""

    __slots__ = ("_directory", "_segments", "_storage", "is_kept")

    def __init__(self, storage: Storage, directory: str, segments: Sequence[Segment], *, is_kept: bool) -> None:
        self._storage = storage
        self._directory = directory
        self._segments = segments
        self.is_kept = is_kept

    @property
    def path(self) -> str:
        return f"{self._directory}/{ABORTED_CHECKPOINT}"

    def save(self, *, durable: bool = False) -> None:
        """Write the current size and index checksum of each segment. Raises OSError if the write fails."""
        if self.is_kept:
            lines = [_line(segment) for segment in self._segments if segment.size]
            self._storage.write_atomically(self.path, encode_lines(lines), durable=durable)

    def differing(self, segments: Iterable[Segment]) -> list[Segment]:
        """Return the segments that do not match the file; if there is no file, all that have records or an index."""
        saved_lines = set(read_lines(self._storage, self.path) or ())
        return [segment for segment in segments if not _matches_checkpoint(segment, saved_lines)]


def _line(segment: Segment) -> str:
    index = segment.aborted
    return f"{segment.base_offset} {segment.size} {index.checksum() if index is not None else 0}"


def _matches_checkpoint(segment: Segment, saved_lines: set[str]) -> bool:
    if not segment.size:
        return segment.aborted is None or not segment.aborted.file.size
    try:
        return _line(segment) in saved_lines
    except ReadError:
        return False
