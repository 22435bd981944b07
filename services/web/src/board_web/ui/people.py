"""Names beside articles and comments, joined by id in one query however many there are; each leads to the page of its person."""

from collections.abc import Iterable, Mapping
from typing import Any, cast

from board_events.fields import COMMENT_TEXTS, OPTIONAL_POST_TEXTS
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext as _

from board_web.accounts import selectors
from board_web.ui.reversing import cached_reverse

# The title that the article service gives to a post whose text was deleted while its comments stay.
EMPTY_TITLE = "[deleted]"


def add_names(items: Iterable[Mapping[str, Any]]) -> None:
    """Put `writer` into each item that has a `writer_id`, whether that person `has_page`, and whether it is `by_staff`.

    Writers from before there were accounts are known by number, and have none. Nothing is shown of what somebody wrote who has
    left, also while its service still has it. A post without its text gets `is_emptied`, and a title in the reader's language.
    """
    # The items are TypedDicts of several kinds, and mypy has no writable type that covers them all.
    listed = cast("list[dict[str, Any]]", [item for item in items if item.get("writer_id")])
    names = selectors.people_of(int(item["writer_id"]) for item in listed)
    for item in listed:
        name, item["by_staff"] = names[int(item["writer_id"])]
        item["writer"] = name or _("user %(id)s") % {"id": item["writer_id"]}
        item["has_page"] = bool(name)
        if name == selectors.LEFT:
            _empty(item)
        elif item.get("title") == EMPTY_TITLE and not (item.get("content") or item.get("excerpt")):
            item |= {"title": _("Post deleted by its author"), "is_emptied": True, "modified_at": item.get("created_at")}


def _empty(item: dict[str, Any]) -> None:
    item |= {"writer": _("former member"), "content": "", "excerpt": ""}
    item |= dict.fromkeys(OPTIONAL_POST_TEXTS + COMMENT_TEXTS, "")
    if "title" in item:
        item |= {"title": _("Post of a member who has left"), "is_emptied": True, "modified_at": item.get("created_at")}
    else:
        item["deleted"] = True


def link(item: dict[str, Any]) -> SafeString:
    """The name of an item's writer, leading to their page if there is one."""
    if not item["has_page"]:
        return format_html("{}", item["writer"])
    return format_html('<a class="person" href="{}">{}</a>', cached_reverse("pages:person", item["writer"]), item["writer"])
