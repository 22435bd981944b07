"""Serves Chart.js from the package chartkick.

The package is not in INSTALLED_APPS, because every start of web would then copy, hash and compress a megabyte for one page.
"""

from functools import cache
from importlib import metadata, resources

from django.http import HttpRequest, HttpResponse
from django.views.decorators.cache import cache_control

from board_web.kafka.console.access import readable

CACHE_SECONDS = 365 * 24 * 3600


@cache
def version() -> str:
    """Return the package's version. The page adds it to the URL, so browsers may cache the script until an upgrade."""
    return metadata.version("chartkick")


@readable
@cache_control(private=True, max_age=CACHE_SECONDS, immutable=True)
def serve(request: HttpRequest) -> HttpResponse:
    script = resources.files("chartkick").joinpath("django/static/chartkick/Chart.bundle.js")
    return HttpResponse(script.read_bytes(), content_type="text/javascript; charset=utf-8")
