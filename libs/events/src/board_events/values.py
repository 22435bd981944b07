"""The types of single values in events. For mypy each is a plain `str` or `int`, and its `Rules` go into the JSON Schema.

Older consumers validate what they read. So once a field is released, its rules change only with a new version of the event.
"""

from typing import Annotated

from msgspec import Meta
from servicekit.events.schemas import SHOWN_PATTERN

# RFC 3339 as a regular expression. A time stays a `str` in the data, and msgspec checks a `str` only by its pattern.
_MONTH_AND_DAY = "(?:0[1-9]|1[0-2])-(?:0[1-9]|1[0-9]|2[0-8])|(?:0[13-9]|1[0-2])-(?:29|30)|(?:0[13578]|1[02])-31"
_LEAP_YEAR = "[0-9]{2}(?:0[48]|[2468][048]|[13579][26])|(?:[02468][048]|[13579][26])00"
_DATE = f"(?!0000)(?:[0-9]{{4}}-(?:{_MONTH_AND_DAY})|(?:{_LEAP_YEAR})-02-29)"
_HOUR_AND_MINUTE = "(?:[01][0-9]|2[0-3]):[0-5][0-9]"
_DATE_TIME = rf"{_DATE}T{_HOUR_AND_MINUTE}:[0-5][0-9](?:\.[0-9]+)?(?:Z|[+-]{_HOUR_AND_MINUTE})"


def Rules(
    *,
    description: str | None = None,
    format: str | None = None,
    pattern: str | None = None,
    min_length: int | None = None,
    max_length: int | None = None,
    minimum: int | None = None,
    max_items: int | None = None,
) -> Meta:
    """Say what a field may hold, as the metadata of `typing.Annotated`. Each argument is a keyword of JSON Schema.

    A `pattern` needs both anchors, `^` and `$`. Lengths count characters, and `max_items` the items of a list.
    """
    # Python's `$` would allow a final newline, and `\Z` does not.
    checked = None if pattern is None else rf"{pattern}\Z"
    if format == "date-time":
        checked = rf"^(?={checked or ''}){_DATE_TIME}\Z"
    shown = {name: value for name, value in {"format": format, SHOWN_PATTERN: pattern}.items() if value is not None}
    if minimum is not None:
        return Meta(description=description, ge=minimum, extra_json_schema=shown)
    longest = max_length if max_items is None else max_items
    return Meta(description=description, pattern=checked, min_length=min_length, max_length=longest, extra_json_schema=shown)


# A decimal string, because JavaScript's numbers cannot hold 64 bits.
Id = Annotated[str, Rules(pattern="^[1-9][0-9]{0,18}$")]
# RFC 3339 in UTC, as `servicekit.envelope.format_time` writes it.
Time = Annotated[str, Rules(format="date-time", pattern="^[0-9T:.-]+Z$")]
# A total, and never a difference, so that a consumer that gets it twice is still right.
Count = Annotated[int, Rules(minimum=0)]
# It grows with each change, so that a consumer can recognize a duplicate or a late event.
Version = Annotated[int, Rules(minimum=1)]
