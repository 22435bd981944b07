"""Tests the ASGI layer for CORS, in front of an application that answers every request with 503."""

import asyncio
from typing import Any

import pytest
from board_web.base.site.current import current
from board_web.base.site.models import Site
from board_web.server.cors import CrossOrigin
from servicekit.serving.asgi import refuse

ORIGIN = b"http://localhost:5173"


@pytest.fixture(autouse=True)
def _local_board(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    settings.CORS_ALLOWS_LOOPBACK = True
    monkeypatch.setattr(current, "site", Site())


def ask(method: str, path: str, content_type: str = "application/problem+json") -> tuple[int, bytes | None]:
    """Return the status, and the origin that may read the response."""
    sent = []

    async def unavailable(scope: Any, receive: Any, send: Any) -> None:
        await refuse(send, 503, "{}", content_type)

    async def record(message: Any) -> None:
        sent.append(message)

    scope = {"method": method, "path": path, "headers": [(b"origin", ORIGIN), (b"access-control-request-method", b"GET")]}
    asyncio.run(CrossOrigin(unavailable)(scope, None, record))
    return sent[0]["status"], dict(sent[0]["headers"]).get(b"access-control-allow-origin")


@pytest.mark.parametrize("path", ["/v1/articles", "/read-view/v1/articles", "/api/openapi.json"])
def test_a_front_end_can_read_that_a_service_is_down(path: str) -> None:
    assert ask("OPTIONS", path) == (200, ORIGIN)
    assert ask("GET", path) == (503, ORIGIN)


@pytest.mark.parametrize("path", ["/", "/api", "/console", "/live", "/u/v1/comments", "/b/v1/new"])
def test_pages_allow_no_other_origin(path: str) -> None:
    assert ask("OPTIONS", path) == ask("GET", path) == (503, None)


def test_a_debug_page_is_not_readable() -> None:
    assert ask("GET", "/v1/articles", "text/html") == (503, None)


def test_an_error_in_plain_text_is_readable_unless_it_may_be_a_debug_page(settings: Any) -> None:
    assert ask("GET", "/v1/articles", "text/plain; charset=utf-8") == (503, ORIGIN)
    settings.DEBUG = True
    assert ask("GET", "/v1/articles", "text/plain; charset=utf-8") == (503, None)
    assert ask("GET", "/v1/articles") == (503, ORIGIN)


def test_a_club_allows_no_loopback_origin() -> None:
    current.site = Site(mode="club")
    assert ask("GET", "/v1/articles") == (503, None)
