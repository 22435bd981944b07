"""Serializer fields for ids, times and texts, which validate exactly the patterns that they declare in the OpenAPI document.

Ids are 64-bit integers, but strings in JSON, because JavaScript's numbers have 53 bits. Requests may send smaller ids as numbers.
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

# A round number below 2**63, so that a short regular expression can express it. Ids reach it in 2092.
ID_MAX = 9 * 10**18 - 1
ID_NUMBER_MAX = 2**53  # A larger number may have been rounded by its sender, and would then name something else.
ID = "([1-9][0-9]{0,17}|[1-8][0-9]{18})"  # The decimal numbers from 1 to ID_MAX.
IDS = f"{ID}(,{ID}){{0,{PAGE_SIZE_MAX - 1}}}"
_ID, _IDS = re.compile(ID), re.compile(IDS)
_ID_SCHEMA = {"type": "string", "pattern": f"^{ID}$"}


def parse_id(value: Any) -> int | None:
    """Return the id in a string or in an integer up to 2^53, or None if the value is not a valid id."""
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
    """An id in a request body, which is the only place where it may also be a JSON number."""


@extend_schema_field({"type": "string", "pattern": f"^{IDS}$"})
class IdsField(serializers.Field[Sequence[int], Any, str, Any]):
    """A comma-separated list of up to PAGE_SIZE_MAX ids."""

    default_error_messages = {"invalid": f"1 to {PAGE_SIZE_MAX} ids are needed, with commas between"}  # noqa: RUF012

    def to_internal_value(self, data: Any) -> Sequence[int]:
        if not _IDS.fullmatch(data):
            self.fail("invalid")
        return tuple(map(int, data.split(",")))


@extend_schema_field(OpenApiTypes.DATETIME)
class TimeField(serializers.Field[datetime, Any, str, Any]):
    """A time in a response, in the same format as in events: UTC with milliseconds."""

    def to_representation(self, value: datetime) -> str:
        return format_time(value)


# Invisible characters: separators, control characters, the blank Braille pattern, and Unicode's default ignorable code points.
# Unassigned code points count as visible, because they may be new emoji.
_INVISIBLE = (
    r"\u0001-\u0020\u007f-\u00a0\u00ad\u034f\u061c\u115f\u1160\u1680\u17b4\u17b5\u180b-\u180f\u2000-\u200f\u2028-\u202f"
    r"\u205f-\u206f\u2800\u3000\u3164\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufffb"
)
# Code points above U+FFFF are left out of the OpenAPI pattern, because many tools could not parse it with them.
_VISIBLE = re.compile(rf"[^\u0000{_INVISIBLE}\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff]")
# The prefix cannot match a visible character, so matching takes linear time.
VISIBLE_TEXT = rf"[{_INVISIBLE}]*[^\u0000{_INVISIBLE}][^\u0000]*"


class StringField(serializers.CharField):
    """A string. DRF's CharField also accepts numbers, and does not declare in OpenAPI that it rejects the null character."""

    def __init__(self, pattern: str | None = None, **options: Any) -> None:
        """`pattern` is a regular expression for the whole text."""
        super().__init__(**options)
        form = {"not": {"pattern": r"\u0000"}} if pattern is None else {"pattern": f"^{pattern}$"}
        set_override(self, "field", {"type": "string", **form})
        self._pattern = re.compile(pattern) if pattern is not None else None

    def to_internal_value(self, data: Any) -> str:
        if not isinstance(data, str) or (self._pattern is not None and not self._pattern.fullmatch(data)):
            self.fail("invalid")
        # DRF would check the length only after stripping whitespace.
        if self.max_length is not None and len(data) > self.max_length:
            self.fail("max_length", max_length=self.max_length)
        return super().to_internal_value(data)


class ContainingField(StringField):
    """A query parameter that filters a list by a substring of its items' content."""

    def __init__(self) -> None:
        help_text = "Only those whose `content` has this; on SQLite in any case of its Latin letters."
        super().__init__(default="", allow_blank=True, max_length=100, help_text=help_text)


class TextField(StringField):
    """User-written text, normalized to NFC so that a Hangul syllable is one character. Invisible text counts as blank."""

    default_error_messages = {"too_many_marks": f"at most {MARKS_MAX} combining marks may follow each other"}  # noqa: RUF012

    def __init__(self, **options: Any) -> None:
        super().__init__(None if options.get("allow_blank") else VISIBLE_TEXT, **options)

    def run_validation(self, data: Any = serializers.empty) -> Any:
        if isinstance(data, str):
            # Do not normalize a text that would be too long even if NFC composed as many characters as it can.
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
    """The path converter for `<id:article_id>` in URL patterns."""

    regex = ID
