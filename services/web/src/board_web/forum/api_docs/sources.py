"""Fetches and caches the OpenAPI document of each service that has public routes.

A service that does not respond keeps its last known document, so that a client generated during a restart loses no route.
If none is known, a service that is down is left out, but one that is only slow makes the whole request fail.
"""

import json
import logging
import threading
import time
from concurrent.futures import Future, wait
from functools import cache, partial
from http import HTTPStatus
from typing import Any, NamedTuple

import urllib3
from django.utils.translation import override
from drf_spectacular.generators import SchemaGenerator
from drf_spectacular.renderers import OpenApiJsonRenderer
from servicekit.rest.neighbours import Neighbours
from servicekit.rest.problems import Unavailable

from board_web.gateway.routing import routes
from board_web.shared.clients import http

log = logging.getLogger(__name__)
Json = dict[str, Any]
# A service generates its document anew for each request. This bounds that work, and still shows an edited route soon.
CACHE_SECONDS = 3.0
# A fetch outlasts the request that began it, so that a retry gets the document even of a service that stays slow.
_TIMEOUT = urllib3.Timeout(connect=1.0, read=30.0)


class _Slow(Unavailable):
    """A service is running, but is too busy to send its document."""


class _Known(NamedTuple):
    texts: dict[str, str]
    awaited: list[str]  # The slow services that have no text yet.


class Documents:
    """The cache. It holds JSON text, which is smaller than the objects and gives each caller a copy to change."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._known = _Known({}, [])  # Replaced as a whole, because threads read it without the lock.
        self._fetches: dict[str, Future[str]] = {}  # At most one for each service.
        self._refresh_at = 0.0  # On the monotonic clock.

    def load(self) -> dict[str, Json]:
        """Return the documents by service, without those of services that are down and have never responded.

        Raises Unavailable if a document is missing only because its service is slow.
        """
        # While one thread refreshes, the others use the old documents. They wait only if there are none.
        if self._lock.acquire(blocking=not self._known.texts):
            try:
                if time.monotonic() >= self._refresh_at:
                    self._refresh()
                    self._refresh_at = time.monotonic() + CACHE_SECONDS
            finally:
                self._lock.release()
        texts, awaited = self._known
        if awaited:
            raise Unavailable(f"these services are slow to describe their routes: {', '.join(awaited)}; please try again")
        return {name: json.loads(text) for name, text in texts.items()}

    def _refresh(self) -> None:
        """Ask all services concurrently, and keep the documents that arrive within one common timeout."""
        texts = dict(self._known.texts)
        # Finding out that a host is gone can also take long, as with DNS. Such a service is down, and not slow.
        late_failures = self._collect(texts)
        for service in routes.services_on().values():
            if service.name != routes.WEB and service.name not in self._fetches:
                self._fetches[service.name] = http.part(partial(_fetch, service))
        texts[routes.WEB] = _own_document()
        wait(self._fetches.values(), http.PAGE_TIMEOUT_SECONDS)
        failures = self._collect(texts)
        failures |= {name: late_failures.get(name, _Slow()) for name in self._fetches}
        self._known = _Known(texts, [name for name, error in failures.items() if isinstance(error, _Slow) and name not in texts])

    def _collect(self, texts: dict[str, str]) -> dict[str, Unavailable]:
        """Move the documents of finished fetches into `texts`, and return the failures by service."""
        failures = {}
        finished = [name for name, future in self._fetches.items() if future.done()]
        for name in finished:
            try:
                texts[name] = self._fetches.pop(name).result()
            except Unavailable as error:
                log.warning("%s did not send its OpenAPI document: %r", name, error)
                failures[name] = error
        return failures


def _fetch(service: routes.Service) -> str:
    """This avoids `http.ask`, whose short timeout and circuit breaker make a slow service look like one that is down."""
    url = f"{service.url}/v1/openapi"
    try:
        response = Neighbours(1, _TIMEOUT).request("GET", url, headers={"Accept": "application/json"}, retry=False)
        if response.status == HTTPStatus.SERVICE_UNAVAILABLE and "Retry-After" in response.headers:
            raise _Slow("it is overloaded")
        document = response.json()
    except Unavailable as error:
        if isinstance(error.__cause__, urllib3.exceptions.ReadTimeoutError):
            raise _Slow("no response in time") from error
        raise
    except ValueError as error:
        raise Unavailable(str(error)) from error
    if not isinstance(document, dict) or not isinstance(document.get("paths"), dict):
        raise Unavailable(f"the response, with status {response.status}, has no `paths`")
    return json.dumps(document)


@cache
def _own_document() -> str:
    with override("en"):
        document = SchemaGenerator().get_schema(public=True)  # type: ignore[no-untyped-call]
        rendered: bytes = OpenApiJsonRenderer().render(document, renderer_context={})
    return rendered.decode()


documents = Documents()
