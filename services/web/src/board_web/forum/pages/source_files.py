"""Serves the static files from their sources in debug mode, so that a saved style or script shows at the next page load.

`./board console` uses it too, with a cache, because collecting the files would delay its start.
"""

import mimetypes
from collections.abc import Callable
from functools import lru_cache
from typing import Any

from django.conf import settings
from django.contrib.staticfiles import finders
from django.http import HttpRequest, HttpResponse, HttpResponseNotFound

from board_web.forum.pages.storage import BUNDLES, bundle

EDITORS_FILES = [".*", "*~", "#*"]
FILES_CACHED = 32


class SourceFilesMiddleware:
    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response
        self._read = lru_cache(0 if settings.DEBUG else FILES_CACHED)(_read)

    def __call__(self, request: HttpRequest) -> HttpResponse:
        if not request.path.startswith(settings.STATIC_URL):
            return self._get_response(request)
        name = request.path.removeprefix(settings.STATIC_URL)
        content = self._read(name)
        if content is None:
            return HttpResponseNotFound("There is no such static file.\n", content_type="text/plain")
        content_type = mimetypes.guess_type(name)[0] or "application/octet-stream"
        if content_type.startswith("text/"):
            content_type += "; charset=utf-8"
        return HttpResponse(content, content_type=content_type, headers={"Cache-Control": "no-store"})


def _read(name: str) -> bytes | None:
    sources = _sources()
    if name in BUNDLES:
        return bundle(sources)[name].encode()
    if name not in sources:
        return None
    storage, path = sources[name]
    with storage.open(path) as file:
        return bytes(file.read())


def _sources() -> dict[str, Any]:
    """Return the storage and path of each static file, by the name that `collectstatic` would give it."""
    sources: dict[str, Any] = {}
    for finder in finders.get_finders():
        for path, storage in finder.list(EDITORS_FILES):
            prefix = getattr(storage, "prefix", None)
            name = f"{prefix}/{path}" if prefix else path
            sources.setdefault(name, (storage, path))
    return sources
