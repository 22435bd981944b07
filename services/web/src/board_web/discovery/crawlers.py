"""For search engines: what to leave alone (robots.txt, RFC 9309), and where the posts are (sitemaps.org)."""

from collections.abc import Iterator
from xml.etree.ElementTree import Element

from django.http import HttpRequest, HttpResponse
from django.views.decorators.http import require_safe
from servicekit.pagination import PAGE_SIZE_MAX

from board_web.discovery.documents import add, answer, document
from board_web.pages import board
from board_web.pages.origin import origin_of

# Of PAGE_SIZE_MAX posts each. Crawlers reach older ones through the lists.
SITEMAP_PAGES = 10
# Pages that need an account, that only lead to others, or of which there is no end.
NOT_FOR_CRAWLERS = (
    *("/login", "/signup", "/settings", "/saved", "/notifications", "/report/", "/mod"),
    *("/search", "/console/", "/live", "/v1/", "/c/", "/a/*/", "/b/*/new", "/b/*sort="),
)


@require_safe
def robots(request: HttpRequest) -> HttpResponse:
    lines = [
        "User-agent: *",
        *(f"Disallow: {path}" for path in NOT_FOR_CRAWLERS),
        "",
        f"Sitemap: {origin_of(request)}/sitemap.xml",
    ]
    return HttpResponse("\n".join(lines) + "\n", content_type="text/plain; charset=utf-8")


@document("application/xml")
def sitemap(request: HttpRequest) -> HttpResponse:
    origin, urls = origin_of(request), Element("urlset", xmlns="http://www.sitemaps.org/schemas/sitemap/0.9")
    for path in ("/", "/popular", *(f"/b/{one['slug']}" for one in board.boards.for_people())):
        add(add(urls, "url"), "loc", origin + path)
    for item in _newest():
        url = add(urls, "url")
        add(url, "loc", f"{origin}/a/{item['id']}")
        add(url, "lastmod", item["modified_at"])
    return answer(urls)


def _newest() -> Iterator[board.Json]:
    cursor = None
    for _ in range(SITEMAP_PAGES):
        page = board.articles(board_id=None, page_size=PAGE_SIZE_MAX, cursor=cursor)
        yield from page["items"]
        if (cursor := page["next_cursor"]) is None:
            return
