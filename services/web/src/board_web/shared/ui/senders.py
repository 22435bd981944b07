"""Determines whether a form was submitted from this site or from another one.

Offering a form again with a fresh CSRF token vouches for it, so error pages do that only for forms from this site's own pages.
"""

from enum import Enum, auto
from urllib.parse import urlsplit

from django.conf import settings
from django.http import HttpRequest

SAFE_METHODS = ("GET", "HEAD")
# To a browser, another port of this host is "same-site". It gets our cookies, but may be a different application.
OTHER_SITES = ("cross-site", "same-site")


class Sender(Enum):
    """Where a form came from. It is UNKNOWN if the browser does not say, or a proxy has changed the address."""

    THIS_BOARD = auto()
    ANOTHER_SITE = auto()
    UNKNOWN = auto()


def sender_of(request: HttpRequest) -> Sender:
    """Classify a request by headers that pages cannot forge. GET and HEAD count as coming from this board."""
    # Django sets the attribute once it has accepted the origin and the token.
    if request.method in SAFE_METHODS or getattr(request, "csrf_processing_done", False):
        return Sender.THIS_BOARD
    site, origin = request.headers.get("Sec-Fetch-Site"), _origin(request)
    if site in OTHER_SITES:
        return Sender.ANOTHER_SITE
    ours = (f"{request.scheme}://{request.get_host()}", *settings.CSRF_TRUSTED_ORIGINS)
    if origin in ours or (origin is None and site == "same-origin"):
        return Sender.THIS_BOARD
    # The origin is missing, or a proxy that changes the host or ends HTTPS may be the reason why it differs from ours.
    if site == "same-origin" or origin in (None, f"https://{request.get_host()}"):
        return Sender.UNKNOWN
    return Sender.ANOTHER_SITE


def _origin(request: HttpRequest) -> str | None:
    """Return the request's origin. Older browsers send it only as part of the Referer."""
    if "Origin" in request.headers:
        return request.headers["Origin"]
    try:
        page = urlsplit(request.headers.get("Referer", ""))
    except ValueError:
        return None
    return f"{page.scheme}://{page.netloc}" if page.netloc else None
