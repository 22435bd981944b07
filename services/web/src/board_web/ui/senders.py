"""Which site a form was sent from.

A page that offers a form again, with a new CSRF token, vouches for it. So that is done only for forms of this board's own pages.
"""

from enum import Enum, auto
from urllib.parse import urlsplit

from django.conf import settings
from django.http import HttpRequest

SAFE_METHODS = ("GET", "HEAD")
# To a browser, another port of this host is the same site. It gets our cookies, and is somebody else all the same.
OTHER_SITES = ("cross-site", "same-site")


class Sender(Enum):
    """`UNKNOWN`: the browser does not say, or a proxy in between has changed the address."""

    THIS_BOARD = auto()
    ANOTHER_SITE = auto()
    UNKNOWN = auto()


def sender_of(request: HttpRequest) -> Sender:
    """By what only a browser can set: pages cannot choose these headers. A request that sends no form is this board's."""
    # Django sets the attribute once it has accepted the origin and the token.
    if request.method in SAFE_METHODS or getattr(request, "csrf_processing_done", False):
        return Sender.THIS_BOARD
    site, origin = request.headers.get("Sec-Fetch-Site"), _origin(request)
    if site in OTHER_SITES:
        return Sender.ANOTHER_SITE
    ours = (f"{request.scheme}://{request.get_host()}", *settings.CSRF_TRUSTED_ORIGINS)
    if origin in ours or (origin is None and site == "same-origin"):
        return Sender.THIS_BOARD
    if site == "same-origin" or origin in (None, f"https://{request.get_host()}"):
        return Sender.UNKNOWN
    return Sender.ANOTHER_SITE


def _origin(request: HttpRequest) -> str | None:
    """Older browsers name it only as a part of the Referer."""
    if "Origin" in request.headers:
        return request.headers["Origin"]
    try:
        page = urlsplit(request.headers.get("Referer", ""))
    except ValueError:
        return None
    return f"{page.scheme}://{page.netloc}" if page.netloc else None
