"""Tests of how the server receives large upload bodies before Django sees them: limits, early rejection, and fair queueing.

`receiving.Uploads` is the ASGI middleware under test. `Slots` and `FairQueue` limit concurrent uploads to `total`, and to `each`
for one member; `Slots` rejects further uploads, and `FairQueue` makes them wait. A rejected form must show its text (긴 글, "long
text") again.
"""

import asyncio
import io
import re
from collections.abc import Callable
from typing import Any

import pytest
from board_web.base.request_threads import RequestThreads
from board_web.forum.pictures import receiving, slots
from board_web.forum.pictures.slots import FairQueue, Slots
from django.core.handlers.wsgi import WSGIHandler
from django.db import Error, connections
from django.test.client import BOUNDARY, MULTIPART_CONTENT, ClientHandler, encode_multipart
from missing_tables import query_missing_table
from page_visitor import Visitor
from photos import photo

CHUNK_BYTES = 1 << 16
# A JPEG with 3 MiB appended, like a phone's motion photo.
LARGE = photo() + bytes(3 << 20)


class Exchange:
    """Sends a form with a large picture in chunks. `unsent` is the number of chunks left when the response arrived."""

    def __init__(
        self, visitor: Visitor, path: str = "/b/free/new", *, content_length: int | None = None, slot_count: int = 1
    ) -> None:
        """Run the whole request. Without `content_length`, the request has no Content-Length header."""
        # A guest finds a CSRF token on the log-in page, and a member on the home page.
        token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', visitor.get("/login").html + visitor.get("/").html)[0]
        form = {"csrfmiddlewaretoken": token, "board": "free", "title": "산", "content": "긴 글", "pictures": io.BytesIO(LARGE)}
        body = encode_multipart(BOUNDARY, form)
        self.chunks = [body[start : start + CHUNK_BYTES] for start in range(0, len(body), CHUNK_BYTES)]
        self.status, self.text = 0, ""  # The response.
        self.unsent = 0
        cookies = "; ".join(f"{name}={cookie.value}" for name, cookie in visitor.client.cookies.items())
        headers = {"host": "testserver", "cookie": cookies, "content-type": MULTIPART_CONTENT, "accept-language": "en"}
        headers |= {} if content_length is None else {"content-length": str(content_length)}
        scope = {"method": "POST", "scheme": "http", "http_version": "1.1", "path": path, "raw_path": path.encode()}
        connection_scope = {"query_string": b"", "server": ("testserver", 80), "client": ("127.0.0.1", 1)}
        raw_headers = [(name.encode(), value.encode()) for name, value in headers.items()]
        threads = Threads(HandlerWithoutStartup())
        application = receiving.Uploads(threads)
        application._slots = Slots(total=slot_count, each=1)
        with asyncio.Runner() as runner:
            runner.run(application(scope | connection_scope | {"headers": raw_headers}, self.receive, self.send))

    async def receive(self) -> dict[str, Any]:
        return {"type": "http.request", "body": self.chunks.pop(0), "more_body": bool(self.chunks)}

    async def send(self, message: Any) -> None:
        self.status = message.get("status", self.status)
        if message.get("body"):
            self.text, self.unsent = self.text + message["body"].decode(), len(self.chunks)


class HandlerWithoutStartup(WSGIHandler, ClientHandler):
    """As the handler of a test client, it does not start the server's background threads, which would outlive the test."""


class Threads(RequestThreads):
    """Request threads that close their database connections."""

    async def in_thread(self, function: Callable[..., Any], *arguments: Any) -> Any:
        def closing() -> Any:
            try:
                return function(*arguments)
            finally:
                connections.close_all()

        return await super().in_thread(closing)


def test_upload_form_may_exceed_the_body_limit_of_other_requests(join: Callable[..., Visitor], services: Any) -> None:
    mina = join("mina")
    assert Exchange(mina).status == 303
    assert [article["content"][:24] for article in services.now.articles.values()] == ["긴 글\n\n![Picture](/picture"]
    assert Exchange(mina, "/settings").status == 413


@pytest.mark.parametrize(
    ("options", "reason"),
    [({"content_length": 10**9}, "may have 100 MB"), ({}, "may have 100 MB"), ({"slot_count": 0}, "busy with other pictures")],
    ids=["declared too large", "turns out too large", "no free slot"],
)
@pytest.mark.ci
def test_rejected_upload_is_answered_early_and_keeps_its_text(
    join: Callable[..., Visitor], monkeypatch: pytest.MonkeyPatch, options: dict[str, int], reason: str
) -> None:
    # Lower the limit to below the size of LARGE. The error message still names the usual limit.
    monkeypatch.setattr(receiving, "REQUEST_BYTES_MAX", 2 << 20)
    exchange = Exchange(join("mina"), **options)
    assert exchange.status == 422 and reason in exchange.text and "긴 글</textarea>" in exchange.text
    assert exchange.unsent > 0 and not exchange.chunks  # The response came early, and the rest of the body was still read.


def test_guests_upload_is_rejected_early_and_keeps_its_text(guest: Visitor) -> None:
    exchange = Exchange(guest)
    assert (
        exchange.status == 403
        and "긴 글</textarea>" in exchange.text
        and "have not been kept" in exchange.text
        and exchange.unsent > 0
    )


def test_uploads_wait_and_members_take_turns() -> None:
    queue, order = FairQueue(total=1, each=1), []

    async def upload(member: int) -> None:
        async with queue.take(member):
            order.append(member)
            await asyncio.sleep(0)
            assert order[-1] == member  # No other member has got a turn meanwhile.

    async def crowd() -> None:
        await asyncio.gather(*map(upload, (1, 1, 1, 2, 3)))

    with asyncio.Runner() as runner:
        runner.run(crowd())
    assert order == [1, 2, 3, 1, 1]


def test_a_form_that_has_waited_too_long_keeps_its_text(join: Callable[..., Visitor], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(slots, "QUEUE_SECONDS", 0)
    monkeypatch.setattr(receiving, "FairQueue", lambda total, each: FairQueue(total=0, each=each))
    exchange = Exchange(join("mina"))
    assert exchange.status == 422 and "busy with other" in exchange.text and "긴 글</textarea>" in exchange.text


def test_a_missing_table_is_not_reported_as_a_failed_disk(join: Callable[..., Visitor], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(receiving, "_sender", query_missing_table)
    with pytest.raises(Error, match="missing"):
        Exchange(join("mina"))
