"""Cursor (keyset) pagination. A cursor names the last item of the previous page, so new items do not shift the pages.

An item's position is its sort key as text, such as its id. A cursor is simply the position of that last item.
"""

import re
from collections.abc import Callable, Sequence
from typing import Any, TypeVar

from drf_spectacular.drainage import set_override
from rest_framework import serializers

PAGE_SIZE_DEFAULT = 20
PAGE_SIZE_MAX = 100
# The views of a list of articles: with the `content` of each, or only with its `excerpt`.
FULL, SHORT = VIEWS = ("full", "short")
T = TypeVar("T")


class CursorField(serializers.Field[Any, Any, str, Any]):
    """The query parameter with the previous page's `next_cursor`. Its value is None for the first page.

    `position` is a regular expression for valid cursors, whether or not such an item exists. `read` converts a valid cursor.
    """

    default_error_messages = {"invalid": "invalid cursor; omit it for the first page"}  # noqa: RUF012 - DRF's own shape

    def __init__(self, position: str, read: Callable[[str], Any] = str) -> None:
        super().__init__(default=None, help_text="`next_cursor` of the previous page; omit it for the first page.")
        set_override(self, "field", {"type": "string", "pattern": f"^({position})?$"})
        self._position, self._read = re.compile(position), read

    def to_internal_value(self, data: Any) -> Any:
        if data == "":
            return None
        if not self._position.fullmatch(data):
            self.fail("invalid")
        return self._read(data)


class PageQuery(serializers.Serializer[Any]):
    """The query of every list; a list adds its own parameters, and `cursor` with what its positions are."""

    page_size = serializers.IntegerField(min_value=1, max_value=PAGE_SIZE_MAX, default=PAGE_SIZE_DEFAULT)


class ViewField(serializers.ChoiceField):
    """The query parameter that chooses between full and short items in a list."""

    def __init__(self) -> None:
        super().__init__(VIEWS, default=FULL, help_text="`short` leaves out the `content` of the items, and is faster.")


def page(found: Sequence[T], size: int, position: Callable[[T], str]) -> tuple[Sequence[T], str | None]:
    """Split up to `size` + 1 fetched items into the page's items and the next cursor, which is None on the last page."""
    items = found[:size]
    return items, position(items[-1]) if len(found) > size else None


def listed(items: Sequence[Any], next_cursor: str | None) -> dict[str, Any]:
    return {"items": items, "next_cursor": next_cursor}
