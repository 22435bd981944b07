"""Tests the WSGI wrapper that rejects overlong headers and unusual charsets before Django parses them."""

import io
import json
from typing import Any
from unittest.mock import Mock

import pytest
from django.core.handlers.wsgi import WSGIRequest
from servicekit.rest.headers import bounded


def ask(**environ: str) -> tuple[str, Any]:
    """Send a request. Return its status, and the problem body or else the WSGI environment that the application got."""
    statuses = []

    def application(given: dict[str, Any], start_response: Any) -> list[bytes]:
        start_response("200 OK", [])
        return [json.dumps(given).encode()]

    body = b"".join(bounded(application)(environ, lambda status, _: statuses.append(status)))
    return statuses[0][:3], json.loads(body)


@pytest.mark.parametrize(("key", "limit"), [("CONTENT_TYPE", 512), ("HTTP_ACCEPT", 1024), ("HTTP_AUTHORIZATION", 8192)])
def test_a_long_header_is_refused_with_its_limit(key: str, limit: int) -> None:
    assert ask(**{key: ";" * limit})[0] == "200"
    status, problem = ask(**{key: ";" * (limit + 1)})
    assert status == "431" and f"may have {limit} characters" in problem["title"]


@pytest.mark.parametrize("charset", ["punycode", "ISO-8859-1", "utf-8"])
def test_charset_parameter_of_json_is_dropped(charset: str) -> None:
    assert ask(CONTENT_TYPE=f"application/json; charset={charset}") == ("200", {"CONTENT_TYPE": "application/json"})


@pytest.mark.parametrize(
    ("parameters", "status"),
    [("charset=UTF-8", "200"), ('charset="utf-8"', "200"), ("charset=punycode", "415"), ("charset=utf-8; charset=idna", "415")],
)
def test_form_is_accepted_only_in_utf8(parameters: str, status: str) -> None:
    assert ask(CONTENT_TYPE=f"multipart/form-data; boundary=a; {parameters}")[0] == status


@pytest.mark.parametrize(
    ("body", "is_terminated", "status", "words"),
    [(b"four", True, "200", b"four"), (b"fives", True, "413", b"4 bytes"), (b"four", False, "411", b"Content-Length")],
)
def test_a_chunked_body_is_read_or_refused(body: bytes, is_terminated: bool, status: str, words: bytes, settings: Any) -> None:
    def echo(environ: dict[str, Any], start_response: Any) -> list[bytes]:
        start_response("200 OK", [])
        return [WSGIRequest(environ).body]

    settings.DATA_UPLOAD_MAX_MEMORY_SIZE = 4
    environ = {"REQUEST_METHOD": "POST", "HTTP_TRANSFER_ENCODING": "chunked"}
    environ |= {"wsgi.input": io.BytesIO(body), "wsgi.input_terminated": is_terminated}
    assert words in b"".join(bounded(echo)(environ, start := Mock()))
    assert start.call_args.args[0].startswith(status)
