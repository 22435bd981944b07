"""Reads and writes Kafka's checkpoint files: text with a version, a count, and one line for each entry.

A file is replaced atomically, and a damaged one counts as absent. That costs work but never data: without a recovery point (the
offset below which a log is fsynced) the whole log is checked, a lost high watermark is learned again from replication, and
without leader epochs all batch headers are read. This corresponds to Kafka's ``CheckpointFile`` and ``OffsetCheckpointFile``.
"""

from collections.abc import Callable

from tinykraft.log.failure import is_of_directory
from tinykraft.storage.port import InUseError, ReadError, Storage
from tinykraft.storage.replacing import TEMPORARY, replace_soon

VERSION = "0"
Offsets = dict[tuple[str, int], int]  # An offset for each (topic, partition).


def encode_lines(lines: list[str]) -> bytes:
    return "\n".join([VERSION, str(len(lines)), *lines, ""]).encode()


def encode_offsets(offsets: Offsets) -> bytes:
    """Encode a checkpoint with one `topic partition offset` line for each partition."""
    return encode_lines([f"{topic} {partition} {offset}" for (topic, partition), offset in sorted(offsets.items())])


def read_lines(storage: Storage, path: str) -> list[str] | None:
    """Return a checkpoint's entry lines, or None if the file is absent, unreadable or malformed (or lacks its last newline)."""
    try:
        version, count, *lines, rest = storage.read(path).decode().split("\n")
        return lines if version == VERSION and int(count) == len(lines) and not rest else None
    except (FileNotFoundError, ReadError, ValueError):
        return None


def read_offsets(storage: Storage, path: str) -> Offsets:
    """Return the offsets by partition. The result is empty if the file is absent or any line is malformed."""
    offsets: Offsets = {}
    for line in read_lines(storage, path) or []:
        try:
            topic, partition, offset = line.split(" ")
            offsets[topic, int(partition)] = int(offset)
        except ValueError:
            return {}
    return offsets


class CheckpointWriter:
    """Replaces checkpoint files in the background: a worker thread fsyncs the new file, which is then renamed.

    One write per path is in flight, and only the latest content waits behind it, so a slow disk builds up no queue. If the disk
    is full, the file stays as it was until the next write.
    """

    def __init__(self, storage: Storage, on_failure: Callable[[str, OSError], None]) -> None:
        self._storage = storage
        self._on_failure = on_failure
        # By path: whether the write in flight is still wanted, and the content to write next.
        self._wanted: dict[str, bool] = {}
        self._next: dict[str, bytes] = {}
        self._stored: dict[str, bytes] = {}  # By path: the content of the last write, if that has succeeded.
        self._listeners: dict[str, list[Callable[[bool], None]]] = {}  # By path: who waits for the next content.
        self.in_use: set[str] = set()  # The paths whose last background write was refused because the file is held.

    def has_stored(self, path: str, data: bytes) -> bool:
        """Return whether the file is known to have this content, with no other on its way."""
        return path not in self._wanted and self._stored.get(path) == data

    def write_now(self, path: str, data: bytes) -> None:
        """Replace the file durably before returning, and supersede any background write of it."""
        self._next.pop(path, None)
        if path in self._wanted:
            self._wanted[path] = False  # The write in flight must not rename its older content over this one.
        self._stored.pop(path, None)
        self._storage.write_atomically(path, data)
        self._stored[path] = data

    def write_soon(self, path: str, data: bytes, done: Callable[[bool], None] | None = None) -> None:
        """Replace the file in the background. `done` is told whether this content, or a later one, has become durable."""
        if done is not None:
            self._listeners.setdefault(path, []).append(done)
        self._next[path] = data
        if path not in self._wanted:
            self._begin(path)

    def _begin(self, path: str) -> None:
        self._wanted[path] = True
        self.in_use.discard(path)
        temporary, data = f"{path}.soon{TEMPORARY}", self._next.pop(path)
        listeners = self._listeners.pop(path, [])
        replace_soon(
            self._storage,
            path,
            data,
            lambda error: self._done(path, data, error, listeners),
            temporary=temporary,
            is_wanted=lambda: self._wanted[path],
        )

    def _done(self, path: str, data: bytes, error: OSError | None, listeners: list[Callable[[bool], None]]) -> None:
        was_wanted = self._wanted.pop(path)
        if error is not None:
            self._stored.pop(path, None)
            self._fail(path, error)
        elif was_wanted:
            self._stored[path] = data
        is_durable = path in self._stored
        if path in self._next:
            self._begin(path)
        else:
            listeners += self._listeners.pop(path, [])  # `write_now` has superseded their content.
        for done in listeners:
            done(is_durable)

    def _fail(self, path: str, error: OSError) -> None:
        if isinstance(error, InUseError):
            self.in_use.add(path)
        elif is_of_directory(error):  # The whole log directory has failed. Lesser errors, such as a full disk, are ignored.
            self._on_failure(path, error)
