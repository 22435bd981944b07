"""Tests that pages and the REST API answer 503 when the pool has no free database connection (`PoolExhausted`)."""

from unittest.mock import Mock

import pytest
from django.contrib.sessions.backends.db import SessionStore
from django.contrib.sessions.middleware import SessionMiddleware
from django.contrib.sessions.models import Session
from django.test import Client, RequestFactory
from service_suite import Database
from servicekit.db.pooled import PoolExhausted
from servicekit.rest import problems


def test_exhausted_pool_gives_503_with_retry_after_for_a_post_without_an_idempotency_key() -> None:
    answer = problems.handle(PoolExhausted(), {"request": RequestFactory().post("/v1/tokens")})  # DRF's exception handler.
    assert (answer.status_code, answer["Retry-After"]) == (503, "1")


@pytest.mark.parametrize("database", ["sqlite"], indirect=True)
@pytest.mark.parametrize("is_new", [True, False])
def test_a_session_that_cannot_be_saved_gives_503(database: Database, is_new: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    session = SessionStore()
    if not is_new:
        session.create()
    session["changed"] = True
    monkeypatch.setattr(SessionMiddleware, "process_request", lambda _, request: setattr(request, "session", session))
    monkeypatch.setattr(Session, "save", Mock(side_effect=PoolExhausted))
    # Any path will do: the session middleware saves the changed session after the view.
    answer = Client(raise_request_exception=False).get("/livez")
    assert (answer.status_code, answer["Retry-After"]) == (503, "1")
