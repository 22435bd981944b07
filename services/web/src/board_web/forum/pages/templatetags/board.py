"""Template tags and filters for times, numbers, users' texts, the rows of post lists, and comment threads.

Fragments that look the same for everybody are cached, so a list of 40 rows costs little more than an empty one. A cached function
takes all that it shows as hashable arguments, so that they form the cache key. Times arrive as ISO 8601 strings.
"""

from collections.abc import Hashable, Iterator, Mapping
from datetime import datetime, tzinfo
from functools import lru_cache
from typing import Any, NamedTuple

from board_events.fields import COMMENT_TEXTS, POST_HEADINGS
from board_rules import excerpts
from board_rules.mentions import MENTIONS_MAX
from board_rules.reading.policy import EVERYBODY, STAFF
from django import template
from django.conf import settings
from django.template.defaultfilters import stringfilter
from django.template.loader import get_template
from django.utils import timezone
from django.utils.html import format_html
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import get_language, ngettext
from django.utils.translation import gettext as _

from board_web.accounts import admission
from board_web.accounts.models import User
from board_web.base.memoize import memoized
from board_web.base.site import mode
from board_web.forum.moderation.views.boards import AUDIENCE_NAMES
from board_web.forum.pages import threads
from board_web.forum.pages.threads import Entry
from board_web.forum.pictures import presenting
from board_web.shared.clients.reader import scope as reader_scope
from board_web.shared.clients.schemas import Article, Board, Comment, PopularArticle
from board_web.shared.markup import direction, folding
from board_web.shared.markup import markdown as texts
from board_web.shared.ui import mention_links, people
from board_web.shared.ui.formatting import as_called, number

register = template.Library()
register.filter("one_line", stringfilter(direction.one_line))
register.filter("isolated", stringfilter(direction.isolated))
register.filter(as_called)
register.filter(number)
register.simple_tag(admission.is_offered, name="offers_sign_up")
CACHE_ENTRIES = 2048
CACHE_BYTES = 16 << 20
THREADS_BYTES = 4 << 20
MINUTE, HOUR = 60, 3600
DAY = 24 * HOUR
# The fields of a list row, of a comment and so on that the cached templates receive. Any field that they show must be listed.
ROW = (
    "id",
    *POST_HEADINGS,
    "comment_count",
    "like_count",
    "view_count",
    "writer",
    "writer_id",
    "has_page",  # The author has a profile page.
    "by_imported_author",
    "picture_hash",
    "by_staff",
    "picture",
    "is_unread",
    "on_its_way",  # The visitor's own new post, which the service for lists does not have yet.
    "is_on_top",  # Shown as pinned.
    "new_comments",
)
COMMENT = (
    "id",
    *COMMENT_TEXTS,
    "writer",
    "writer_id",
    "has_page",
    "by_imported_author",
    "picture_hash",
    "modified_at",
    "edited_by_staff",
    "deleted",
    "hidden_reason",
    "is_blocked",
    "is_new",
    "by_staff",
    "warning",
)
RANK = ("article_id", "title", "score")
POST_ACTIONS = ("id", "liked", "like_count", "like_version", "hidden_reason", "locked", "is_emptied")
EVENT = ("topic", "partition", "offset")
BOARD = ("id", "name_ko", "name_en", "reading")
# The fields that determine how a comment looks in its thread.
IN_THREAD = (*COMMENT, "parent_id", "created_at")
_ID_PLACEHOLDER = "COMMENT_ID"
_CSRF_PLACEHOLDER = "CSRF_TOKEN"
_TEXT_SEPARATOR = '<hr class="next-text">'  # No rendered text contains this, because the sanitizer allows no class on a rule.
Shown = tuple[tuple[str, Any], ...]  # A dict's items as a hashable tuple.
Year = tuple[int, tzinfo | None]  # The current year and the site's time zone, on which a formatted date depends.


class _Reader(NamedTuple):
    """The reader in a thread's cache key. `id` is None unless they commented in it, so that other readers share a rendering."""

    id: int | None
    is_authenticated: bool
    is_staff: bool


@register.simple_tag
def article_rows(items: list[Article], with_boards: bool) -> SafeString:
    """Render the rows of a list of posts. `with_boards` adds each post's board."""
    now, language, scope = _this_minute(), _language(), reader_scope()
    # Rows link to the Kafka monitoring pages (the console) if the reader may open them. The site's mode (learner or club) can
    # overrule the setting. While any board is private, only staff may.
    console_is_public = mode.opens_console() or (settings.CONSOLE_IS_PUBLIC and not mode.is_club())
    has_console = console_is_public and (scope.policy.is_public or scope.audience == STAFF)
    rows = [
        _render(
            "pages/_row.html",
            _hashable_fields(item, ROW),
            (
                ("time", short_time(item["created_at"], now, language, now.tzinfo)),
                ("board", _hashable_fields(item["board"], BOARD) if with_boards and item["board"] else ()),
                ("has_console", has_console),
            ),
            language,
        )
        for item in items
    ]
    return mark_safe("".join(rows))  # noqa: S308 - rendered templates


@register.simple_tag
def popular_ranks(entries: list[PopularArticle]) -> SafeString:
    """Render the items of the short ranking beside the home page's list."""
    language, ranks = _language(), []
    for entry in entries:
        board = _hashable_fields(entry["board"], BOARD) if entry["board"] else ()
        ranks.append(_render("pages/_rank.html", _hashable_fields(entry, RANK), (("board", board),), language))
    return mark_safe("".join(ranks))  # noqa: S308 - rendered templates


@register.simple_tag
def cached_include(path: str, **arguments: Hashable) -> SafeString:
    """Like `{% include path with … only %}`, but cached. The template may depend only on its arguments and the language."""
    return _render(path, (), tuple(arguments.items()), _language())


@register.simple_tag(takes_context=True)
def account_menu(context: template.Context, user: User, unseen: int) -> SafeString:
    """Render the bell with the number of unseen notifications, and the menu under the member's avatar."""
    arguments = (
        ("name", user.name),
        ("avatar", people.avatar_of(user)),
        ("is_staff", user.is_staff),
        ("unseen", unseen),
        ("has_notifications", "notification" not in settings.SERVICES_OFF),
    )
    return _render_with_forms(context, "pages/_account_menu.html", (), arguments)


@register.simple_tag(takes_context=True)
def post_actions(context: template.Context, article: Article, reader: Any, **state: bool) -> SafeString:
    """Render the buttons and the menu below a post. `state` has `is_mine`, `is_saved` and `is_closed`."""
    arguments = ("is_member", reader.is_authenticated), ("is_staff", reader.is_staff), ("has_content", bool(article["content"]))
    fields = _hashable_fields(article, POST_ACTIONS)
    return _render_with_forms(context, "pages/_post_actions.html", fields, (*arguments, *state.items()))


@register.simple_tag
def event_address(event: Mapping[str, Any], is_linked: bool) -> SafeString:
    """Render where a post's latest event is in Kafka. `is_linked` adds a link to the record in the console."""
    return _render("pages/_event.html", _hashable_fields(event, EVENT), (("is_linked", is_linked),), _language())


@register.simple_tag
def thread_items(comments: list[Comment], reader: Any, is_closed: bool, deleted: str) -> SafeString:
    """Render a page of comments as nested list items. The cache key has all that is shown, so it is never stale.

    After the reader has deleted a comment, `deleted` says where to show a notice: before the comment with this id, or "1": last.
    """
    now, reader_id = timezone.localtime(), str(reader.id)
    own_comments = [comment for comment in comments if comment["writer_id"] == reader_id]
    warnings = {item["id"]: warning for item in own_comments if (warning := mention_warning(reader, item.get("content")))}
    items: list[Mapping[str, Any]] = [
        {**comment, "warning": format_html("{}{}", comment.get("warning", ""), warnings[comment["id"]])}
        if comment["id"] in warnings
        else comment
        for comment in comments
    ]
    comment_values = tuple((_age(comment["created_at"], now), *map(comment.get, IN_THREAD)) for comment in items)
    reader_key = _Reader(reader.id if own_comments else None, reader.is_authenticated, reader.is_staff)
    year = now.year, now.tzinfo
    html = _thread(comment_values, reader_key, is_closed, deleted, year=year, language=_language())
    return mention_links.thread_with_links(presenting.with_galleries_and_cards(html), comments)


def _with_links_and_cards(html: SafeString, text: Mapping[str, Any] | None = None) -> SafeString:
    """Add mention links, galleries and file cards. They depend on the database, so they are applied after the caches."""
    return mention_links.with_links(presenting.with_galleries_and_cards(html), text)


@memoized(THREADS_BYTES)
def _thread(
    comment_values: tuple[tuple[Any, ...], ...], reader: _Reader, is_closed: bool, deleted: str, *, year: Year, language: str
) -> SafeString:
    """Render the thread. `comment_values` has a tuple for each comment: its rounded age, and then its IN_THREAD fields."""

    def pieces() -> Iterator[str]:
        for entry in threads.build([dict(zip(("age", *IN_THREAD), values, strict=True)) for values in comment_values]):
            if entry.comment["id"] == deleted:
                yield get_template("pages/_deleted.html").render()
            time = _ago(entry.comment["created_at"], entry.comment["age"], year, language)
            yield thread_entry(entry, reader, is_closed, time)
            yield "<ol>" if entry.replies else "</details></li>"  # `thread_entry` leaves <li><details> open.
            yield "</ol></details></li>" * len(entry.ends) + "\n"  # Closes the reply lists that end here.
        if deleted == "1":
            yield get_template("pages/_deleted.html").render()

    return mark_safe("".join(pieces()))  # noqa: S308 - rendered templates and literal tags


def thread_entry(entry: Entry, reader: Any, is_closed: bool = False, time: SafeString | None = None) -> SafeString:
    """Render one comment for this reader, up to where its replies begin. `is_closed` means that they may not write here."""
    time, language = time or ago(entry.comment["created_at"]), _language()
    is_mine = str(reader.id) == entry.comment["writer_id"]
    parent_link = people.link(entry.answers) if entry.answers else None  # A link to the author of the parent comment.
    is_writable = not is_closed and not entry.comment.get("hidden_reason")
    permissions = (
        ("may_reply", is_writable),
        ("may_quote", is_writable and reader.is_authenticated),
        ("may_edit", not is_closed if reader.is_staff else is_writable and is_mine),
        ("may_delete", is_mine or reader.is_staff),
        ("may_report", reader.is_authenticated and not is_mine and not reader.is_staff),
        ("may_moderate", reader.is_staff),
    )
    arguments = ("time", time), ("replies_to", parent_link), ("earlier_parent_id", entry.earlier), ("reply_count", entry.replies)
    fields = (*_hashable_fields(entry.comment, COMMENT), ("permissions", permissions))
    return _render("pages/_comment.html", fields, arguments, language)


@register.simple_tag
def comment_actions(comment_id: str, permissions: Shown) -> SafeString:
    """Render a comment's buttons. They differ between comments only in the id, so one cached rendering serves all."""
    html = _render("pages/_comment_actions.html", (("id", _ID_PLACEHOLDER), *permissions), (), _language())
    return mark_safe(html.replace(_ID_PLACEHOLDER, str(int(comment_id))))  # noqa: S308 - a rendered template and a number


# Each comment has these two texts. As filters they cost less than with `{% blocktranslate %}`.
@register.filter
def replies_label(count: int) -> str:
    return ngettext("%(replies)s reply", "%(replies)s replies", count) % {"replies": count}


@register.filter
def collapse_label(name: str) -> str:
    return _("Collapse the comment by %(name)s") % {"name": name}


def _hashable_fields(item: Mapping[str, Any], names: tuple[str, ...]) -> Shown:
    return tuple(zip(names, map(item.get, names), strict=True))


@memoized(CACHE_BYTES)
def _render(path: str, fields: Shown, arguments: Shown, language: str) -> SafeString:
    """Render a template with `fields` as its `item`, and with `arguments`. `language` is part of the cache key."""
    context = {"item": dict(fields), **dict(arguments)}
    context["board"] = dict(context.get("board", ()))
    return mark_safe(get_template(path).render(context))  # noqa: S308 - a rendered template


def _render_with_forms(context: template.Context, path: str, fields: Shown, arguments: Shown) -> SafeString:
    """Like `_render`, for a template with `{% csrf_token %}`. The cache has a placeholder, and never a visitor's token."""
    html = _render(path, fields, (*arguments, ("csrf_token", _CSRF_PLACEHOLDER)), _language())
    placeholder = f'value="{_CSRF_PLACEHOLDER}"'  # A user's text cannot contain this, because its quotes are escaped.
    if placeholder not in html:  # Reading the token sets a cookie, which would keep a guest's page out of the cache.
        return html
    return mark_safe(html.replace(placeholder, format_html('value="{}"', context["csrf_token"])))  # noqa: S308 - both are escaped


def _language() -> str:
    return get_language() or "ko"


def _this_minute() -> datetime:
    """Return the current time without seconds, for use in cache keys."""
    return timezone.localtime().replace(second=0, microsecond=0)


@lru_cache(CACHE_ENTRIES)
def short_time(text: str, now: datetime, language: str, zone: tzinfo | None = None) -> SafeString:
    """Format a time for a list: as an age during the first day, and then as a date. There is no room for a time zone."""
    time = _local(text)
    seconds = int(now.timestamp() - time.timestamp())
    if seconds < MINUTE:
        return _time(time, _("just now"))
    if seconds < HOUR:
        return _time(time, _("%(count)dm ago") % {"count": seconds // MINUTE})
    if seconds < 24 * HOUR:
        return _time(time, _("%(count)dh ago") % {"count": seconds // HOUR})
    if language == "ko":
        return _time(time, f"{time:%m.%d}" if time.year == now.year else f"{time:%y.%m.%d}")
    return _time(time, f"{time:%b} {time.day}" if time.year == now.year else f"{time:%b %Y}")


@register.simple_tag
def short(text: str) -> SafeString:
    return short_time(text, _this_minute(), _language(), timezone.get_current_timezone())


@register.simple_tag
def ago(text: str) -> SafeString:
    """Format a time as minutes or hours ago, or after a day as a date."""
    now = timezone.localtime()
    return _ago(text, _age(text, now), (now.year, now.tzinfo), _language())


def _age(text: str, now: datetime) -> int:
    """Return the age in seconds, rounded down to the precision that `ago` shows, so that it can be a cache key."""
    seconds = max(0, int((now - datetime.fromisoformat(text)).total_seconds()))
    return DAY if seconds >= DAY else seconds - seconds % (MINUTE if seconds < HOUR else HOUR)


@lru_cache(CACHE_ENTRIES)
def _ago(text: str, seconds: int, year: Year, language: str) -> SafeString:
    """Format the time `text`, whose age is `seconds`. The current `year` and `language` only serve as part of the cache key."""
    time = _local(text)
    if seconds < MINUTE:
        return _time(time, _("just now"))
    if seconds < HOUR:
        minutes = seconds // MINUTE
        return _time(time, ngettext("%(count)d minute ago", "%(count)d minutes ago", minutes) % {"count": minutes})
    if seconds < 24 * HOUR:
        hours = seconds // HOUR
        return _time(time, ngettext("%(count)d hour ago", "%(count)d hours ago", hours) % {"count": hours})
    return _time(time, _day_and_time(time))


def _local(text: str) -> datetime:
    return timezone.localtime(datetime.fromisoformat(text))


def _day_and_time(time: datetime) -> str:
    """Format a date of this year with its time and zone, and any other with its year."""
    is_this_year = time.year == timezone.localdate().year
    if _language() == "ko":
        return f"{time:%m.%d %H:%M %Z}" if is_this_year else f"{time:%Y.%m.%d}"
    return f"{time:%b} {time.day}, {time:%H:%M %Z}" if is_this_year else f"{time:%b} {time.day}, {time:%Y}"


def _full(time: datetime) -> str:
    if _language() == "ko":
        return f"{time.year}년 {time.month}월 {time.day}일 {time:%H:%M %Z}"
    return f"{time:%B} {time.day}, {time:%Y, %H:%M %Z}"


def _time(time: datetime, label: str) -> SafeString:
    return format_html('<time datetime="{}" title="{}">{}</time>', time.isoformat(timespec="seconds"), _full(time), label)


@register.filter
def name(board: Board | None) -> str:
    return direction.isolated(board["name_ko"] if _language() == "ko" else board["name_en"]) if board else ""


@register.filter
def audience(board: Board | None) -> str:
    """Return who may read a private board, in the reader's language, or an empty string for a public one."""
    reading = (board and board.get("reading")) or EVERYBODY
    return "" if reading == EVERYBODY else str(AUDIENCE_NAMES[reading])


@register.filter
def private_mark(board: Board | None) -> str:
    return format_html(' <span class="tag private icon-lock">{}</span>', label) if (label := audience(board)) else ""


@register.filter
def option_label(board: Board) -> str:
    """Return a board's name for a drop-down list, with its audience if it is private."""
    return f"{name(board)} ({label})" if (label := audience(board)) else name(board)


@register.filter
def writer(item: dict[str, Any]) -> SafeString:
    return people.link(item)


@register.filter
@stringfilter
def dir_attribute(text: str) -> SafeString:
    """Return ` dir="auto"` if the text has right-to-left letters, for the element around it."""
    return mark_safe(' dir="auto"' if direction.RIGHT_TO_LEFT.search(text) else "")  # noqa: S308 - one of two literals


@register.filter
def excerpt(text: str) -> str:
    """Return the beginning of a user's text on one line, without Markdown syntax."""
    return texts.excerpt(text)


register.filter(excerpts.with_ellipsis)


@register.filter
def shortened(text: str, limit: int) -> str:
    return excerpts.shorten(excerpts.lines_of(text), limit)


@register.filter
def markdown(text: str, top_heading: int = 2) -> SafeString:
    return _with_links_and_cards(texts.render(text, top_heading=top_heading))


@register.filter
def content_html(text: Mapping[str, Any], top_heading: int = 2) -> SafeString:
    """Like `markdown`, for a stored post or comment, whose mentions keep their members through changes of name."""
    return _with_links_and_cards(texts.render(text["content"], top_heading=top_heading), text)


@register.simple_tag
def copy_html(content: str, original: Mapping[str, Any] | None) -> SafeString:
    """Like `content_html`, for an excerpt or a reported copy of a text. The original may have been deleted."""
    return _with_links_and_cards(texts.render(content, top_heading=3), original or None)


@register.filter
def cacheable_markdown(text: str, top_heading: int) -> SafeString:
    """Like `markdown`, for a cached template. The output must still pass through `_with_links_and_cards`."""
    return texts.render(text, top_heading=top_heading)


@register.filter
def folded(html: SafeString) -> SafeString:
    """Fold the long quotations in the output of `markdown` or `cacheable_markdown`."""
    return folding.with_folded_quotations(html)


def thread_contents(article: Article, comments: list[Comment]) -> list[SafeString]:
    """Return the HTML of a post's content and then of each comment's, as the post's page has it.

    The texts get their links and cards together, so that the number of queries does not depend on the number of comments.
    """
    contents = [folded(cacheable_markdown(article["content"], top_heading=2))]
    contents += [folded(cacheable_markdown(comment["content"], top_heading=3)) for comment in comments]
    joined = mark_safe(_TEXT_SEPARATOR.join(contents))  # noqa: S308 - sanitized HTML and a literal tag
    with_cards = presenting.with_galleries_and_cards(joined).split(_TEXT_SEPARATOR)
    return mention_links.each_with_links(list(zip(with_cards, [article, *comments], strict=True)))


@register.simple_tag
def mention_warning(author: Any, *parts: str | None) -> str:
    """Render a warning for the author if these parts of a text mention more members than are notified."""
    if not mention_links.exceeds_limit("\n\n".join(filter(None, parts)), author.name):
        return ""
    text = _("Too many mentions: at most the first %(count)d members are notified. Mention the others in a new comment.")
    return format_html('<p class="strip" role="status">{}</p>', text % {"count": MENTIONS_MAX})


@register.filter
def staff_mark(is_staff: bool) -> str:
    return format_html(' <span class="staff">{}</span>', _("Staff")) if is_staff else ""


@register.simple_tag
def asks_about_strangers() -> bool:
    """Return whether staff are asked if strangers may join and read. No stranger reaches a learner's local board."""
    return bool(settings.PUBLIC_URL or settings.PROXIES or mode.is_club()) and admission.has_open_question()
