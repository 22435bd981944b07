"""The routes below /api while services fail, and on a club's board. tests/browser/test_api_page.py uses real services."""

import json
import threading
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from board_services import BoardServices, Question
from board_web.forum.api_docs import sources
from board_web.gateway.routing import routes
from board_web.shared.clients import http
from board_web.shared.ui.content_security import POLICY
from page_visitor import Visitor
from urllib3.exceptions import NewConnectionError, ReadTimeoutError
from waiting import wait_until

POPULAR = {"paths": {"/v1/popular": {"get": {"operationId": "popular_retrieve"}}}}


@pytest.fixture(autouse=True)
def _web_and_popular(services: BoardServices, settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Make these the only services with public routes, and fetch the documents anew for each request."""
    known = {
        "web": routes.Service("web", "", ("/v1/tokens", "/v1/console/groups")),
        "popular": routes.Service("popular", settings.POPULAR_URL, ("/v1/popular",)),
    }
    usual_answer = services.answer

    def answer(question: Question) -> Any:
        return POPULAR if question.path == "/v1/openapi" else usual_answer(question)

    monkeypatch.setattr(services, "answer", answer)
    monkeypatch.setattr(routes, "services", lambda: known)
    monkeypatch.setattr(sources, "documents", sources.Documents())
    monkeypatch.setattr(sources, "CACHE_SECONDS", 0)


def openapi(visitor: Visitor) -> Any:
    return visitor.get("/api/openapi.json").response.json()


def test_a_service_is_missing_only_until_it_has_responded_once(guest: Visitor, services: BoardServices) -> None:
    services.down = {"popular", "article", "read-view"}
    assert openapi(guest)["x-missing-services"] == ["popular"]
    services.down = set()
    whole = openapi(guest)
    assert "/v1/popular" in whole["paths"]
    assert "x-missing-services" not in whole
    services.down = {"popular"}
    assert openapi(guest) == whole


def test_a_service_that_is_off_is_not_missing(guest: Visitor, settings: Any) -> None:
    settings.SERVICES_OFF = ("popular",)
    document = openapi(guest)
    assert "/v1/popular" not in document["paths"] and "x-missing-services" not in document


def test_a_slow_service_gives_503_until_its_document_has_arrived(guest: Visitor, monkeypatch: pytest.MonkeyPatch) -> None:
    permits = threading.Semaphore(0)
    monkeypatch.setattr(sources, "_fetch", lambda service: permits.acquire() and json.dumps(POPULAR))
    monkeypatch.setattr(http, "PAGE_TIMEOUT_SECONDS", 0.05)
    try:
        refusal = guest.get("/api/openapi.json").response
        assert refusal.status_code == 503 and "Retry-After" in refusal and "popular" in refusal.json()["title"]
        permits.release()  # Only the first fetch ends, and every later one hangs.
        wait_until(lambda: "paths" in openapi(guest), "the late document")
        assert "/v1/popular" in openapi(guest)["paths"]
    finally:
        permits.release(2)


@pytest.mark.parametrize(("error", "status"), [(ReadTimeoutError(None, "", ""), 503), (NewConnectionError(None, ""), 200)])
def test_only_a_read_timeout_counts_as_slow(
    error: Exception, status: int, monkeypatch: pytest.MonkeyPatch, guest: Visitor
) -> None:
    monkeypatch.setattr("urllib3.PoolManager.urlopen", send := Mock(side_effect=error))
    assert guest.get("/api/openapi.json").status == status
    assert sum(call.args[1].endswith("/v1/openapi") for call in send.call_args_list) == 1


def test_requests_share_the_fetched_documents(guest: Visitor, services: BoardServices, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sources, "CACHE_SECONDS", 3600)
    assert openapi(guest) == openapi(Visitor("en"))
    assert services.asked.count(("popular", "GET", "/v1/openapi")) == 1


@pytest.mark.ci
def test_a_club_describes_kafka_only_to_staff(join: Callable[..., Visitor], settings: Any) -> None:
    settings.MODE = "club"
    member = join("mina")
    assert "/v1/console/groups" not in openapi(member)["paths"]
    assert member.get("/api/asyncapi.json").status == 404
    assert "/console" not in member.get("/api").html
    staff = join("keeper", is_staff=True)
    assert "/v1/console/groups" in openapi(staff)["paths"]
    assert staff.get("/api/asyncapi.json").status == 200


def test_swagger_ui_is_served_under_the_usual_policy_without_being_collected(guest: Visitor, settings: Any) -> None:
    page = guest.get("/api")
    assert page.status == 200
    assert page.response["Content-Security-Policy"] == POLICY
    assert b"SwaggerUIBundle" in guest.client.get("/api/swagger-ui/swagger-ui-bundle.js").getvalue()
    assert guest.get("/api/swagger-ui/oauth2-redirect.html").status == 404
    assert list(Path(settings.STATIC_ROOT).rglob("swagger*")) == []
