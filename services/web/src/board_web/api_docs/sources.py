"""Fetches and caches the OpenAPI document of each service that has public routes.

A service that does not respond keeps its last known document, so that a client generated during a restart loses no route.
"""

import json
import logging
import threading
import time
from concurrent.futures import wait
from functools import cache, partial
from typing import Any

from django.utils.translation import override
from drf_spectacular.generators import SchemaGenerator
from drf_spectacular.renderers import OpenApiJsonRenderer
from servicekit.rest.problems import Unavailable

from board_web.clients import http
from board_web.gateway import routes

log = logging.getLogger(__name__)
Json = dict[str, Any]
# A service generates its document anew for each request. This bounds that work, and still shows an edited route soon.
CACHE_SECONDS = 3.0


class Documents:
    """The cache. It holds JSON text, which is smaller than the objects and gives each caller a copy to change."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._texts: dict[str, str] = {}
        self._refresh_at = 0.0  # On the monotonic clock.

    def load(self) -> dict[str, Json]:
        """Return the documents by service, without those of services that have never responded."""
        # While one thread refreshes, the others use the old documents. They wait only if there are none.
        if self._lock.acquire(blocking=not self._texts):
            try:
                if time.monotonic() >= self._refresh_at:
                    self._texts = self._texts | _fetch_all()
                    self._refresh_at = time.monotonic() + CACHE_SECONDS
            finally:
                self._lock.release()
        return {name: json.loads(text) for name, text in self._texts.items()}


def _fetch_all() -> dict[str, str]:
    """Ask all services concurrently, and return the documents that arrive within one common timeout."""
    others = [service for service in routes.services().values() if service.name != routes.WEB]
    futures = {service.name: http.part(partial(_fetch, service)) for service in others}
    texts = {routes.WEB: _own_document()}
    wait(futures.values(), http.PAGE_TIMEOUT_SECONDS)
    for name, future in futures.items():
        try:
            texts[name] = future.result(timeout=0)
        except (http.Refused, Unavailable, TimeoutError) as error:
            log.warning("%s did not send its OpenAPI document: %r", name, error)
    return texts


def _fetch(service: routes.Service) -> str:
    document = http.ask("GET", f"{service.url}/v1/openapi", headers={"Accept": "application/json"}).body
    if not isinstance(document, dict) or not isinstance(document.get("paths"), dict):
        raise Unavailable("the response has no `paths`")
    return json.dumps(document)


@cache
def _own_document() -> str:
    with override("en"):
        document = SchemaGenerator().get_schema(public=True)  # type: ignore[no-untyped-call]
        rendered: bytes = OpenApiJsonRenderer().render(document, renderer_context={})
    return rendered.decode()


documents = Documents()
