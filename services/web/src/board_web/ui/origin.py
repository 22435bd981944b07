"""How addresses begin that are read elsewhere: in a feed, a sitemap, or the preview of a shared link."""

from django.conf import settings
from django.http import HttpRequest


def origin_of(request: HttpRequest) -> str:
    """Scheme and host. The public address goes first: behind a proxy a request may name the board's own port."""
    return str(settings.PUBLIC_URL) or f"{request.scheme}://{request.get_host()}"
