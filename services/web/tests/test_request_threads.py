"""What Django is told of a request, and what it answers, on the way between the event loop and its thread."""

import asyncio
import io
from typing import Any

import pytest
from board_web.request_threads import RequestThreads
from django.http import FileResponse

SCOPE = {
    "type": "http",
    "method": "POST",
    "scheme": "https",
    "http_version": "1.1",
    "path": "/b/자유",
    "raw_path": b"/b/%EC%9E%90%EC%9C%A0",
    "query_string": b"q=%EA%B8%80",
    "server": ("127.0.0.1", 8000),
    "client": ("10.0.0.7", 5000),
}


class Answer(list[bytes]):
    """A response of Django, which has to be closed."""

    is_closed = False

    def close(self) -> None:
        self.is_closed = True


def request(
    headers: list[tuple[bytes, bytes]], body: bytes = b"", answer: Any = None
) -> tuple[dict[str, Any], list[Any], Answer]:
    """The environment that the application was given, the messages that were sent, and the closed answer."""
    seen: dict[str, Any] = {}
    answer, sent = answer or Answer([b"do", b"ne"]), list[Any]()

    def application(environ: dict[str, Any], start_response: Any) -> Answer:
        seen.update(environ)
        start_response("201 Created", [("Set-Cookie", "a=1"), ("Set-Cookie", "b=2")])
        return answer

    async def receive() -> dict[str, Any]:
        return {"type": "http.request", "body": body, "more_body": False}

    async def send(message: Any) -> None:
        sent.append(message)

    asyncio.run(RequestThreads(application)(SCOPE | {"headers": headers}, receive, send))
    return seen, sent, answer


def test_the_request_is_the_one_that_came() -> None:
    headers = [(b"host", b"board"), (b"cookie", b"a=1"), (b"cookie", b"b=2"), (b"accept", b"x"), (b"accept", b"y")]
    seen, _, _ = request([*headers, (b"content-type", b"text/plain"), (b"transfer-encoding", b"chunked")], "글".encode())
    assert seen["PATH_INFO"].encode("latin-1").decode() == "/b/자유"
    assert (seen["REQUEST_METHOD"], seen["wsgi.url_scheme"], seen["QUERY_STRING"]) == ("POST", "https", "q=%EA%B8%80")
    assert (seen["HTTP_HOST"], seen["REMOTE_ADDR"], seen["SERVER_PORT"]) == ("board", "10.0.0.7", "8000")
    assert (seen["HTTP_COOKIE"], seen["HTTP_ACCEPT"]) == ("a=1; b=2", "x,y")
    assert (seen["CONTENT_TYPE"], seen["CONTENT_LENGTH"], seen["wsgi.input"].read().decode()) == ("text/plain", "3", "글")


@pytest.mark.parametrize("name", [b"x_forwarded_for", b"content_length"])
def test_no_header_passes_for_another(name: bytes) -> None:
    seen, _, _ = request([(name, b"7")])
    assert "HTTP_X_FORWARDED_FOR" not in seen and seen["CONTENT_LENGTH"] == "0"


def test_the_answer_is_sent_whole_and_closed() -> None:
    _, sent, answer = request([])
    assert (sent[0]["status"], sent[0]["headers"]) == (201, [(b"Set-Cookie", b"a=1"), (b"Set-Cookie", b"b=2")])
    assert sent[1] == {"type": "http.response.body", "body": b"done"} and answer.is_closed


def test_a_file_is_sent_in_pieces_and_closed() -> None:
    content = bytes(range(256)) * 100
    file = io.BytesIO(content)
    _, (_, *pieces), _ = request([], answer=FileResponse(file))
    assert b"".join(one["body"] for one in pieces) == content and file.closed
    assert max(len(one["body"]) for one in pieces) == FileResponse.block_size
    assert [one.get("more_body", False) for one in pieces] == [True] * 7 + [False]


@pytest.mark.parametrize(("path", "words"), [("/b/free/new", "65,536 characters"), ("/v1/tokens", '"code": "too_large"')])
def test_a_large_body_is_refused_with_what_is_allowed(path: str, words: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(SCOPE, "path", path)
    seen, sent, _ = request([], b"a" * ((1 << 20) + 1))
    assert not seen and sent[0]["status"] == 413 and words in sent[1]["body"].decode()
