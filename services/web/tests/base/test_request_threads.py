"""Tests of the bridge between the ASGI event loop and Django's WSGI threads: the request's environ, and the response."""

import asyncio
import io
from collections.abc import Iterator
from functools import partial
from typing import Any
from unittest.mock import AsyncMock
from wsgiref.validate import validator

import pytest
from board_web.base.request_threads import RequestThreads
from django.http import FileResponse
from servicekit.serving.asgi import CACHE_CONTROL_HEADER
from servicekit.serving.bridge import WsgiBridge

SCOPE = {
    "type": "http",
    "method": "POST",
    "scheme": "https",
    "http_version": "1.1",
    "path": "/b/자유",  # A non-ASCII path, which WSGI passes as UTF-8 bytes decoded as Latin-1.
    "raw_path": b"/b/%EC%9E%90%EC%9C%A0",
    "query_string": b"q=%EA%B8%80",
    "server": ("127.0.0.1", 8000),
    "client": ("10.0.0.7", 5000),
}


class Answer(list[bytes]):
    """A WSGI response that records whether it was closed."""

    is_closed = False

    def close(self) -> None:
        self.is_closed = True


def request(
    headers: list[tuple[bytes, bytes]], body: bytes = b"", answer: Any = None
) -> tuple[dict[str, Any], list[Any], Answer]:
    """Run one request. Return the environ that the application got, the ASGI messages that were sent, and the response."""
    seen: dict[str, Any] = {}
    answer, sent = answer or Answer([b"do", b"ne"]), list[Any]()

    def application(environ: dict[str, Any], start_response: Any) -> Answer:
        seen.update(environ, body=environ["wsgi.input"].read())
        start_response("201 Created", [("Set-Cookie", "a=1"), ("Set-Cookie", " b=2")])
        return answer

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": body, "more_body": False}

    async def send(message: Any) -> None:
        sent.append(message)

    asyncio.run(RequestThreads(application)(SCOPE | {"headers": headers}, receive, send))
    return seen, sent, answer


def test_environ_has_the_requests_path_headers_and_body() -> None:
    headers = [(b"host", b"board"), (b"cookie", b"a=1"), (b"cookie", b"b=2"), (b"accept", b"x"), (b"accept", b"y")]
    seen, _, _ = request([*headers, (b"content-type", b"text/plain"), (b"transfer-encoding", b"chunked")], "글".encode())
    assert seen["PATH_INFO"].encode("latin-1").decode() == "/b/자유"
    assert (seen["REQUEST_METHOD"], seen["wsgi.url_scheme"], seen["QUERY_STRING"]) == ("POST", "https", "q=%EA%B8%80")
    assert (seen["HTTP_HOST"], seen["REMOTE_ADDR"], seen["SERVER_PORT"]) == ("board", "10.0.0.7", "8000")
    assert (seen["HTTP_COOKIE"], seen["HTTP_ACCEPT"]) == ("a=1; b=2", "x,y")
    assert (seen["CONTENT_TYPE"], seen["CONTENT_LENGTH"], seen["body"].decode()) == ("text/plain", "3", "글")


@pytest.mark.parametrize("name", [b"x_forwarded_for", b"content_length"])
def test_header_cannot_impersonate_another_in_the_environ(name: bytes) -> None:
    """WSGI turns hyphens into underscores, so a header with underscores would get the key of the real one."""
    seen, _, _ = request([(name, b"7")])
    assert "HTTP_X_FORWARDED_FOR" not in seen and seen["CONTENT_LENGTH"] == "0"


def test_response_is_sent_in_one_message_and_closed() -> None:
    _, sent, answer = request([])
    headers = [(b"set-cookie", b"a=1"), (b"set-cookie", b"b=2"), CACHE_CONTROL_HEADER, (b"content-length", b"4")]
    assert (sent[0]["status"], sent[0]["headers"]) == (201, headers)
    assert sent[1] == {"type": "http.response.body", "body": b"done"} and answer.is_closed


def test_a_file_is_sent_in_pieces_and_closed() -> None:
    content = bytes(range(256)) * 100
    file = io.BytesIO(content)
    _, (_, *pieces), _ = request([], answer=FileResponse(file))
    assert b"".join(piece["body"] for piece in pieces) == content and file.closed
    assert max(len(piece["body"]) for piece in pieces) == FileResponse.block_size
    assert [piece.get("more_body", False) for piece in pieces] == [True] * 7 + [False]


@pytest.mark.parametrize(("path", "words"), [("/b/free/new", "65,536 characters"), ("/v1/tokens", '"code": "too_large"')])
def test_oversized_body_gets_413_that_names_the_limit(path: str, words: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(SCOPE, "raw_path", path.encode())
    seen, sent, _ = request([], b"a" * ((1 << 20) + 1))
    assert not seen and sent[0]["status"] == 413 and words in sent[1]["body"].decode()


def run(bridge: WsgiBridge, *later_messages: dict[str, Any]) -> list[Any]:
    """Send a request with the body "text", and return the ASGI messages of its response."""
    incoming, send = asyncio.Queue[Any](), AsyncMock()
    for message in ({"type": "http.request", "body": b"text"}, *later_messages):
        incoming.put_nowait(message)
    asyncio.run(bridge(SCOPE | {"headers": [(b"content-length", b"0" * 5000 + b"4")]}, incoming.get, send))
    return [call.args[0] for call in send.call_args_list]


@pytest.mark.parametrize("bridge", [RequestThreads, partial(WsgiBridge, threads=1, queue_seconds=60, body_bytes_max=4)])
def test_the_bridge_follows_pep_3333(bridge: Any) -> None:
    def application(environ: dict[str, Any], start_response: Any) -> Iterator[bytes]:
        write = start_response("200 OK", [("Content-Type", "text/plain")])
        write(b"a ")
        yield environ["wsgi.input"].read(int(environ["CONTENT_LENGTH"]))

    start, *pieces = run(bridge(validator(application)))
    assert (start["status"], b"".join(piece["body"] for piece in pieces)) == (200, b"a text")


def test_a_download_ends_when_its_client_leaves() -> None:
    file = io.BytesIO(bytes(100 * FileResponse.block_size))

    def application(environ: dict[str, Any], start_response: Any) -> FileResponse:
        start_response("200 OK", [])
        return FileResponse(file)

    assert len(run(RequestThreads(application), {"type": "http.disconnect"})) < 100
    assert file.closed
