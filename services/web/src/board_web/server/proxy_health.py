"""Notices when the requests that come through a proxy are refused, and adds a warning to /readyz, which `board status` shows.

A board with a missing or wrong BOARD_PUBLIC_URL passes every check on its own machine, while each visitor gets status 400.
The process stays ready, because a restart would not help. The health check may reach any process, so they tell each other.
"""

import json
import re
import time
from collections.abc import Callable
from http import HTTPStatus

from django.conf import settings
from django.http import HttpRequest, HttpResponse

from board_web.base import peers
from board_web.forum.pages.proxy_problems import PROTO, PROXY_HEADERS, ProxyRefusal

HEALTH_CHECKS = ("/livez", "/readyz")
# The Host header of a scanner that tries IP addresses. A proxy that sends the board's IP address would add the board's port.
BARE_IP_ADDRESS = re.compile(r"([0-9.]+|\[.*\])(:80|:443)?")
# Scanners send wrong host names all day, so a wrong name causes a warning only if no request was accepted for this long.
QUIET_SECONDS = 600.0
REPEAT_SECONDS = 60.0  # An unchanged state is sent to the other processes at most this often.
HOST_SHOWN_MAX = 100
_WARNING = "proxy warning"


class ProxyHealthMiddleware:
    """Tracks rejected proxy requests. It must come before the middleware that checks the host name and the proxy."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response
        self._accepted_at: float | None = None
        self._warning = ""
        self._repeat_at = 0.0
        peers.subscribe(_WARNING, self._set)

    def __call__(self, request: HttpRequest) -> HttpResponse:
        response = self._get_response(request)
        if isinstance(response, ProxyRefusal):  # A later middleware has found that the proxy is misconfigured.
            self._report(f"requests come through a proxy and are told, with status 400: {response.advice}")
        elif request.path not in HEALTH_CHECKS:
            if any(name in request.headers for name in (PROTO, *PROXY_HEADERS)):  # The request came through a proxy.
                self._observe(request, response)
        elif request.path == "/readyz" and response.status_code == HTTPStatus.OK and (warning := self._warning):
            response.content = json.dumps(json.loads(response.content) | {"warnings": {"proxy": warning}})
            response["Content-Length"] = len(response.content)
        return response

    def _observe(self, request: HttpRequest, response: HttpResponse) -> None:
        """Clear the warning if this proxied request was accepted, and set it if the request was rejected for its host name."""
        host = request.META.get("HTTP_HOST", "")[:HOST_SHOWN_MAX]
        # Django finds the view only after the middleware has accepted the request.
        if request.resolver_match is not None:
            # A plain HTTP request proves nothing if HTTPS is required: the REST API accepts it while every page is refused.
            if request.is_secure() or not settings.SECURE_SSL_REDIRECT:
                self._report("")
        elif response.status_code == HTTPStatus.BAD_REQUEST and not self._may_be_scanner(host):
            address = f"is {settings.PUBLIC_URL}" if settings.PUBLIC_URL else "is not set"
            self._report(
                f"requests for {host!a} come through a proxy and get status 400, and BOARD_PUBLIC_URL {address}; "
                "start the board with the address that visitors use, or open that address to see what the proxy lacks"
            )

    def _report(self, warning: str) -> None:
        """Set the warning in all processes. An empty one says that a request was accepted."""
        is_due = warning != self._warning or time.monotonic() >= self._repeat_at
        self._set(warning)
        if is_due:
            self._repeat_at = time.monotonic() + REPEAT_SECONDS
            peers.send(_WARNING, warning)

    def _set(self, warning: str) -> None:
        self._warning = warning
        if not warning:
            self._accepted_at = time.monotonic()

    def _may_be_scanner(self, host: str) -> bool:
        if settings.PUBLIC_URL.startswith("https://") and BARE_IP_ADDRESS.fullmatch(host):
            return True
        return self._accepted_at is not None and time.monotonic() - self._accepted_at <= QUIET_SECONDS
