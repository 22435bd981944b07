"""The boards in the sidebar. They are on every page, so each state of them is rendered once."""

from typing import Any

from django import template
from django.template.loader import get_template
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import get_language

from board_web.clients.schemas import Board
from board_web.memoize import memoized
from board_web.pages import unread

register = template.Library()
CACHE_BYTES = 1 << 20
SHOWN = ("id", "slug", "name_ko", "name_en", "reading", "staff_only")


@register.simple_tag
def board_links(boards: list[Board], current_slug: str, reader: Any) -> SafeString:
    """`boards` are those that the reader may read. A member also sees how many posts of each are unread."""
    counts = unread.counts_by_board(reader) if boards and reader.is_authenticated else {}
    shown = tuple((counts.get(board["id"], 0), *map(board.get, SHOWN)) for board in boards)
    return _links(shown, current_slug, get_language())


@memoized(CACHE_BYTES)
def _links(shown: tuple[tuple[Any, ...], ...], current_slug: str, language: str) -> SafeString:
    boards = [dict(zip(("unread", *SHOWN), one, strict=True)) for one in shown]
    html = get_template("pages/_board_links.html").render({"boards": boards, "current": current_slug})
    return mark_safe(html)  # noqa: S308 - a rendered template
