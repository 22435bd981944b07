"""Models the files and directories of the simulated disk, which know what was fsynced and what a power cut leaves."""

from collections.abc import Sequence
from typing import Protocol

# Pages are small, because the simulated files are.
PAGE_BYTES = 256
# What follows a file's surviving bytes after a power cut. One is chosen at random, so "none" has double weight.
_TAILS = ("none", "none", "zeros", "garbage")


class RandomSource(Protocol):
    """The part of `random.Random` that a crash needs."""

    def randrange(self, stop: int, /) -> int: ...

    def randbytes(self, n: int, /) -> bytes: ...


class Inode:
    """A file's written and fsynced content. Their first `common` bytes are equal, and `cuts` counts its truncations.

    `unreadable` is the range of bytes on bad sectors; rewritten bytes go to other sectors. `cold` has the numbers of the pages
    that are not in the page cache. `handles` counts how often the node has the file open.
    """

    __slots__ = ("cold", "common", "content", "cuts", "durable", "handles", "modified_ms", "unreadable")

    def __init__(self, content: bytes = b"") -> None:
        self.content = bytearray(content)
        self.durable = bytearray()
        self.common = 0
        self.cuts = self.handles = 0
        self.modified_ms = 0
        self.unreadable = range(0)
        self.cold: set[int] = set()

    def forget_pages(self) -> None:
        """Remove all full pages from memory. An incomplete last page stays, as appends go to it."""
        self.cold = set(range(len(self.content) // PAGE_BYTES))

    def keep_in_memory(self, start: int, end: int) -> None:
        """Record that these bytes were read."""
        if self.cold:
            self.cold.difference_update(range(start // PAGE_BYTES, -(-end // PAGE_BYTES)))  # the end is rounded up

    def cached_bytes(self, length: int, position: int) -> int:
        end = min(position + length, len(self.content))
        missing = min((page for page in self.cold if (page + 1) * PAGE_BYTES > position), default=None)
        return max(0, (end if missing is None else min(end, missing * PAGE_BYTES)) - position)

    @property
    def is_dirty(self) -> bool:
        return self.common < max(len(self.content), len(self.durable))

    def survives(self) -> bytes:
        """The bytes that any crash leaves: a truncation that was not fsynced may be undone, so only the common bytes are safe."""
        return bytes(self.durable[: self.common])

    def sync(self, size: int | None = None) -> None:
        """Make the first `size` bytes durable (all when None)."""
        end = len(self.content) if size is None else min(size, len(self.content))
        del self.durable[self.common :]
        self.durable += self.content[self.common : end]
        self.common = len(self.durable)

    def cut(self, size: int) -> None:
        self.cuts += 1
        del self.content[size:]
        self.common = min(self.common, size)
        self.cold = {page for page in self.cold if page * PAGE_BYTES < size}
        self.unreadable = self.unreadable[: max(0, size - self.unreadable.start)]

    def tear(self, rng: RandomSource) -> None:
        """Simulate a power cut: keep the fsynced bytes and a random prefix of the rest, perhaps followed by zeros or garbage."""
        if self.common < len(self.durable) and rng.randrange(2):
            self.content = bytearray(self.durable)  # the truncation never reached the disk
            self.cuts += 1
        else:
            unsynced = len(self.content) - self.common
            kept = rng.randrange(unsynced + 1) if unsynced else 0
            tail = _TAILS[rng.randrange(len(_TAILS))] if kept < unsynced else "none"
            lost = unsynced - kept
            self.cut(self.common + kept)
            if tail != "none":
                length = rng.randrange(lost) + 1
                self.content += bytes(length) if tail == "zeros" else rng.randbytes(length)
        self.durable = bytearray(self.content)
        self.common = len(self.content)
        self.forget_pages()


class Directory:
    """A directory's entries, as they are now and as they were at the last fsync."""

    __slots__ = ("durable", "entries", "operations")

    def __init__(self) -> None:
        self.entries: dict[str, Node] = {}
        self.durable: dict[str, Node] = {}
        self.operations: list[list[tuple[str, Node | None]]] = []  # the atomic changes since the last fsync, in order

    def change(self, *changes: tuple[str, "Node | None"]) -> None:
        """Change entries in one atomic step: each name gets its node, or is removed when the node is None."""
        apply(self.entries, changes)
        self.operations.append(list(changes))

    def sync(self) -> None:
        self.durable = dict(self.entries)
        self.operations.clear()

    def survives(self) -> dict[str, "Node"]:
        """The entries that any crash leaves as they are."""
        changed = {name for changes in self.operations for name, _ in changes}
        return {name: node for name, node in self.durable.items() if name not in changed}

    def tear(self, rng: RandomSource) -> None:
        survived = rng.randrange(len(self.operations) + 1) if self.operations else 0  # a power cut keeps this many
        self.entries = dict(self.durable)
        for changes in self.operations[:survived]:
            apply(self.entries, changes)
        self.sync()
        for name in sorted(self.entries):
            self.entries[name].tear(rng)


Node = Inode | Directory


def apply(entries: dict[str, Node], changes: Sequence[tuple[str, Node | None]]) -> None:
    for name, node in changes:
        if node is None:
            entries.pop(name, None)
        else:
            entries[name] = node
