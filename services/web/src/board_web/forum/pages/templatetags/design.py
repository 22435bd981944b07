"""Template filters for small shared components: avatars, the site's logo, and the label of a board."""

from typing import Any

from django import template
from django.utils.html import format_html
from django.utils.safestring import SafeString

from board_web.accounts.models import User
from board_web.base.site.models import Site
from board_web.forum.pages.templatetags.board import audience, name
from board_web.shared.clients.schemas import Board
from board_web.shared.ui import people
from board_web.shared.ui.reversing import cached_reverse

register = template.Library()
register.filter("colour", people.colour_of)


@register.filter
def avatar(who: User | dict[str, Any]) -> SafeString:
    """Render the avatar of a user, or of the author of an item to which `people.add_names` has added the author's fields."""
    if isinstance(who, dict):
        name = who["writer"] if people.has_name(who) else ""
        return people.avatar(who.get("writer_id"), name, who.get("picture_hash") or "")
    return people.avatar_of(who)


@register.filter
def logo(site: Site) -> SafeString:
    if site.logo_hash:
        return format_html('<img class="logo" src="{}" alt="" height="32">', cached_reverse("site:logo", site.logo_hash))
    return format_html('<span class="logo" data-initial="{}" aria-hidden="true"></span>', people.initial(site.name))


@register.filter
def lock(board: Board | None) -> str:
    """Render the lock icon of a private board, with its audience as the tooltip."""
    readers = audience(board)
    return format_html('<span class="lock icon-lock" title="{0}"><span class="sr">{0}</span></span>', readers) if readers else ""


@register.filter
def label(board: Board | None) -> str:
    if not board:
        return ""
    return format_html('<span class="board {}"><span>{}</span>{}</span>', people.colour_of(board["id"]), name(board), lock(board))
