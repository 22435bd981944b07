"""The ASGI layer that forwards the other services' public routes. Every other request goes on to Django."""

import asyncio
import re
import time
from contextlib import suppress
from http import HTTPStatus
from urllib.parse import quote

from django.conf import settings
from django.core.exceptions import DisallowedHost
from django.http import HttpRequest
from servicekit import correlation
from servicekit.serving.asgi import Application, Receive, Scope, Send, declared_bytes, environ_of, response_start
from servicekit.serving.bridge import may_have_body
from servicekit.telemetry import middleware as telemetry
from servicekit.telemetry import tracing

from board_web.base.request_threads import BODY_SECONDS, read_body
from board_web.gateway.routing import headers, refusals, routes, upstream
from board_web.gateway.routing.connection import BadGateway, Response
from board_web.gateway.routing.routes import Service
from board_web.gateway.routing.upstream import Busy, Request, Upstream

# A pending request holds one of the server's connections, most of which must stay free for the pages.
PENDING_MAX = 128
ALL_PENDING_MAX = 256
QUERY_PUNCTUATION = "%!$&'()*+,;=:@/?"
STRAY_PERCENT = re.compile(r"%(?![0-9A-Fa-f]{2})")


class Gateway:
    """Forwards requests without Django's threads and middleware, so a forwarded request has no session."""

    def __init__(self, application: Application) -> None:
        self._application = application
        self._services = [service for service in routes.services().values() if service.name != routes.WEB]
        self._upstreams = {service.name: Upstream(service.url) for service in self._services}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        service = self._service_for(scope["path"])
        if service is None:
            await self._application(scope, receive, send)
            return
        request = _request_of(scope)
        if _django_refuses(request, scope["scheme"]):
            await self._application(scope, receive, send)
            return

        correlation_id = correlation.valid_or_new_id(request.META.get("HTTP_X_CORRELATION_ID", ""))
        started = time.monotonic()
        with correlation.correlated(correlation_id), telemetry.server_span(request) as span:
            response = await self._respond(service, request, scope, receive)
            if response is None:
                return
            telemetry.record(request, f"gateway:{service.name}", response.status, started, span)

        body_bytes = None if request.method == "HEAD" else len(response.body)
        has_unread_body = _announces_too_much(scope)
        await send(response_start(response.status, response.headers, body_bytes))
        await send({"type": "http.response.body", "body": response.body, "more_body": has_unread_body})
        if has_unread_body:
            # If the connection were closed at once, a client that is still sending would not see the response.
            with suppress(TimeoutError):
                await _read_body_in_time(receive)
            await send({"type": "http.response.body", "body": b""})

    def close(self) -> None:
        """Close the idle connections. Call this before the event loop ends."""
        for destination in self._upstreams.values():
            destination.close()

    def _service_for(self, path: str) -> Service | None:
        if "/v1/" not in path:
            return None
        for service in self._services:
            if service.publishes(path) or path.startswith(f"/{service.name}/v1/"):
                return service
        return None

    async def _respond(self, service: Service, request: HttpRequest, scope: Scope, receive: Receive) -> Response | None:
        """Check the request and forward it. Return None if the client has left before sending all of it."""
        if not service.publishes(request.path):
            return refusals.not_published(service.name)
        if _announces_too_much(scope):
            return refusals.too_large()
        try:
            body = await _read_body_in_time(receive) if may_have_body(scope) else b""
        except TimeoutError:
            title = f"the body of a request must arrive within {BODY_SECONDS:g} seconds"
            return refusals.problem(HTTPStatus.REQUEST_TIMEOUT, "too_slow", title)
        if body is None:
            return None
        if len(body) > settings.DATA_UPLOAD_MAX_MEMORY_SIZE:
            return refusals.too_large()

        target = _target(service.own_path(request.path), scope["query_string"])
        sent_headers = headers.for_service(request, scope["scheme"]) | {correlation.HEADER.lower(): correlation.require_id()}
        return await self._forward(service, request, Request(scope["method"], target, sent_headers, body))

    async def _forward(self, service: Service, request: HttpRequest, forwarded: Request) -> Response:
        if service.name in settings.SERVICES_OFF:
            return refusals.service_off(service.name)
        destination = self._upstreams[service.name]
        if not self._has_room(destination):
            return refusals.busy()
        try:
            with tracing.client_span(telemetry.known_method(forwarded.method), service.url, forwarded.headers):
                response = await destination.send(forwarded)
        except Busy:
            return refusals.busy()
        except BadGateway as error:
            return refusals.no_response(request, HTTPStatus.BAD_GATEWAY, f"the service {service.name} {error}")
        except TimeoutError:
            cause = f"the service {service.name} has not answered within {upstream.DEADLINE_SECONDS:g} seconds"
            return refusals.no_response(request, HTTPStatus.GATEWAY_TIMEOUT, cause)
        host = request.META.get("HTTP_HOST") or request.get_host()  # Django has accepted it already.
        return Response(response.status, headers.for_client(response.headers, service, host), response.body)

    def _has_room(self, destination: Upstream) -> bool:
        """A service with a free connection always has room, however many requests wait for the others."""
        if destination.pending < upstream.CONNECTIONS:
            return True
        all_pending = sum(other.pending for other in self._upstreams.values())
        return destination.pending < PENDING_MAX and all_pending < ALL_PENDING_MAX


async def _read_body_in_time(receive: Receive) -> bytes | None:
    async with asyncio.timeout(BODY_SECONDS):
        return await read_body(receive)


def _request_of(scope: Scope) -> HttpRequest:
    """Return the request without its body. A WSGIRequest would parse headers whose length has not been checked yet."""
    request = HttpRequest()
    request.method = scope["method"]
    request.path = request.path_info = scope["path"]
    request.META = environ_of(scope, b"")
    return request


def _announces_too_much(scope: Scope) -> bool:
    return bool(declared_bytes(scope) > settings.DATA_UPLOAD_MAX_MEMORY_SIZE)


def _django_refuses(request: HttpRequest, scheme: str) -> bool:
    """Return whether web's own API would refuse the host name, or redirect to HTTPS. Django then does so here too."""
    try:
        request.get_host()
    except DisallowedHost:
        return True
    return bool(settings.SECURE_SSL_REDIRECT) and not settings.PUBLIC_URL and scheme != "https"


def _target(path: str, query: bytes) -> str:
    """Encode the path that was matched, so that the service decodes exactly that one, however the client has spelled it."""
    if not query:
        return quote(path)
    # A percent sign that begins no escape is not valid in a URL.
    encoded_query = STRAY_PERCENT.sub("%25", quote(query, safe=QUERY_PUNCTUATION))
    return f"{quote(path)}?{encoded_query}"
