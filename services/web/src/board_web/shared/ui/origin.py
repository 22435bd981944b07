"""The origin for absolute URLs in feeds, sitemaps and link previews."""

from django.conf import settings
from django.http import HttpRequest


def origin_of(request: HttpRequest) -> str:
    """Return the scheme and host. The public URL takes precedence, because a proxy may send the board's internal address."""
    return str(settings.PUBLIC_URL) or f"{request.scheme}://{request.get_host()}"
