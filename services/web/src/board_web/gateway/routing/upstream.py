"""Sends forwarded requests to one service, within a deadline.

Each service has its own connections (a bulkhead), so one that hangs delays neither the pages nor the others.
"""

import asyncio
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from http.client import HTTP_PORT, HTTPS_PORT
from urllib.parse import urlsplit

from servicekit.rest.neighbours import IDEMPOTENT_METHODS

from board_web.gateway.routing.connection import BadGateway, Connection, Response

CONNECTIONS = 16
QUEUE_SECONDS = 5.0  # How long a request may wait for a connection.
CONNECT_SECONDS = 2.0
DEADLINE_SECONDS = 15.0  # The limit for the wait, the connection and the whole response together.
RESPONSE_BYTES_MAX = 32 << 20
ATTEMPTS = 2  # A connection fails when a replica stops, and the next one reaches another replica.


class Busy(Exception):
    """The request was not sent, because too many others wait for the service."""


@dataclass(frozen=True)
class Request:
    method: str
    target: str  # The path and the query, percent-encoded.
    headers: dict[str, str]
    body: bytes


class Upstream:
    """One service. Connections are opened when requests need them."""

    def __init__(self, url: str) -> None:
        self.pending = 0  # The requests that wait for a connection or for their response.
        self._url = urlsplit(url)
        self._tls = ssl.create_default_context() if self._url.scheme == "https" else None
        self._idle: list[Connection] = []
        self._free_connections = asyncio.Semaphore(CONNECTIONS)
        # The name of a stopped container may take seconds to fail, which would occupy the event loop's few shared threads.
        self._resolver = ThreadPoolExecutor(CONNECTIONS, "gateway")

    async def send(self, request: Request) -> Response:
        """Return the service's response, whatever its status. Raises Busy, BadGateway or TimeoutError."""
        self.pending += 1
        try:
            async with asyncio.timeout(DEADLINE_SECONDS):
                await self._reserve_connection()
                try:
                    return await self._exchange(request)
                finally:
                    self._free_connections.release()
        finally:
            self.pending -= 1

    def close(self) -> None:
        """Close the idle connections."""
        while self._idle:
            self._idle.pop().close()

    async def _reserve_connection(self) -> None:
        if not self._free_connections.locked():  # Then there is no wait, which saves the timer.
            await self._free_connections.acquire()
            return
        try:
            async with asyncio.timeout(QUEUE_SECONDS):
                await self._free_connections.acquire()
        except TimeoutError:
            raise Busy from None

    async def _exchange(self, request: Request) -> Response:
        """Try again if the connection was refused, or was closed under an idempotent request (RFC 9110, 9.2.2)."""
        encoded = self._encode(request)
        for _ in range(ATTEMPTS):
            connection = self._take_idle() or await self._connect()
            if connection is None:
                continue
            try:
                return await connection.exchange(request.method, encoded, RESPONSE_BYTES_MAX)
            except ConnectionResetError:
                self.close()  # The others may lead to the same dead process.
                if request.method not in IDEMPOTENT_METHODS:
                    break
            finally:
                if connection.is_open:
                    self._idle.append(connection)
        raise BadGateway("does not answer")

    def _encode(self, request: Request) -> bytes:
        """Raises ValueError for a line break in the target or a header, with which one request would become two."""
        headers = {name.lower(): value for name, value in request.headers.items()}
        headers.setdefault("host", self._url.netloc)
        if request.body or request.method not in ("GET", "HEAD"):
            headers["content-length"] = str(len(request.body))
        lines = [f"{request.method} {self._url.path.rstrip('/')}{request.target} HTTP/1.1"]
        lines += [f"{name}: {value}" for name, value in headers.items()]
        text = "".join(lines)
        if "\r" in text or "\n" in text:
            raise ValueError("the target and the headers of a request must have no line break")
        return "\r\n".join(lines).encode("latin-1") + b"\r\n\r\n" + request.body

    def _take_idle(self) -> Connection | None:
        while self._idle:
            connection = self._idle.pop()
            if connection.is_open:
                return connection
        return None

    async def _connect(self) -> Connection | None:
        """Connect to the first of the service's addresses that accepts. Return None if none does."""
        loop = asyncio.get_running_loop()
        port = self._url.port or (HTTPS_PORT if self._tls else HTTP_PORT)
        resolve = partial(socket.getaddrinfo, self._url.hostname, port, type=socket.SOCK_STREAM)
        try:
            addresses = await loop.run_in_executor(self._resolver, resolve)
        except OSError:
            return None
        name = self._url.hostname if self._tls else None  # The certificate must have this name.
        for *_, address in addresses:
            with suppress(OSError):  # That includes the timeout.
                connecting = loop.create_connection(Connection, str(address[0]), port, ssl=self._tls, server_hostname=name)
                async with asyncio.timeout(CONNECT_SECONDS):
                    return (await connecting)[1]
        return None
