"""Tests the middleware for X-Correlation-Id, which keeps a caller's valid id or generates one, and returns and logs it.

The requests go to the sample service of this suite, whose `GET /v1/things` returns the correlation id that the view sees.
"""

import logging
import uuid

import pytest
from django.test import Client
from servicekit.correlation import HEADER, correlated, current_id, require_id


def test_the_callers_id_is_kept_and_given_back() -> None:
    answer = Client().get("/v1/things", headers={HEADER: "order-17.a_b"})
    assert answer[HEADER] == "order-17.a_b"
    assert answer.json() == {"correlation_id": "order-17.a_b"}


@pytest.mark.parametrize("given", ["", "a b", "x" * 65, 'a"b', "한글"])
def test_invalid_id_is_replaced_by_a_uuid(given: str) -> None:
    answer = Client().get("/v1/things", HTTP_X_CORRELATION_ID=given)
    assert str(uuid.UUID(answer[HEADER])) == answer[HEADER]
    assert answer.json() == {"correlation_id": answer[HEADER]}


def test_error_response_has_the_id() -> None:
    assert Client().get("/nowhere", headers={HEADER: "mine"})[HEADER] == "mine"


def test_request_is_logged_under_its_id(caplog: pytest.LogCaptureFixture) -> None:
    seen: list[str | None] = []
    caplog.handler.addFilter(lambda record: seen.append(current_id()) or True)
    with caplog.at_level(logging.DEBUG, "servicekit.correlation"):
        Client().post("/v1/things", {}, content_type="application/json", headers={HEADER: "mine"})
        Client().get("/v1/things", headers={HEADER: "mine"})
    records = [record for record in caplog.records if record.name == "servicekit.correlation"]
    assert [record.levelno for record in records] == [logging.INFO, logging.DEBUG]
    assert records[0].getMessage().startswith("POST /v1/things answered 400 in ")
    assert set(seen) == {"mine"}


def test_previous_id_is_restored_after_a_block() -> None:
    with correlated("outer"):
        with correlated("inner"):
            assert (current_id(), require_id()) == ("inner", "inner")
        assert current_id() == "outer"
    assert current_id() is None


def test_new_id_is_generated_each_time_outside_a_request() -> None:
    assert require_id() != require_id()
