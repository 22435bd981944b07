"""Pagination of a board's list of posts: it parses and builds the query strings.

A link to a later page has a cursor, the last post of this page, so that new posts do not push already read ones onto it:
`?page=2&before=CURSOR`, or `?page=4&before=CURSOR&skip=2` further on. `?page=2` alone counts from the top.
"""

from dataclasses import dataclass
from typing import Self
from urllib.parse import urlencode

from django.http import Http404, QueryDict

from board_web.shared.clients.board import NEWEST

# Older pages are reached only by cursor, because skipping rows costs more with every page.
NUMBERED_PAGES = 10


@dataclass(frozen=True)
class Place:
    """A page's position: `skip` whole pages after the cursor, or after the top. Beyond NUMBERED_PAGES, `number` is None."""

    number: int | None
    cursor: str | None
    skip: int

    @classmethod
    def of(cls, query: QueryDict) -> Self:
        """Parse a query string. Raises Http404 if `page` or `skip` is out of range."""
        cursor = query.get("before") or None
        number = _number(query.get("page", "1"), range(1, NUMBERED_PAGES + 1))
        if cursor is None:
            return cls(number, None, number - 1)
        skip = _number(query.get("skip", "0"), range(max(1, number - 1)))  # At least one page lies before the cursor.
        return cls(number if number > 1 else None, cursor, skip)  # A cursor without `page` is beyond the numbered pages.

    @property
    def counted(self) -> int:
        """The page number relative to the cursor, from 1, as the service that lists posts (read-view) expects it."""
        return self.skip + 1

    def address_of(self, number: int, sort: str, next_cursor: str | None = None) -> str:
        """Return the query string of another numbered page. `next_cursor` is the end of this page."""
        if self.number is not None:
            if number > self.number and next_cursor is not None:  # A later page counts from the end of this one.
                return _address(sort, page=number, before=next_cursor, skip=number - self.number - 1)
            if self.cursor is not None and number >= self.number - self.skip:  # The target also lies after this page's cursor.
                return _address(sort, page=number, before=self.cursor, skip=self.skip + number - self.number)
        return _address(sort, page=number)

    def numbers(self, pages: int, next_cursor: str | None, sort: str) -> list[tuple[int, str]]:
        """Return the page numbers with their query strings, or none for a single page. `pages` is the list's total."""
        if self.number is not None:  # Trust the cursor over the total: a next page exists exactly if there is a cursor.
            pages = self.number if next_cursor is None else max(pages, self.number + 1)
        numbers = range(1, min(pages, NUMBERED_PAGES) + 1) if pages > 1 else ()
        return [(number, self.address_of(number, sort, next_cursor)) for number in numbers]

    def older(self, next_cursor: str | None, sort: str) -> str | None:
        """Return the query string of the next page if that is beyond the numbered ones."""
        return _address(sort, before=next_cursor) if next_cursor and self.number in (None, NUMBERED_PAGES) else None


def _number(text: str, allowed: range) -> int:
    if text not in map(str, allowed):
        raise Http404
    return int(text)


def _address(sort: str, **place: str | int) -> str:
    order = {} if sort == NEWEST else {"sort": sort}
    return f"?{urlencode(order | {name: value for name, value in place.items() if value})}"
