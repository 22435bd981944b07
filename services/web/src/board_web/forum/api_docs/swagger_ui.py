"""Serves Swagger UI from the package drf-spectacular-sidecar.

The package is not in INSTALLED_APPS, because every start of web would then copy, hash and compress megabytes of its static files.
"""

from importlib.resources import files

import drf_spectacular_sidecar
from django.http import FileResponse, Http404, HttpRequest
from django.views.decorators.cache import cache_control
from django.views.decorators.http import require_safe

# The page adds this to the files' URLs, so browsers may cache them until an upgrade.
VERSION: str = drf_spectacular_sidecar.__version__
CACHE_SECONDS = 365 * 24 * 3600
DIRECTORY = "static/drf_spectacular_sidecar/swagger-ui-dist"
CONTENT_TYPES = {
    "swagger-ui-bundle.js": "text/javascript; charset=utf-8",
    "swagger-ui-bundle.js.LICENSE.txt": "text/plain; charset=utf-8",
    "swagger-ui.css": "text/css; charset=utf-8",
}


@require_safe
@cache_control(public=True, max_age=CACHE_SECONDS, immutable=True)
def serve(request: HttpRequest, name: str) -> FileResponse:
    if name not in CONTENT_TYPES:
        raise Http404
    file = files(drf_spectacular_sidecar).joinpath(f"{DIRECTORY}/{name}")
    return FileResponse(file.open("rb"), content_type=CONTENT_TYPES[name])
