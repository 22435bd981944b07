"""A small HTTP server for pages that are made in memory. Each connection carries one request, which h11 parses.

The number of connections, their lifetime and the size of a request are bounded. The server of prometheus_client is not used,
because it starts a thread for every connection and waits for a silent client without a limit.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from http import HTTPStatus
from typing import NamedTuple

import h11

CONNECTIONS_MAX = 32
CONNECTION_SECONDS = 10.0  # For the request and the response together. It is Prometheus's default timeout of a scrape.
_REQUEST_BYTES_MAX = 16 * 1024
_RECEIVE_BYTES = 4096


class Response(NamedTuple):
    status: HTTPStatus
    content_type: str
    body: bytes


class Pages:
    """Answers GET and HEAD with the page that a function makes for the path. Pass `serve` to `asyncio.start_server`."""

    def __init__(self, pages: Mapping[str, Callable[[], Response]]) -> None:
        self._pages = pages
        self._clients: list[asyncio.StreamWriter] = []  # From the oldest to the newest.

    async def serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        # Refusing the new client instead would let a few silent ones lock Prometheus out.
        if len(self._clients) >= CONNECTIONS_MAX:
            self._clients.pop(0).transport.abort()
        self._clients.append(writer)
        try:
            with suppress(OSError):  # The client has left, or its time is over.
                async with asyncio.timeout(CONNECTION_SECONDS):
                    writer.write(await self._respond(reader))
                    writer.close()
                    await writer.wait_closed()
        finally:
            writer.transport.abort()
            if writer in self._clients:
                self._clients.remove(writer)

    async def _respond(self, reader: asyncio.StreamReader) -> bytes:
        parser = h11.Connection(h11.SERVER, max_incomplete_event_size=_REQUEST_BYTES_MAX)
        try:
            while (request := parser.next_event()) is h11.NEED_DATA:
                parser.receive_data(await reader.read(_RECEIVE_BYTES))
        except h11.RemoteProtocolError:
            return _encode(_plain(HTTPStatus.BAD_REQUEST, f"send an HTTP request of at most {_REQUEST_BYTES_MAX} bytes"))
        if not isinstance(request, h11.Request):  # The client has closed the connection without a request.
            return b""
        return _encode(self._response_to(request), with_body=request.method != b"HEAD")

    def _response_to(self, request: h11.Request) -> Response:
        path = request.target.decode("ascii", "replace").partition("?")[0]
        if path not in self._pages:
            return _plain(HTTPStatus.NOT_FOUND, f"the pages are {' and '.join(self._pages)}")
        if request.method not in (b"GET", b"HEAD"):
            return _plain(HTTPStatus.METHOD_NOT_ALLOWED, "use GET")
        return self._pages[path]()


def _plain(status: HTTPStatus, message: str) -> Response:
    return Response(status, "text/plain; charset=utf-8", f"{message}\n".encode())


def _encode(response: Response, *, with_body: bool = True) -> bytes:
    head = [
        f"HTTP/1.1 {response.status.value} {response.status.phrase}",
        f"Content-Type: {response.content_type}",
        f"Content-Length: {len(response.body)}",
        "Allow: GET, HEAD",
        "Cache-Control: no-store",
        "Connection: close",
    ]
    return "\r\n".join([*head, "", ""]).encode() + (response.body if with_body else b"")
