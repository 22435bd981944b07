"""Names the generations of a projection (a read model in Valkey). Each rebuild creates one, with its own key prefix."""

import re
from dataclasses import dataclass
from typing import Self

# The shape (format version) of projections that were written before formats had version numbers.
OLDEST_SHAPE = 1
# Matches a generation's label in a key: `SHAPE.NUMBER`, or only the number for the oldest shape.
LABEL = re.compile(r"\d+(\.\d+)?")


@dataclass(frozen=True, order=True)
class Generation:
    """One build of a projection. `shape` is the version of its document format, and `number` counts the builds."""

    shape: int
    number: int

    @classmethod
    def parse(cls, label: str) -> Self:
        shape, point, number = label.partition(".")
        return cls(int(shape), int(number)) if point else cls(OLDEST_SHAPE, int(label))

    def __str__(self) -> str:
        return str(self.number) if self.shape == OLDEST_SHAPE else f"{self.shape}.{self.number}"

    def key(self, part: str, kind: str, aggregate_id: str) -> str:
        """Return an unprefixed key. `part` is "document" or data stored beside it, and `kind` is a type such as "article"."""
        # The oldest shape had documents of articles only, and their keys did not say so.
        if self.shape == OLDEST_SHAPE and (part, kind) == ("document", "article"):
            return f"document:{aggregate_id}"
        return f"{part}:{kind}:{aggregate_id}"
