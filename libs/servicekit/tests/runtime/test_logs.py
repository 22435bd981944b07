"""Tests the log formatter, which writes each record as one line of JSON with the correlation id."""

import json
import logging
import sys
from datetime import UTC, datetime
from typing import Any

import pytest
from django.http import HttpResponse
from django.utils.log import log_response
from servicekit.correlation import correlated
from servicekit.runtime.logs import JsonFormatter


def formatted(record: logging.LogRecord) -> dict[str, Any]:
    text = JsonFormatter().format(record)
    assert "\n" not in text
    found: dict[str, Any] = json.loads(text)
    return found


def test_line_has_time_level_logger_message_and_correlation_id() -> None:
    record = logging.LogRecord("article.api", logging.WARNING, __file__, 1, "글 %s\nis gone", ("7",), None)
    record.created = datetime(2026, 3, 1, 12, 0, 0, 250_000, tzinfo=UTC).timestamp()
    with correlated("request-1"):
        found = formatted(record)
    assert found == {
        "time": "2026-03-01T12:00:00.250+00:00",
        "level": "WARNING",
        "logger": "article.api",
        "message": "글 7\nis gone",
        "correlation_id": "request-1",
    }


def test_outside_of_any_request_there_is_no_id() -> None:
    assert formatted(logging.LogRecord("x", logging.INFO, __file__, 1, "m", (), None))["correlation_id"] is None


def test_line_includes_the_traceback_of_an_exception() -> None:
    try:
        raise KeyError("lost")
    except KeyError:
        record = logging.LogRecord("x", logging.ERROR, __file__, 1, "m", (), sys.exc_info())
    assert "KeyError: 'lost'" in formatted(record)["exception"]


def test_values_of_query_strings_are_left_out() -> None:
    link = "https://example.org/signup?invitation=secret&next=%2Freset%3Fkey%3Dsecret"
    error = ValueError(f"'{link}' is wrong")
    record = logging.LogRecord("x", logging.ERROR, __file__, 1, "Referer %s does not match", (link,), (ValueError, error, None))
    found = formatted(record)
    assert found["message"] == "Referer https://example.org/signup?invitation=…&next=… does not match"
    assert found["exception"] == "ValueError: 'https://example.org/signup?invitation=…&next=…' is wrong"


@pytest.mark.parametrize(
    ("status", "exception", "level"), [(503, None, "INFO"), (502, None, "INFO"), (500, None, "ERROR"), (503, KeyError(), "ERROR")]
)
def test_answer_about_an_outage_is_no_error(
    status: int, exception: Exception | None, level: str, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.INFO)
    log_response("answered", response=HttpResponse(status=status), exception=exception)
    assert [(record.levelname, record.getMessage()) for record in caplog.records] == [(level, "answered")]
