"""Views for search engines: robots.txt (RFC 9309) and the sitemap (sitemaps.org)."""

from collections.abc import Iterator
from xml.etree.ElementTree import Element

from board_rules.reading.policy import EVERYBODY
from django.http import HttpRequest, HttpResponse
from django.urls import reverse
from django.views.decorators.http import require_safe
from servicekit.rest.pagination import PAGE_SIZE_MAX
from servicekit.rest.problems import Unavailable

from board_web.forum.discovery.documents import add, document, xml_response
from board_web.shared.clients import board, reader
from board_web.shared.clients.schemas import Article
from board_web.shared.ui.origin import origin_of
from board_web.shared.ui.reversing import cached_reverse

_NAMESPACE = "http://www.sitemaps.org/schemas/sitemap/0.9"
SITEMAP_PAGES = 10  # One sitemap file has this many pages of PAGE_SIZE_MAX posts.
# Pages that need an account, that only redirect, or that have endless variants.
NOT_FOR_CRAWLERS = (
    *("/login", "/signup", "/settings", "/saved", "/notifications", "/report/", "/mod"),
    *("/search", "/console/", "/live", "/v1/", "/c/", "/a/*/", "/b/*/new", "/b/*sort="),
)


@require_safe
def robots(request: HttpRequest) -> HttpResponse:
    if reader.require_scope().policy.site != EVERYBODY:  # The site is for members only.
        return HttpResponse("User-agent: *\nDisallow: /\n", content_type="text/plain; charset=utf-8")
    lines = [
        "User-agent: *",
        *(f"Disallow: {path}" for path in NOT_FOR_CRAWLERS),
        "",
        f"Sitemap: {origin_of(request)}{reverse('discovery:sitemap')}",
    ]
    return HttpResponse("\n".join(lines) + "\n", content_type="text/plain; charset=utf-8")


@document("application/xml")
def sitemap(request: HttpRequest) -> HttpResponse:
    """Serve the sitemap of all posts if they fit into one file, and otherwise a sitemap index."""
    origin = origin_of(request)
    try:
        cursors = board.article_cursors(SITEMAP_PAGES * PAGE_SIZE_MAX)  # Where each sitemap file but the newest begins.
    except Unavailable:
        cursors = []
    if not cursors:
        return _sitemap_file(origin, None)
    index = Element("sitemapindex", xmlns=_NAMESPACE)
    older = (cached_reverse("discovery:sitemap-before", cursor) for cursor in reversed(cursors))
    for path in (reverse("discovery:sitemap-newest"), *older):
        add(add(index, "sitemap"), "loc", origin + path)
    return xml_response(index)


@document("application/xml")
def sitemap_part(request: HttpRequest, before: int | None = None) -> HttpResponse:
    return _sitemap_file(origin_of(request), None if before is None else str(before))


def _sitemap_file(origin: str, cursor: str | None) -> HttpResponse:
    """Build the sitemap of the posts older than `cursor`. With None, it has the newest posts and the main list pages."""
    urls = Element("urlset", xmlns=_NAMESPACE)
    if cursor is None:
        boards = (cached_reverse("pages:board", listed["slug"]) for listed in board.boards.for_people())
        for path in (reverse("pages:home"), reverse("pages:popular"), *boards):
            add(add(urls, "url"), "loc", origin + path)
    for item in _posts(cursor):
        url = add(urls, "url")
        add(url, "loc", origin + cached_reverse("pages:article", item["id"]))
        add(url, "lastmod", item["modified_at"])
    return xml_response(urls)


def _posts(cursor: str | None) -> Iterator[Article]:
    for _ in range(SITEMAP_PAGES):
        page = board.articles(board_id=None, page_size=PAGE_SIZE_MAX, cursor=cursor)
        yield from page["items"]
        if (cursor := page["next_cursor"]) is None:
            return
