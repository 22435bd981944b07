"""Atom feeds (RFC 4287) of the newest posts of one or all boards, and of today's popular posts.

Entries have only an excerpt, because feed readers keep what they have fetched even after it is edited or deleted here.
"""

from xml.etree.ElementTree import Element

from board_rules.excerpts import with_ellipsis
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import reverse
from django.utils.translation import get_language
from django.utils.translation import gettext as _

from board_web.base.site.current import current
from board_web.forum.discovery.documents import add, document, xml_response
from board_web.forum.pages.templatetags.board import name
from board_web.shared.clients import board
from board_web.shared.clients.schemas import Article
from board_web.shared.markup import markdown
from board_web.shared.markup.direction import isolated, one_line
from board_web.shared.ui import people
from board_web.shared.ui.origin import origin_of
from board_web.shared.ui.reversing import cached_reverse

ENTRIES = 30
MEDIA_TYPE = "application/atom+xml"
# An empty feed needs an update time too. The current time would make it change with every request.
NEVER = "1970-01-01T00:00:00Z"


@document(MEDIA_TYPE)
def newest(request: HttpRequest) -> HttpResponse:
    return _feed(request, "", reverse("pages:home"), board.articles(board_id=None, page_size=ENTRIES)["items"])


@document(MEDIA_TYPE)
def of_board(request: HttpRequest, slug: str) -> HttpResponse:
    shown = board.boards.by_slug(slug)
    if shown is None:
        raise Http404
    page = reverse("pages:board", args=[slug])
    return _feed(request, name(shown), page, board.articles(board_id=shown["id"], page_size=ENTRIES)["items"])


@document(MEDIA_TYPE)
def popular(request: HttpRequest) -> HttpResponse:
    ids = [item["article_id"] for item in board.popular()[:ENTRIES]]
    found = {item["id"]: item for item in board.articles_by_id(ids)} if ids else {}
    return _feed(
        request, _("Popular"), reverse("pages:popular"), [found[article_id] for article_id in ids if article_id in found]
    )


def _feed(request: HttpRequest, title: str, page: str, items: list[Article]) -> HttpResponse:
    """Build a feed. `page` is the path of the equivalent HTML list."""
    people.add_names(items)  # Sets each post's `writer` to its author's name.
    origin, site = origin_of(request), current.site
    feed = Element("feed", {"xmlns": "http://www.w3.org/2005/Atom", "xml:lang": get_language()})
    add(feed, "id", origin + request.path)
    add(feed, "title", " · ".join(filter(None, (title, isolated(site.name)))))  # `isolated` confines right-to-left text.
    if site.tagline:
        add(feed, "subtitle", one_line(site.tagline))
    add(feed, "updated", max((item["modified_at"] for item in items), default=NEVER))
    add(add(feed, "author"), "name", one_line(site.name))
    add(feed, "link", rel="self", type=MEDIA_TYPE, href=origin + request.path)
    add(feed, "link", rel="alternate", type="text/html", href=origin + page)
    for item in items:
        _fill_entry(add(feed, "entry"), item, origin)
    return xml_response(feed)


def _fill_entry(entry: Element, item: Article, origin: str) -> None:
    address = origin + cached_reverse("pages:article", item["id"])
    add(entry, "id", address)
    add(entry, "title", one_line(item["title"]))
    add(entry, "link", rel="alternate", type="text/html", href=address)
    add(entry, "published", item["created_at"])
    add(entry, "updated", item["modified_at"])
    add(add(entry, "author"), "name", item["writer"])
    if (its_board := board.boards.by_id(item["board_id"])) is not None:
        add(entry, "category", term=its_board["slug"], label=name(its_board))
    add(entry, "summary", markdown.excerpt(with_ellipsis(item["excerpt"])))
