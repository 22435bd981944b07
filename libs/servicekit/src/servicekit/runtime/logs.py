"""Structured logs: one JSON object a line, with the correlation id of the request or event that is being handled."""

import json
import logging
import re
from datetime import UTC, datetime
from http import HTTPStatus

from django.http import HttpRequest

from servicekit.correlation import current_id, logged_path

log = logging.getLogger(__name__)
_OUTAGE_STATUSES = (HTTPStatus.BAD_GATEWAY, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT)
# Secret links have their key in the query. A message may quote such a URL, as Django's does for a Referer that it rejects.
_QUERY_VALUE = re.compile(r"""([?&][\w.-]+=)[^\s&"']+""")


class JsonFormatter(logging.Formatter):
    """Formats a log record as JSON with its time, level, logger, message, correlation id and any traceback."""

    def format(self, record: logging.LogRecord) -> str:
        fields = {
            "time": _time(record),
            "level": record.levelname,
            "logger": record.name,
            "message": _QUERY_VALUE.sub(r"\1…", _message(record)),
            "correlation_id": current_id(),
        }
        if record.exc_info:
            fields["exception"] = _QUERY_VALUE.sub(r"\1…", self.formatException(record.exc_info))
        return json.dumps(fields, ensure_ascii=False)


class PlainFormatter(logging.Formatter):
    """Formats a log record for a person, in debug mode: one line, and below it any traceback as Python prints it."""

    def format(self, record: logging.LogRecord) -> str:
        text = f"{_time(record)} {record.levelname} {record.name}: {_message(record)}"
        if correlation_id := current_id():
            text += f" [{correlation_id}]"
        if record.exc_info:
            text += "\n" + self.formatException(record.exc_info)
        return _QUERY_VALUE.sub(r"\1…", text)


class OutageAnswers(logging.Filter):
    """Logs an answer of 502, 503 or 504 as information. Django calls it an error, even a health check's during the start.

    Its line names no cause. The code that has met the outage logs that, as a warning.
    """

    def filter(self, record: logging.LogRecord) -> bool:
        if record.exc_info or getattr(record, "status_code", None) not in _OUTAGE_STATUSES:
            return True
        log.info("%s", _message(record))
        return False


def _time(record: logging.LogRecord) -> str:
    return datetime.fromtimestamp(record.created, UTC).isoformat(timespec="milliseconds")


def _message(record: logging.LogRecord) -> str:
    """Return the message. Django's messages about a request end with its raw path, which may hold secrets and is replaced."""
    message, request = record.getMessage(), getattr(record, "request", None)
    if isinstance(request, HttpRequest) and message.endswith(path := request.path.encode("unicode_escape").decode()):
        return message.removesuffix(path) + logged_path(request)
    return message
