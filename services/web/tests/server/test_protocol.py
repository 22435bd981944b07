"""Tests of the web server's protection against slow or oversized requests and overload, using raw sockets.

The server is uvicorn with two parts of the project: `BoundedHeadProtocol` limits the time and size of a request's head (request
line and headers), and `RequestThreads` reads the body and runs a WSGI application in a thread. The protocol also ignores offers
to upgrade.
"""

import asyncio
import http.client
import re
import socket
import threading
from collections.abc import Iterator
from typing import Any
from unittest.mock import Mock

import pytest
import uvicorn
from board_web.base import request_threads
from servicekit.serving import protocol
from uvicorn.server import ServerState
from waiting import wait_until

GET = b"GET / HTTP/1.1\r\nHost: localhost\r\n"  # An unfinished head: the blank line is missing.
POST = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n"

OFFERS = {
    "h2c": b"Connection: Upgrade, HTTP2-Settings\r\nUpgrade: h2c\r\nHTTP2-Settings: AAEAAEAAAAIAAAAB\r\n",
    "websocket": b"connection: upgrade\r\nUPGRADE: websocket\r\n",
    "others": b"Upgrade: TLS/1.0\r\nUpgrade: other\r\nConnection: keep-alive\r\nConnection: Upgrade\r\nX-Empty:\r\n",
}
CLOSE = b"Connection: close\r\n"


class Answer(list[bytes]):
    """A WSGI response body with the `close` method that Django's responses have."""

    def close(self) -> None:
        pass


def application(environ: dict[str, Any], start_response: Any) -> Answer:
    """A WSGI application that answers "ok" followed by the request's body, with the status in the query, or 200."""
    body = environ["wsgi.input"].read()
    start_response(f"{environ['QUERY_STRING'] or 200} OK", [("Content-Length", str(len(body) + 2))])
    return Answer([b"ok", body])


@pytest.fixture
def port(monkeypatch: pytest.MonkeyPatch) -> Iterator[int]:
    """Yield the port of a server with short timeouts."""
    monkeypatch.setattr(protocol, "HEAD_SECONDS", 0.2)
    monkeypatch.setattr(request_threads.RequestThreads, "_body_seconds", 0.2)
    listener = socket.create_server(("127.0.0.1", 0))
    threads = request_threads.RequestThreads(application)
    config = uvicorn.Config(threads, http=protocol.BoundedHeadProtocol, lifespan="off", log_config=None, timeout_keep_alive=60)
    running = uvicorn.Server(config)
    thread = threading.Thread(target=lambda: asyncio.run(running.serve([listener])))
    thread.start()
    wait_until(lambda: running.started, "the server to start")
    yield listener.getsockname()[1]
    running.should_exit = True
    thread.join()


def connect(port: int) -> socket.socket:
    return socket.create_connection(("127.0.0.1", port), timeout=30)


def read(connection: socket.socket) -> bytes:
    """Read until the server closes the connection."""
    found = b""
    try:
        while part := connection.recv(65536):
            found += part
    except ConnectionError:
        pass
    return found


def send_lines(connection: socket.socket, count: int) -> int:
    """Send header lines until the server closes the connection, and return how many were sent."""
    for number in range(count):
        try:
            connection.sendall(b"X-Line: " + b"x" * 1000 + b"\r\n")
        except ConnectionError:
            return number
    return count


@pytest.mark.ci
@pytest.mark.parametrize("begin", [b"", GET], ids=["silence", "half a head"])
def test_connection_with_incomplete_headers_is_closed_after_a_timeout(begin: bytes, port: int) -> None:
    with connect(port) as client:
        client.sendall(begin)
        assert read(client) == b""


def test_endless_headers_are_cut_off(port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol, "HEAD_SECONDS", 60.0)
    with connect(port) as client:
        client.sendall(GET)
        assert send_lines(client, 100_000) < 100_000


def test_incomplete_body_gets_408(port: int) -> None:
    with connect(port) as client:
        client.sendall(POST + b"half")
        assert b" 408 " in read(client).splitlines()[0]


@pytest.mark.ci
def test_keep_alive_connection_may_idle_longer_than_the_header_timeout(port: int) -> None:
    with connect(port) as client:
        for _ in range(2):
            client.sendall(POST + b"0123456789")
            found = b""
            while not found.endswith(b"ok0123456789"):
                found += client.recv(65536)
            threading.Event().wait(0.3)


@pytest.mark.parametrize("bound", ["queue", "connections"])
def test_overload_gets_503_with_retry_after(port: int, bound: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol, "HEAD_SECONDS", 30)
    monkeypatch.setattr(request_threads.RequestThreads, "_body_seconds", 30)
    if bound == "queue":
        expired = property(lambda _: -1)  # Every request has waited too long for a thread.
        monkeypatch.setattr(request_threads.RequestThreads, "_queue_seconds", expired, raising=False)
    else:
        limit = property(lambda _: 1, lambda *_: None)  # Always 1, whatever uvicorn assigns.
        monkeypatch.setattr(protocol.BoundedHeadProtocol, "limit_concurrency", limit, raising=False)
    with connect(port) as connection:
        connection.sendall(GET + b"Connection: close\r\n\r\n")
        answer = read(connection)
    assert answer.startswith(b"HTTP/1.1 503") and b"retry-after: 1\r\n" in answer


def post(body: bytes, headers: bytes) -> bytes:
    return b"POST / HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s" % (headers, len(body), body)


def chunked_post(body: bytes, headers: bytes) -> bytes:
    head = b"POST / HTTP/1.1\r\nHost: localhost\r\n%sTransfer-Encoding: chunked\r\n\r\n" % headers
    return head + b"%x\r\n%s\r\n0\r\n\r\n" % (len(body), body)


def echoes(responses: bytes) -> list[bytes]:
    """Return the requests' bodies from a sequence of the application's responses."""
    return re.split(rb"HTTP/1.1 200 OK\r\n.*?\r\n\r\nok", responses, flags=re.DOTALL)[1:]


def responses_to(packets: list[bytes]) -> bytes:
    """Give the protocol exactly these packets, which a socket could join, and return what it writes until it closes."""

    async def exchange() -> bytes:
        closed = asyncio.Event()
        transport = Mock(close=closed.set, is_closing=closed.is_set)
        transport.get_extra_info = {"sockname": ("127.0.0.1", 1), "peername": ("127.0.0.1", 2)}.get
        config = uvicorn.Config(request_threads.RequestThreads(application), ws="none", log_config=None)
        connection = protocol.BoundedHeadProtocol(config, ServerState(), {})
        connection.connection_made(transport)
        for packet in packets:
            connection.data_received(packet)
        await closed.wait()
        return b"".join(call.args[0] for call in transport.write.call_args_list)

    return asyncio.run(exchange())


@pytest.mark.parametrize("offer", OFFERS.values(), ids=OFFERS)
def test_pipelined_requests_keep_their_bodies_with_an_offer_to_upgrade(offer: bytes) -> None:
    lookalike = GET + b"\r\n"  # A body must never be taken for a request.
    stream = post(b"a", offer) + post(b"", offer) + post(b"b", b"") + chunked_post(b"c", offer) + post(lookalike, offer + CLOSE)
    for size in (1, 7, 100, len(stream)):
        packets = [stream[start : start + size] for start in range(0, len(stream), size)]
        assert echoes(responses_to(packets)) == [b"a", b"", b"b", b"c", lookalike], size


def test_a_large_body_does_not_count_towards_the_head_that_follows_it() -> None:
    body, last = b"x" * 2 * protocol.HEAD_BYTES_MAX, post(b"last", CLOSE)
    assert echoes(responses_to([post(body, b"") + last[:20], last[20:]])) == [body, b"last"]


@pytest.mark.ci
def test_a_kept_connection_takes_large_bodies_with_an_offer_and_expect(port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(protocol, "HEAD_SECONDS", 30)
    monkeypatch.setattr(request_threads.RequestThreads, "_body_seconds", 30)
    body = bytes(range(256)) * 4000
    with connect(port) as client, client.makefile("rb") as incoming:
        for request in (post, chunked_post):
            head, separator, rest = request(body, OFFERS["h2c"] + b"Expect: 100-continue\r\n").partition(b"\r\n\r\n")
            client.sendall(head + separator)
            assert incoming.readline() + incoming.readline() == b"HTTP/1.1 100 Continue\r\n\r\n"
            client.sendall(rest)
            response = http.client.HTTPResponse(client)
            response.begin()
            assert response.read() == b"ok" + body


@pytest.mark.parametrize(
    "invalid",
    [b"CONNECT localhost:1 HTTP/1.1\r\n\r\n", post(b"0\r\n\r\n", OFFERS["h2c"] + b"Transfer-Encoding: chunked\r\n"), b"?"],
    ids=["tunnel", "two lengths", "no method"],
)
def test_an_invalid_request_gets_400(invalid: bytes) -> None:
    response = responses_to([invalid])
    assert response.startswith(b"HTTP/1.1 400 ") and response.endswith(b"\r\n\r\nInvalid HTTP request received.")


@pytest.mark.parametrize(
    ("start", "status", "lengths"),
    [
        (b"HEAD / HTTP/1.1\r\n", b"200", [b"2"]),
        (b"GET /?204 HTTP/1.1\r\n", b"204", []),
        (b"GET /?304 HTTP/1.1\r\n", b"304", []),
        (b"HEAD / HTTP/1.1\r\nno colon\r\n", b"400", []),
    ],
)
def test_a_response_that_must_have_no_body_has_none(start: bytes, status: bytes, lengths: list[bytes]) -> None:
    head, _, body = responses_to([start + b"Host: localhost\r\n" + CLOSE + b"\r\n"]).partition(b"\r\n\r\n")
    assert (head.split()[1], re.findall(rb"content-length: (\d+)", head), body) == (status, lengths, b"")


def test_a_refusal_has_no_chunks_for_a_client_of_http_1_0(settings: Any) -> None:
    settings.DATA_UPLOAD_MAX_MEMORY_SIZE = 1
    head, _, body = responses_to([post(b"long", b"").replace(b"HTTP/1.1", b"HTTP/1.0")]).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 413 ") and b"content-length: %d" % len(body) in head.splitlines()
