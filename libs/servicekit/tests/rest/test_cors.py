"""Tests which origins may call which paths. Here the sample service publishes /v1/me, and its other routes are internal."""

import os
from typing import Any
from unittest.mock import Mock

import pytest
from django.core.exceptions import BadRequest, SuspiciousOperation
from django.test import Client
from servicekit.config import cors_origins
from servicekit.rest import cors, headers
from servicekit.rest.problems import Unavailable

ALLOWED = "access-control-allow-origin"
NAMED = "https://app.example.org"
LOCAL = "http://localhost:5173"


@pytest.fixture(autouse=True)
def site(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Mock:
    """Stands for the request to web's /v1/site."""
    settings.CORS_ALLOWED_ORIGINS = [NAMED]
    settings.CORS_ALLOWS_LOOPBACK = True
    get = Mock(return_value={"is_club": False})
    monkeypatch.setattr("servicekit.rest.neighbours.Neighbours.get", get)
    monkeypatch.setattr("servicekit.rest.public_routes.is_public", lambda path: path == "/v1/me")
    monkeypatch.setattr(cors, "_stored_mode", cors._StoredMode())
    monkeypatch.setattr(cors, "MODE_CACHED_SECONDS", 0)
    return get


def may_call(origin: str, path: str = "/v1/me") -> bool:
    return Client().options(path, headers={"Origin": origin, "Access-Control-Request-Method": "POST"}).get(ALLOWED) == origin


def test_only_named_and_loopback_origins_are_allowed(settings: Any) -> None:
    allowed = [NAMED, LOCAL, "http://127.0.0.2", "https://[::1]:3000", "http://app.localhost:1"]
    others = ["null", "http://app.example.org", "http://localhost.example.org", "http://127.0.0.1.example.org", "http://["]
    assert list(filter(may_call, allowed + others)) == allowed
    settings.CORS_ALLOWS_LOOPBACK = False
    assert list(filter(may_call, allowed + others)) == [NAMED]


def test_internal_routes_allow_no_origin() -> None:
    assert not may_call(NAMED, "/v1/things")
    assert ALLOWED not in Client().get("/livez", headers={"Origin": NAMED})


@pytest.mark.parametrize(("path", "status"), [("/v1/me", 401), ("/v1/nothing", 404)])
def test_errors_are_readable_and_cookies_are_not_allowed(path: str, status: int) -> None:
    response = Client().post(path, headers={"Origin": NAMED})
    assert (response.status_code, response[ALLOWED]) == (status, NAMED)
    assert "X-Unknown-Names" in response["Access-Control-Expose-Headers"]
    assert "Access-Control-Allow-Credentials" not in response
    assert "origin" in Client().post(path)["Vary"]


def test_a_debug_page_is_not_readable(settings: Any) -> None:
    settings.DEBUG = True
    assert ALLOWED not in Client().get("/v1/nothing", headers={"Origin": NAMED, "Accept": "text/html"})


@pytest.mark.parametrize("accept", ["text/html", "application/json", "text/plain", "image/png"])
@pytest.mark.parametrize("error", [RuntimeError, BadRequest, SuspiciousOperation])
def test_a_traceback_is_not_readable_in_any_format(
    settings: Any, monkeypatch: pytest.MonkeyPatch, accept: str, error: Any
) -> None:
    settings.DEBUG = True
    monkeypatch.setattr("sample_service.api.MeView.dispatch", Mock(side_effect=error))  # Outside the REST framework's handler.
    response = Client(raise_request_exception=False).get("/v1/me", headers={"Origin": NAMED, "Accept": accept})
    assert b"ALLOWED_HOSTS" in response.content
    assert ALLOWED not in response


def test_a_refusal_in_front_of_django_is_readable() -> None:
    start_response = Mock()
    environ = {"REQUEST_METHOD": "GET", "PATH_INFO": "/v1/me", "HTTP_ORIGIN": NAMED, "HTTP_ACCEPT": "x" * 2000}
    headers.bounded(Mock())(environ, start_response)
    assert (ALLOWED, NAMED) in start_response.call_args.args[1]


def test_loopback_origins_follow_the_last_known_choice_of_staff(site: Mock) -> None:
    site.side_effect = [Unavailable(), {"is_club": False}, Unavailable(), {"is_club": True}]
    assert [may_call(LOCAL) for _ in range(4)] == [False, True, True, False]


@pytest.mark.parametrize(
    ("variables", "is_local"),
    [
        ({}, True),
        ({"BOARD_MODE": "club"}, False),
        ({"BOARD_MODE": "learner", "BOARD_PUBLIC_URL": "https://board.example.org"}, False),
        ({"BOARD_PROXY": "127.0.0.1"}, False),
        ({"WEB_URL": "http://web:8000", "BOARD_COMPOSE_ADDRESS": "127.0.0.1"}, True),
        ({"WEB_URL": "http://web:8000", "BOARD_COMPOSE_ADDRESS": "192.0.2.1"}, False),
        ({"WEB_URL": "http://board-web:8000"}, False),
        ({"WEB_URL": ""}, False),
    ],
)
def test_what_a_learners_local_board_is(monkeypatch: pytest.MonkeyPatch, variables: dict[str, str], is_local: bool) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(os, "environ", {"WEB_URL": "http://127.0.0.1:8000"} | variables)
        assert cors_origins.is_learners_local_board() == is_local


def test_named_origins_are_normalized(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(cors_origins.VARIABLE, f"HTTPS://App.example.org:443/, {LOCAL},")
    assert cors_origins.named() == [NAMED, LOCAL]


@pytest.mark.parametrize("value", ["*", "null", "localhost:5173", "https://*.example.org", "https://example.org/app"])
def test_a_value_that_is_no_origin_is_refused(monkeypatch: pytest.MonkeyPatch, value: str) -> None:
    monkeypatch.setenv(cors_origins.VARIABLE, value)
    with pytest.raises(SystemExit):
        cors_origins.named()
