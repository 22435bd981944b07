"""What a consumer says in the metadata of an offset commit: which records of the partition it has read.

The offset alone does not show that. A group may have begun at the end of the log, or a tool may have reset it.
"""

import re
from typing import NamedTuple, Self

_METADATA = re.compile(r"read from=([0-9]{1,19}) to=([0-9]{1,19}) by_ms=([0-9]{1,19})")


class ReadRange(NamedTuple):
    """The consumer has read every record from the offset `start` to before `stop`, by the Unix time `by_ms`."""

    start: int
    stop: int
    by_ms: int

    @classmethod
    def parse(cls, metadata: str | None) -> Self | None:
        """Read what `to_metadata` has returned. Return None for the metadata of any other client."""
        found = _METADATA.match(metadata or "")
        return cls(*map(int, found.groups())) if found else None

    def to_metadata(self) -> str:
        return f"read from={self.start} to={self.stop} by_ms={self.by_ms}"

    def includes(self, offset: int, timestamp_ms: int) -> bool:
        """Return whether this record was read. A younger one has only taken over the offset, after the log went back."""
        return self.start <= offset < self.stop and timestamp_ms <= self.by_ms
