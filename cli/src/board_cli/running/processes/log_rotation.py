"""Bounds the processes' log files, and reads one across its rotations.

Processes append straight to their logs, so none waits for the supervisor, and none can be told to open a new file. A full
NAME.log is therefore copied to NAME.log.1 and truncated, as by logrotate's `copytruncate`. A line that is written between the
copy's last read and the truncation is lost. An flock on the log keeps readers from seeing half of a rotation (ADR 0186).
"""

import contextlib
import fcntl
import os
import shutil
import time
from pathlib import Path
from typing import BinaryIO

LOG_BYTES_MAX = 5 << 20
ROTATED_SUFFIX = ".1"
# A log outgrows its limit between two checks. Of one that is even larger than this, only the end is kept.
_COPY_BYTES_MAX = 2 * LOG_BYTES_MAX
_KAFKA_ARCHIVE_BYTES_MAX = 4 * LOG_BYTES_MAX
_CHECK_SECONDS = 1.0
_CHUNK_BYTES = 1 << 18
_FINGERPRINT_BYTES = 1024


class LogRotator:
    """Rotates every log below a directory, whichever process writes it."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._check_at = 0.0

    def tick(self) -> None:
        """Rotate the logs that are full. Call this regularly; what fails is tried again at the next check."""
        if time.monotonic() < self._check_at:
            return
        self._check_at = time.monotonic() + _CHECK_SECONDS
        with contextlib.suppress(OSError):
            for path in self._directory.rglob("*.log"):
                with contextlib.suppress(OSError):
                    _rotate_if_full(path)
            self._prune_kafka_archives()

    def _prune_kafka_archives(self) -> None:
        """Delete the oldest logs of Apache Kafka, whose log4j2.yaml begins new files every hour and deletes none."""
        archives = self._directory.glob("apache-kafka/*.log.*")
        total_bytes = 0
        for path in sorted(archives, key=os.path.getmtime, reverse=True):
            total_bytes += path.stat().st_size
            if total_bytes > _KAFKA_ARCHIVE_BYTES_MAX:
                path.unlink()


def _rotated(path: Path) -> Path:
    return path.with_name(path.name + ROTATED_SUFFIX)


def _rotate_if_full(path: Path) -> None:
    size = path.stat().st_size
    if size < LOG_BYTES_MAX:
        return
    with path.open("r+b") as log:
        try:
            fcntl.flock(log, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            if size < _COPY_BYTES_MAX:  # A reader that is suspended while it has the lock cannot delay this for ever.
                return
        try:
            _rotated(path).unlink(missing_ok=True)
            # The copy has its final name before the first read, so a concurrent purge cannot miss it.
            with _rotated(path).open("xb") as copy:
                shutil.copymode(path, copy.name)
                _copy_end(log, copy, size)
                log.truncate(0)
        except OSError:  # A disk without room for the copy needs the bound most.
            log.truncate(0)


def _copy_end(log: BinaryIO, copy: BinaryIO, size: int) -> None:
    """Copy the last lines of a log of `size` bytes, and those that are appended meanwhile."""
    if size > _COPY_BYTES_MAX:
        log.seek(size - LOG_BYTES_MAX)
        log.readline(_CHUNK_BYTES)  # The copy begins with a whole line.
    room = _COPY_BYTES_MAX
    while chunk := log.read(min(_CHUNK_BYTES, room)):
        room -= copy.write(chunk)


class LogCursor:
    """A position in a log that survives rotations and purges. It begins before the rotated file. Neither file need exist."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._position = 0
        self._fingerprint = b""  # The last bytes before the position, by which it is recognised in either file.
        self._known_rotation: tuple[int, int] | None = None

    def skip_to_end(self) -> None:
        with contextlib.suppress(FileNotFoundError), self._path.open("rb") as log:
            fcntl.flock(log, fcntl.LOCK_SH)
            self._known_rotation = self._last_rotation()
            size = log.seek(0, os.SEEK_END)
            self._position = log.seek(max(0, size - _FINGERPRINT_BYTES))
            self._fingerprint = b""
            self._advance(log)

    def read(self) -> bytes:
        """Return the next part of the log, which may end within a line. It is empty if there is nothing new."""
        with contextlib.suppress(FileNotFoundError), self._path.open("rb") as log:
            fcntl.flock(log, fcntl.LOCK_SH)
            return self._rest_of_rotated() or self._advance(log)
        return b""

    def _last_rotation(self) -> tuple[int, int] | None:
        """Return the time and size of the rotated file, or None without one. Its inode would not do, because that is reused."""
        try:
            status = _rotated(self._path).stat()
        except FileNotFoundError:
            return None
        return status.st_mtime_ns, status.st_size

    def _rest_of_rotated(self) -> bytes:
        """After a new rotation, return the unread part of the rotated file, and move to the start of the log."""
        rotation = self._last_rotation()
        if rotation in (None, self._known_rotation):
            return b""
        content = _rotated(self._path).read_bytes()
        # The fingerprint ends at the position, or before it if the copy lacks the log's start. After two rotations it is gone.
        found_at = content.rfind(self._fingerprint, 0, self._position)
        unread_from = found_at + len(self._fingerprint) if found_at >= 0 else 0
        self._known_rotation = rotation
        self._position, self._fingerprint = 0, b""
        return content[unread_from:]

    def _advance(self, log: BinaryIO) -> bytes:
        log.seek(self._position - len(self._fingerprint))
        if log.read(len(self._fingerprint)) != self._fingerprint:  # A purge has emptied the file.
            log.seek(0)
            self._fingerprint = b""
        chunk = log.read(_CHUNK_BYTES)
        self._position = log.tell()
        self._fingerprint = (self._fingerprint + chunk)[-_FINGERPRINT_BYTES:]
        return chunk
