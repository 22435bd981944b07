"""Helpers for feeds and sitemaps: XML that is well-formed whatever users typed, and support for conditional requests."""

import hashlib
import re
import threading
import time
from collections.abc import Callable
from functools import wraps
from typing import Any
from xml.etree.ElementTree import Element, SubElement, tostring

from cachetools import LRUCache
from django.http import HttpRequest, HttpResponse
from django.utils.http import http_date
from django.utils.translation import get_language
from django.views.decorators.http import require_safe

from board_web.base import peers
from board_web.forum.pages.guest_pages import View, cached_for_guests

# What XML 1.0 cannot hold, not even as a reference (section 2.2).
_NO_XML = re.compile("[\x00-\x08\x0b\x0c\x0e-\x1f\ud800-\udfff\ufffe\uffff]")
DATED_MAX = 256  # The most documents whose Last-Modified time is remembered.
# Maps path and language to the hash of the last response, and the time at which it first appeared.
_dates = LRUCache[tuple[str, str | None], tuple[str, int]](DATED_MAX)
_lock = threading.Lock()
_DATE = "document date"


def add(parent: Element, name: str, text: str | None = None, **attributes: str) -> Element:
    """Append a child element and return it."""
    child = SubElement(parent, name, attributes)
    child.text = text
    return child


def xml_response(root: Element) -> HttpResponse:
    text = _NO_XML.sub("", tostring(root, encoding="unicode"))
    return HttpResponse(f'<?xml version="1.0" encoding="utf-8"?>\n{text}\n')


def document(media_type: str) -> Callable[[View], View]:
    """Decorate a view whose `xml_response` is the same for all guests. The ETag and the 304 come from a middleware."""

    def decorate(view: View) -> View:
        cached = cached_for_guests(view)

        @require_safe
        @wraps(view)
        def show(request: HttpRequest, **path: Any) -> HttpResponse:
            response = cached(request, **path)
            response["Content-Type"] = f"{media_type}; charset=utf-8"
            if (since := _last_modified(request.path, response.content)) is not None:
                response["Last-Modified"] = http_date(since)
            return response

        return show

    return decorate


def _last_modified(path: str, content: bytes) -> int | None:
    """Return when web first served this content. The newest post's time would not reflect a deleted post."""
    key, digest = (path, get_language()), hashlib.sha256(content).hexdigest()
    with _lock:
        known, before = _dates.get(key, ("", 0))
        if digest == known:
            return before
        since = int(time.time())
        # Last-Modified has whole seconds, so a second change within one second gets only an ETag.
        if since <= before:
            return None
        _dates[key] = digest, since
    # A process that has not served this content would otherwise keep its old date when a deletion brings the old content back.
    peers.send(_DATE, *key, digest, since)
    return since


def _on_date(path: str, language: str | None, digest: str, since: int) -> None:
    with _lock:
        _dates[path, language] = digest, since


peers.subscribe(_DATE, _on_date)
