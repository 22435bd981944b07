"""Tests of the web server's protection against slow or oversized requests and overload, using raw sockets.

The server is uvicorn with two parts of the project: `BoundedHeadProtocol` limits the time and size of a request's head (request
line and headers), and `RequestThreads` reads the body and runs a WSGI application in a thread.
"""

import asyncio
import socket
import threading
from collections.abc import Iterator
from typing import Any

import pytest
import uvicorn
from board_web import request_threads
from board_web.server import protocol
from waiting import wait_until

GET = b"GET / HTTP/1.1\r\nHost: localhost\r\n"  # An unfinished head: the blank line is missing.
POST = b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\n"


class Answer(list[bytes]):
    """A WSGI response body with the `close` method that Django's responses have."""

    def close(self) -> None:
        pass


def application(environ: dict[str, Any], start_response: Any) -> Answer:
    """A WSGI application that answers "ok" followed by the request's body."""
    body = environ["wsgi.input"].read()
    start_response("200 OK", [("Content-Length", str(len(body) + 2))])
    return Answer([b"ok", body])


@pytest.fixture
def port(monkeypatch: pytest.MonkeyPatch) -> Iterator[int]:
    """Yield the port of a server with short timeouts."""
    monkeypatch.setattr(protocol, "HEAD_SECONDS", 0.2)
    monkeypatch.setattr(request_threads, "BODY_SECONDS", 0.2)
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


@pytest.mark.full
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


@pytest.mark.full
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
    monkeypatch.setattr(request_threads, "BODY_SECONDS", 30)
    if bound == "queue":
        monkeypatch.setattr(request_threads, "QUEUE_SECONDS", -1)  # Every request has waited too long for a thread.
    else:
        limit = property(lambda _: 1, lambda *_: None)  # Always 1, whatever uvicorn assigns.
        monkeypatch.setattr(protocol.BoundedHeadProtocol, "limit_concurrency", limit, raising=False)
    with connect(port) as connection:
        connection.sendall(GET + b"Connection: close\r\n\r\n")
        answer = read(connection)
    assert answer.startswith(b"HTTP/1.1 503") and b"retry-after: 1\r\n" in answer
