"""Adds authors' names to posts and comments, in one query for any number of them, and renders name links and avatars."""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any, cast

from board_events.fields import COMMENT_TEXTS, OPTIONAL_POST_TEXTS, POST_ATTRIBUTES
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.translation import gettext as _
from servicekit.ids import is_imported

from board_web.accounts import selectors
from board_web.accounts.models import User
from board_web.shared.ui.reversing import cached_reverse

# The title that the article service gives to an emptied post. A member may type it too, so only `is_emptied` tells them apart.
EMPTY_TITLE = "[deleted]"
COLOURS = 8  # The number of avatar colours, the classes c0 to c7 in _tokens.css.
AVATARS_MAX = 1024  # The size of the cache of rendered avatars.


def add_names(items: Iterable[Mapping[str, Any]], reader: User | None = None) -> None:
    """Set `writer`, `has_page`, `by_imported_author`, `by_staff` and `picture_hash` on each item that has a `writer_id`.

    Authors from before accounts existed are shown by number. The texts of a deleted account are blanked, even while a service
    still has them. Their posts count as emptied, and an emptied post gets a translated title. `reader` is the logged-in user,
    whose avatar the same query caches for the menu.
    """
    # The items are TypedDicts of several kinds, and mypy has no writable type that covers them all.
    listed = cast("list[dict[str, Any]]", [item for item in items if item.get("writer_id")])
    names = selectors.people_of([*(int(item["writer_id"]) for item in listed), *([reader.id] if reader else [])])
    for item in listed:
        name, item["by_staff"], item["picture_hash"] = names[int(item["writer_id"])]
        item["writer"] = name or _("user %(id)s") % {"id": item["writer_id"]}
        item["has_page"] = bool(name) and not is_imported(item["writer_id"])
        item["by_imported_author"] = bool(name) and not item["has_page"]
        if name == selectors.DELETED_ACCOUNT_NAME:
            _blank_out(item)
        elif item.get("deleted"):  # The `writer_id` of a deleted comment is a placeholder.
            item["writer"] = _("unknown author")
        elif item.get("is_emptied"):
            item |= {"title": _("Post deleted by its author"), "modified_at": item.get("created_at")}


def _blank_out(item: dict[str, Any]) -> None:
    item |= {"writer": _("former member"), "content": "", "excerpt": "", "picture": None}
    item |= dict.fromkeys(OPTIONAL_POST_TEXTS + COMMENT_TEXTS, "")
    for name in POST_ATTRIBUTES:
        item.pop(name, None)
    if "title" in item:
        item |= {"title": _("Post of a member who has left"), "is_emptied": True, "modified_at": item.get("created_at")}
    else:
        item["deleted"] = True  # An item without a title is a comment.


def has_name(item: Mapping[str, Any]) -> bool:
    """Return whether an item's `writer` is a person's name, and not a placeholder such as "former member"."""
    return bool(item.get("has_page") or item.get("by_imported_author"))


def link(item: dict[str, Any]) -> SafeString:
    """Render the name of an item's author, linked to their page if they have one."""
    return _link_to(item["writer"]) if item["has_page"] else format_html("{}", item["writer"])


@lru_cache(AVATARS_MAX)
def _link_to(name: str) -> SafeString:
    return format_html('<a class="person" href="{}">{}</a>', cached_reverse("pages:person", name), name)


def picture_path(user_id: int | str | None, picture_hash: str) -> str | None:
    """Return the path of a user's profile picture, or None if they have none."""
    return cached_reverse("members:picture", user_id, picture_hash) if picture_hash else None


@lru_cache(AVATARS_MAX)
def avatar(user_id: int | str | None, name: str, picture_hash: str) -> SafeString:
    """Render a user's picture, or else their initial on their colour. Without a name it is a grey figure."""
    if address := picture_path(user_id, picture_hash):
        return format_html('<img class="avatar" src="{}" alt="" width="40" height="40" loading="lazy">', address)
    if not name or user_id is None:
        return format_html('<span class="{}"></span>', "avatar")
    return format_html('<span class="avatar {}" data-initial="{}" aria-hidden="true"></span>', colour_of(user_id), initial(name))


def avatar_of(user: User) -> SafeString:
    return avatar(user.id, user.name, selectors.people_of([user.id])[user.id].picture_hash)


def initial(name: str) -> str:
    """Return the first letter or digit of a name, in upper case."""
    return next((letter for letter in name if letter.isalnum()), name[:1]).upper()[:1]


def colour_of(some_id: int | str) -> str:
    """Return the CSS class of a user's or board's colour. The prime mixes the bits, since most snowflake ids end in zeros."""
    return f"c{int(some_id) % 1009 * 3 % COLOURS}"
