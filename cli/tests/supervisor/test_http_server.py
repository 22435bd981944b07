"""Tests of the supervisor's threadless HTTP server over raw sockets: parsing, size limits, and slow clients.

The supervisor runs the message board's processes, and calls `serve(seconds)` from its main loop to handle the pending requests.
"""

import socket
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from http import HTTPStatus

import pytest
from board_cli.supervisor import http_server
from board_cli.supervisor.http_server import BODY_BYTES_MAX, Request, Response, Server
from tinykraft.testing.ports import free_ports


def answer(request: Request) -> Response:
    """The test server's handler. Three paths misbehave, and /N echoes the request with N bytes of filling."""
    if request.path == "/broken":
        raise KeyError("no such thing")
    if request.path == "/half-a-character":
        return Response(HTTPStatus.OK, {"title": "\ud800"})
    if request.path == "/no-json":
        return Response(HTTPStatus.OK, {"title": object()})
    size = int(request.path.removeprefix("/") or 0)
    return Response(HTTPStatus.OK, {"method": request.method, "body": request.body.decode(), "filling": "x" * size})


@pytest.fixture
def port(monkeypatch: pytest.MonkeyPatch) -> Iterator[int]:
    monkeypatch.setattr(http_server, "CLIENT_SECONDS", 60.0)
    port = free_ports(1)[0]
    server = Server("127.0.0.1", port, answer)
    ended = threading.Event()

    def serve() -> None:
        while not ended.is_set():
            server.serve(0.02)

    thread = threading.Thread(target=serve)
    thread.start()
    yield port
    ended.set()
    thread.join()
    server.close()


def send(port: int, *parts: bytes) -> bytes:
    """Send the parts, and return all bytes that arrive until the server closes the connection."""
    with socket.create_connection(("127.0.0.1", port), timeout=60) as client:
        for part in parts:
            client.sendall(part)
        return b"".join(iter(lambda: client.recv(1 << 16), b""))


def test_a_request_may_arrive_in_pieces(port: int) -> None:
    output = send(port, b"POST / HTTP/1.1\r\nHost: localhost\r\ncontent-le", b"ngth: 5\r\n\r\nhe", b"llo")
    assert output.startswith(b"HTTP/1.0 200 OK\r\n")
    assert output.endswith(b'{"method": "POST", "body": "hello", "filling": ""}')


def test_large_response_arrives_completely(port: int) -> None:
    head, _, body = send(port, b"GET /5000000 HTTP/1.1\r\nHost: localhost\r\n\r\n").partition(b"\r\n\r\n")
    assert f"Content-Length: {len(body)}".encode() in head
    assert len(body) > 5_000_000


@pytest.mark.parametrize(
    ("sent", "status"),
    [
        (b"nonsense\r\n\r\n", b"400"),
        (b"GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: many\r\n\r\n", b"400"),
        (b"GET / HTTP/1.1\r\nHost: localhost\r\nContent-Length: -1\r\n\r\n", b"400"),
        (b"POST / HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", b"400"),
        (b"GET / HTTP/1.1\r\nHost: localhost\r\n" + b"a: b\r\n" * 200 + b"\r\n", b"431"),
        (f"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Length: {BODY_BYTES_MAX + 1}\r\n\r\n".encode(), b"413"),
        pytest.param(b"x" * (64 * 1024 + 1), b"414", id="long line"),
        (b"GET /broken HTTP/1.1\r\nHost: localhost\r\n\r\n", b"500"),
    ],
)
def test_invalid_oversized_or_failing_request_gets_an_error_status(port: int, sent: bytes, status: bytes) -> None:
    assert send(port, sent).split()[1] == status


def test_response_that_cannot_be_encoded_closes_only_its_connection(port: int) -> None:
    assert send(port, b"GET /half-a-character HTTP/1.1\r\nHost: localhost\r\n\r\n").endswith(b'{"title": "\\ud800"}')
    assert send(port, b"GET /no-json HTTP/1.1\r\nHost: localhost\r\n\r\n") == b""
    assert send(port, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n").startswith(b"HTTP/1.0 200")


@pytest.mark.parametrize("sent", [b"", b"GET / HTTP/1.1\r\n", b"POST / HTTP/1.1\r\nContent-Length: 5\r\n\r\nhe"])
def test_an_unfinished_request_times_out(port: int, monkeypatch: pytest.MonkeyPatch, sent: bytes) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(http_server, "CLIENT_SECONDS", 0.05)
        with suppress(ConnectionError):  # On a slow machine, the server has closed the connection before the bytes arrive.
            assert send(port, sent) == b""
    assert send(port, b"GET / HTTP/1.1\r\n\r\n").startswith(b"HTTP/1.0 200")


def test_a_client_that_keeps_sending_bytes_times_out_too(port: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(http_server, "CLIENT_SECONDS", 0.1)

    def trickle(client: socket.socket) -> None:
        for _ in range(3000):
            client.sendall(b"x")
            time.sleep(0.01)

    with socket.create_connection(("127.0.0.1", port), timeout=60) as client, pytest.raises(ConnectionError):
        trickle(client)


def test_a_request_that_its_client_cuts_off_is_not_handled(port: int) -> None:
    with socket.create_connection(("127.0.0.1", port), timeout=60) as client:
        client.sendall(b"POST / HTTP/1.1\r\nContent-Length: 5\r\n\r\nhe")
        client.shutdown(socket.SHUT_WR)
        assert client.recv(1) == b""


def test_bytes_on_the_wakeup_socket_end_serve_early() -> None:
    wakeup, sender = socket.socketpair()
    server = Server("127.0.0.1", 0, lambda request: Response(HTTPStatus.OK, {}))
    with wakeup, sender:
        server.interrupt_by(wakeup)
        sender.send(b"ab")
        server.serve(1_000_000)
        server.close()
        with pytest.raises(BlockingIOError):
            wakeup.recv(1, socket.MSG_DONTWAIT)


@pytest.mark.parametrize(("path", "error"), [("broken", "KeyError"), ("no-json", "TypeError")])
def test_a_bug_prints_its_traceback(port: int, capsys: pytest.CaptureFixture[str], path: str, error: str) -> None:
    send(port, f"GET /{path} HTTP/1.1\r\nHost: localhost\r\n\r\n".encode())
    assert error in capsys.readouterr().err
