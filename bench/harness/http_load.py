"""Saturates an HTTP server: each of several keep-alive connections sends the next request as soon as it has a response.

The client shares the cores with the server. So it writes prepared bytes and parses almost nothing, as wrk does.
"""

import asyncio
import json
import re
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from urllib.parse import urlsplit

import uvloop

CONNECTIONS = 16
# Connections are opened one after another. Otherwise the first worker of a server that wakes up often accepts all of them.
CONNECT_INTERVAL_SECONDS = 0.005
TIMEOUT_SECONDS = 60.0
CONTENT_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)")
CACHE_HIT = b"\r\ncache-status: board; hit"


@dataclass
class Tally:
    """The responses of one load. `hits` came from the gateway's cache, and `client_seconds` is the client's CPU time."""

    responses: int = 0
    hits: int = 0
    seconds: float = 0.0
    client_seconds: float = 0.0

    @property
    def rate(self) -> float:
        return self.responses / self.seconds


class Client:
    """Builds and sends requests for the server at `origin`, such as http://127.0.0.1:8000."""

    def __init__(self, origin: str) -> None:
        self.origin, self._address = origin, urlsplit(origin)

    def request(self, path: str, body: object = None, token: str = "", cookie: str = "") -> bytes:
        """Return a GET of the path, or a POST of `body` as JSON."""
        content = b"" if body is None else json.dumps(body).encode()
        head = f"{'POST' if content else 'GET'} {path} HTTP/1.1\r\nHost: {self._address.netloc}\r\n"
        if content:
            head += f"Content-Type: application/json\r\nContent-Length: {len(content)}\r\n"
        if token:
            head += f"Authorization: Bearer {token}\r\n"
        if cookie:
            head += f"Cookie: {cookie}\r\n"
        return f"{head}\r\n".encode() + content

    def send(self, requests: Iterable[bytes], seconds: float) -> Tally:
        """Send each request once, until they or the seconds run out. Raises an ExceptionGroup if a response is no success."""
        tally, began, cpu_before = Tally(), time.monotonic(), time.thread_time()
        uvloop.run(self._send_on_all_connections(iter(requests), began + seconds, tally))
        tally.seconds, tally.client_seconds = time.monotonic() - began, time.thread_time() - cpu_before
        return tally

    async def _send_on_all_connections(self, requests: Iterator[bytes], deadline: float, tally: Tally) -> None:
        async with asyncio.timeout(deadline - time.monotonic() + TIMEOUT_SECONDS), asyncio.TaskGroup() as connections:
            for _ in range(CONNECTIONS):
                connections.create_task(self._send_on_one_connection(requests, deadline, tally))
                await asyncio.sleep(CONNECT_INTERVAL_SECONDS)

    async def _send_on_one_connection(self, requests: Iterator[bytes], deadline: float, tally: Tally) -> None:
        reader, writer = await asyncio.open_connection(self._address.hostname, self._address.port)
        try:
            while time.monotonic() < deadline and (request := next(requests, None)):
                writer.write(request)
                head = (await reader.readuntil(b"\r\n\r\n")).lower()
                length = CONTENT_LENGTH.search(head)
                body = await reader.readexactly(int(length[1])) if length else b""
                assert length and head.startswith(b"http/1.1 2"), f"{request.splitlines()[0]!r} got {head + body!r}"
                tally.responses += 1
                tally.hits += CACHE_HIT in head
                if b"\r\nconnection: close" in head:
                    writer.close()
                    reader, writer = await asyncio.open_connection(self._address.hostname, self._address.port)
        finally:
            writer.close()
