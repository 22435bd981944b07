"""Released names that this package itself does not use. `_aliases` keeps them at their former paths."""

from django.http import QueryDict

TRIES_MAX = 3  # How often a consumer with the default retry policy tries an event.


def page_size(query: QueryDict) -> int:
    """Return the parameter `page_size` or its default. Raises ValidationError if it is invalid."""
    from servicekit.rest.pagination import PageQuery  # noqa: PLC0415 - a consumer may lack the REST framework

    return int(PageQuery().run_validation(query.dict())["page_size"])


def encode_cursor(position: str) -> str:
    """Return the cursor for a position, which is the position itself."""
    return position


def decode_cursor(query: QueryDict) -> str | None:
    """Return the position in the parameter `cursor`, or None for the first page."""
    return query.get("cursor") or None
