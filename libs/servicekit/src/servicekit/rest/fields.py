"""Fields of requests and responses: ids, times, texts. The patterns in the OpenAPI document are those that requests are held to.

Ids have 64 bits inside and are strings in JSON, because JavaScript's numbers end at 53 bits. A request may send an id that
fits into those as a number.
"""

import re
from collections.abc import Sequence
from datetime import datetime
from typing import Any

from django.urls.converters import IntConverter
from drf_spectacular.drainage import set_override
from drf_spectacular.types import OpenApiTypes
from drf_spectacular.utils import extend_schema_field
from rest_framework import serializers

from servicekit.envelope import format_time
from servicekit.rest.normalizing import COMPOSED_MAX, MARKS_MAX, TooManyMarks, nfc
from servicekit.rest.pagination import PAGE_SIZE_MAX

# Below 2**63, which no short pattern could say; ids reach it in 2092.
ID_MAX = 9 * 10**18 - 1
# A larger number may have been rounded by its sender, and would then name something else.
ID_NUMBER_MAX = 2**53
ID = "([1-9][0-9]{0,17}|[1-8][0-9]{18})"
IDS = f"{ID}(,{ID}){{0,{PAGE_SIZE_MAX - 1}}}"
_ID, _IDS = re.compile(ID), re.compile(IDS)
_ID_SCHEMA = {"type": "string", "pattern": f"^{ID}$"}


def parse_id(value: Any) -> int | None:
    """The id in a string, or in a number up to 2^53; None when it is none."""
    if type(value) is int:
        return value if 1 <= value <= ID_NUMBER_MAX else None
    return int(value) if isinstance(value, str) and _ID.fullmatch(value) else None


@extend_schema_field(_ID_SCHEMA)
class IdField(serializers.Field[int, Any, str, Any]):
    """A snowflake id."""

    default_error_messages = {  # noqa: RUF012
        "invalid": f"an id is needed: a whole number from 1 to {ID_MAX}, as a string",
        "inexact": f"a JSON number above 2^53 ({ID_NUMBER_MAX}) may have been rounded: send the id as a string",
    }

    def to_internal_value(self, data: Any) -> int:
        found = parse_id(data)
        if found is None:
            self.fail("inexact" if isinstance(data, int | float) and data > ID_NUMBER_MAX else "invalid")
        return found

    def to_representation(self, value: int) -> str:
        return str(value)


@extend_schema_field({"oneOf": [_ID_SCHEMA, {"type": "integer", "format": "int64", "minimum": 1, "maximum": ID_NUMBER_MAX}]})
class IdInputField(IdField):
    """An id in the body of a request: the only place where the document allows a number."""


@extend_schema_field({"type": "string", "pattern": f"^{IDS}$"})
class IdsField(serializers.Field[Sequence[int], Any, str, Any]):
    """Several ids in one parameter: a page of them at most."""

    default_error_messages = {"invalid": f"1 to {PAGE_SIZE_MAX} ids are needed, with commas between"}  # noqa: RUF012

    def to_internal_value(self, data: Any) -> Sequence[int]:
        if not _IDS.fullmatch(data):
            self.fail("invalid")
        return tuple(map(int, data.split(",")))


@extend_schema_field(OpenApiTypes.DATETIME)
class TimeField(serializers.Field[datetime, Any, str, Any]):
    """A time in a response, spelt as in events: UTC, to the millisecond."""

    def to_representation(self, value: datetime) -> str:
        return format_time(value)


# Characters that show nothing: separators, control characters, the blank Braille pattern, and what Unicode calls ignorable.
# What it has not assigned yet may be a new emoji.
_INVISIBLE = (
    r"\u0001-\u0020\u007f-\u00a0\u00ad\u034f\u061c\u115f\u1160\u1680\u17b4\u17b5\u180b-\u180f\u2000-\u200f\u2028-\u202f"
    r"\u205f-\u206f\u2800\u3000\u3164\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufffb"
)
# Those beyond 16 bits are not in the document: many a program could not read its patterns then.
_VISIBLE = re.compile(rf"[^\u0000{_INVISIBLE}\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff]")
# What comes before the first visible character cannot be one, so that a text is read once however long it is.
VISIBLE_TEXT = rf"[{_INVISIBLE}]*[^\u0000{_INVISIBLE}][^\u0000]*"


class StringField(serializers.CharField):
    """A text. DRF's own field also takes numbers, and does not tell the document that it refuses the null character."""

    def __init__(self, pattern: str | None = None, **options: Any) -> None:
        """`pattern` is a regular expression for the whole text."""
        super().__init__(**options)
        form = {"not": {"pattern": r"\u0000"}} if pattern is None else {"pattern": f"^{pattern}$"}
        set_override(self, "field", {"type": "string", **form})
        self._pattern = re.compile(pattern) if pattern is not None else None

    def to_internal_value(self, data: Any) -> str:
        if not isinstance(data, str) or (self._pattern is not None and not self._pattern.fullmatch(data)):
            self.fail("invalid")
        # DRF would count after it has cut the spaces off.
        if self.max_length is not None and len(data) > self.max_length:
            self.fail("max_length", max_length=self.max_length)
        return super().to_internal_value(data)


class ContainingField(StringField):
    """In the query of a list: a part of the text that its items must have."""

    def __init__(self) -> None:
        help_text = "Only those whose `content` has this; on SQLite in any case of its Latin letters."
        super().__init__(default="", allow_blank=True, max_length=100, help_text=help_text)


class TextField(StringField):
    """What a person writes: in Unicode's NFC, where a Hangul syllable is one character; blank when nothing of it can be seen."""

    default_error_messages = {"too_many_marks": f"at most {MARKS_MAX} combining marks may follow each other"}  # noqa: RUF012

    def __init__(self, **options: Any) -> None:
        super().__init__(None if options.get("allow_blank") else VISIBLE_TEXT, **options)

    def run_validation(self, data: Any = serializers.empty) -> Any:
        if isinstance(data, str):
            if self.max_length is not None and len(data) > COMPOSED_MAX * self.max_length:
                self.fail("max_length", max_length=self.max_length)
            try:
                data = nfc(data)
            except TooManyMarks:
                self.fail("too_many_marks")
            if not self.allow_blank and not _VISIBLE.search(data):
                self.fail("blank")
        return super().run_validation(data)


class BooleanField(serializers.BooleanField):
    """`true` or `false`. DRF's own field also takes numbers and words, which the document does not allow."""

    def to_internal_value(self, data: Any) -> bool:
        if not isinstance(data, bool):
            self.fail("invalid")
        return data


class IdConverter(IntConverter):
    """`<id:article_id>` in a path."""

    regex = ID
