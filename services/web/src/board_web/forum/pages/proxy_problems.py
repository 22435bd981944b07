"""Ends the redirect loop that a wrongly configured reverse proxy causes, with a message to the visitor and a line in the log.

Django redirects to HTTPS until a trusted proxy says `X-Forwarded-Proto: https`. If the proxy never does, the visitor is sent to
the same address again and again.
"""

import logging
import math
import time
from collections.abc import Callable
from http import HTTPStatus
from urllib.parse import urlsplit

from django.conf import settings
from django.http import HttpRequest, HttpResponse

log = logging.getLogger(__name__)
PROTO = "X-Forwarded-Proto"
PROXY_HEADERS = ("X-Forwarded-For", "X-Forwarded-Host", "X-Real-IP", "Forwarded", "Via")
# A proxy may leave no trace in a request. A cookie then counts, by its length, a browser's redirects within a few seconds.
COUNTER, COUNTER_SECONDS, REDIRECTS_MAX = "https_redirects", 5, 5
# Each kind of warning is logged at most once in this time, because anybody can cause it.
LOG_SECONDS = 60.0
# The messages are in Korean and English, because the visitor's language is only chosen by later middleware.
UNKNOWN_PROXY = (
    "알 수 없는 프록시({address})입니다. 직접 운영하는 프록시라면 BOARD_PROXY={address} 설정이 필요합니다.",
    "This request came through an unknown proxy at {address}. If it is yours, set BOARD_PROXY={address}.",
)
NO_HTTPS = (
    "프록시가 HTTPS 요청임을 알려 주지 않았습니다. 프록시에 X-Forwarded-Proto: https 헤더 설정이 필요합니다.",
    "The proxy did not say that this request came over HTTPS. Make it set the header X-Forwarded-Proto: https.",
)
REDIRECTED = "A request from {address} was redirected to HTTPS. If that is a proxy, make it set the header X-Forwarded-Proto."


class ProxyRefusal(HttpResponse):
    """Status 400 because of how the proxy is set up. `advice` is the English line of the message."""

    def __init__(self, korean: str, english: str) -> None:
        super().__init__(f"{korean}\n{english}\n", status=HTTPStatus.BAD_REQUEST, content_type="text/plain; charset=utf-8")
        self.advice = english


class ProxyProblemsMiddleware:
    """Detects the redirect loop. It must come before SecurityMiddleware, whose redirects it examines."""

    def __init__(self, get_response: Callable[[HttpRequest], HttpResponse]) -> None:
        self._get_response = get_response
        self._logged_at: dict[str, float] = {}

    def __call__(self, request: HttpRequest) -> HttpResponse:
        response = self._get_response(request)
        is_redirect = response.status_code == HTTPStatus.MOVED_PERMANENTLY and response.get("Location", "").startswith("https://")
        if not is_redirect or request.is_secure():
            return response
        address, redirects = request.META["REMOTE_ADDR"], len(request.COOKIES.get(COUNTER, ""))
        if request.headers.get(PROTO) == "https":  # The header was sent, but Django did not trust its sender.
            return self._refuse(UNKNOWN_PROXY, address)
        if redirects >= REDIRECTS_MAX or (PROTO not in request.headers and _is_proxied(request)):
            return self._refuse(NO_HTTPS, address)
        if PROTO not in request.headers:
            self._warn(REDIRECTED, address)
        response.set_cookie(COUNTER, "1" * (redirects + 1), max_age=COUNTER_SECONDS, httponly=True, samesite="Lax")
        # A browser would follow a cached redirect without asking, also after the proxy has been corrected.
        response["Cache-Control"] = "no-store"
        return response

    def _refuse(self, problem: tuple[str, str], address: str) -> HttpResponse:
        self._warn(problem[1], address)
        return ProxyRefusal(*(line.format(address=address) for line in problem))

    def _warn(self, text: str, address: str) -> None:
        if time.monotonic() - self._logged_at.get(text, -math.inf) >= LOG_SECONDS:
            self._logged_at[text] = time.monotonic()
            log.warning("%s", text.format(address=address))


def _is_proxied(request: HttpRequest) -> bool:
    """Only a proxy can bring a request for the public address, because the board itself speaks no HTTPS."""
    is_for_public_address = bool(settings.PUBLIC_URL) and request.headers.get("Host") == urlsplit(settings.PUBLIC_URL).netloc
    return is_for_public_address or any(name in request.headers for name in PROXY_HEADERS)
