"""Template tags for a page's `<head>`: the link to its Atom feed, and Open Graph tags for link previews (ogp.me)."""

import re

from board_rules.reading.policy import EVERYBODY
from django import template
from django.http import HttpRequest
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString, mark_safe
from django.utils.translation import get_language

from board_web.base.memoize import memoized
from board_web.base.site.current import current
from board_web.shared.clients import reader
from board_web.shared.clients.schemas import Article
from board_web.shared.markup import markdown, picture_addresses
from board_web.shared.markup.direction import one_line
from board_web.shared.ui.origin import origin_of
from board_web.shared.ui.reversing import cached_reverse

register = template.Library()
CACHE_BYTES = 1 << 20
# Matches rendered HTML, so that a picture's URL in code or in a link does not count.
_PICTURE = re.compile(r'<img [^>]*?src="([^"]+)"')


@register.simple_tag
def list_head(request: HttpRequest, title: str, feed: str, board_id: str | None = None) -> SafeString:
    """Render the tags for a list of posts. The link to `feed` is included only if a guest may fetch it."""
    policy = reader.scope().policy
    audience = policy.site if board_id is None else policy.audience_of_board(int(board_id))
    site, address = current.site, origin_of(request) + request.path
    return _list_head(site.name, site.tagline, address, str(title), feed if audience == EVERYBODY else None)


@memoized(CACHE_BYTES)
def _list_head(site_name: str, tagline: str, address: str, title: str, feed: str | None) -> SafeString:
    title = one_line(title)
    tags = _tags(site_name, address, {"og:type": "website", "og:title": title, "og:description": tagline or site_name})
    if feed is None:
        return tags
    return format_html('<link rel="alternate" type="application/atom+xml" href="{}" title="{}">\n', feed, title) + tags


@register.simple_tag
def post_head(request: HttpRequest, article: Article) -> SafeString:
    if article.get("hidden_reason"):
        return mark_safe("")
    post = article["id"], article["title"], article["content"], article["created_at"]
    return _post_head(current.site.name, origin_of(request), post, get_language())


@memoized(CACHE_BYTES)
def _post_head(site_name: str, origin: str, post: tuple[str, str, str, str], language: str | None) -> SafeString:
    """`language` is part of the cache key, because an excerpt describes pictures in the active language."""
    article_id, title, content, created_at = post
    meta = {"og:type": "article", "og:title": title, "og:description": description(content), "article:published_time": created_at}
    shown = _PICTURE.search(markdown.render(content, top_heading=2))
    if picture := shown and picture_addresses.parse(shown[1]):
        width, height = map(str, picture.page_size)
        meta |= {"og:image": origin + picture.page_path, "og:image:width": width, "og:image:height": height}
    return _tags(site_name, origin + cached_reverse("pages:article", article_id), meta)


@register.filter
def description(content: str) -> str:
    """Like the `excerpt` filter but cached, because it parses the whole text."""
    return _description(content, get_language())


@memoized(CACHE_BYTES)
def _description(content: str, language: str | None) -> str:
    return markdown.excerpt(content)


def _tags(site_name: str, address: str, meta: dict[str, str]) -> SafeString:
    meta = {"og:site_name": site_name, "og:url": address} | meta
    tags = format_html_join(
        "", '<meta property="{}" content="{}">\n', ((name, one_line(text)) for name, text in meta.items() if text)
    )
    return tags + format_html(
        '<meta name="twitter:card" content="{}">\n', "summary_large_image" if "og:image" in meta else "summary"
    )
