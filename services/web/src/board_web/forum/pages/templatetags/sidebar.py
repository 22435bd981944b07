"""The template tag for the navigation sidebar. It is on every page, so its HTML is cached by everything that it shows."""

from collections import Counter
from typing import Any

from django import template
from django.template.loader import get_template
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import get_language

from board_web.base.memoize import memoized
from board_web.forum.members.templatetags.members import waiting_count
from board_web.forum.pages import unread

register = template.Library()
CACHE_BYTES = 2 << 20
SHOWN = ("id", "slug", "name_ko", "name_en", "reading", "staff_only")  # The fields of a board that the sidebar uses.


@register.simple_tag(takes_context=True)
def sidebar(context: template.Context) -> SafeString:
    """Render the sidebar. An error page may have no context, and then gets only the links that everybody sees."""
    user, boards, current = context.get("user"), context.get("boards") or [], context.get("board") or {}
    is_member, is_staff = bool(user and user.is_authenticated), bool(user and user.is_staff)
    counts = unread.counts_by_board(user) if user and is_member and boards else Counter()
    shows_kafka = "shows_kafka" in context and context["shows_kafka"]()  # Whether this visitor sees the Kafka pages.
    return _render(
        tuple((counts[board["id"]], *map(board.get, SHOWN)) for board in boards),  # Hashable, for the cache key.
        current=current.get("slug"),
        section=context.get("section"),
        is_member=is_member,
        is_staff=is_staff,
        waiting=is_staff and waiting_count(),  # The number of accounts that wait for approval.
        shows_kafka=shows_kafka,
        offers_console=shows_kafka and context["offers_console"](),
        language=get_language(),
    )


@memoized(CACHE_BYTES)
def _render(shown: tuple[tuple[Any, ...], ...], **others: Any) -> SafeString:
    boards = [dict(zip(("unread", *SHOWN), values, strict=True)) for values in shown]
    return mark_safe(get_template("pages/_sidebar.html").render({"boards": boards, **others}))  # noqa: S308 - a rendered template
