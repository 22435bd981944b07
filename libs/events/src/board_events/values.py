"""The types of single values in events. For mypy each is a plain `str` or `int`, and its `Rules` go into the JSON Schema.

Older consumers validate what they read. So once a field is released, its rules change only with a new version of the event.
"""

from dataclasses import dataclass
from typing import Annotated


@dataclass(frozen=True, kw_only=True)
class Rules:
    """What a field may hold, as the metadata of `typing.Annotated`. Each attribute is a keyword of JSON Schema.

    A `pattern` needs both anchors, `^` and `$`. Lengths count characters, and `max_items` the items of a list.
    """

    description: str | None = None
    format: str | None = None
    pattern: str | None = None
    min_length: int | None = None
    max_length: int | None = None
    minimum: int | None = None
    max_items: int | None = None


# A decimal string, because JavaScript's numbers cannot hold 64 bits.
Id = Annotated[str, Rules(pattern="^[1-9][0-9]{0,18}$")]
# RFC 3339 in UTC, as `servicekit.envelope.format_time` writes it.
Time = Annotated[str, Rules(format="date-time", pattern="^[0-9T:.-]+Z$")]
# A total, and never a difference, so that a consumer that gets it twice is still right.
Count = Annotated[int, Rules(minimum=0)]
# It grows with each change, so that a consumer can recognize a duplicate or a late event.
Version = Annotated[int, Rules(minimum=1)]
