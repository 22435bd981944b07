"""Sends forwarded requests to one service, within a deadline.

Each service has its own threads and connections (a bulkhead), so one that hangs delays neither the pages nor the others.
"""

import asyncio
import time
from dataclasses import dataclass
from functools import partial
from urllib.parse import urlsplit

import urllib3
from servicekit.rest.connections import pool_manager
from servicekit.rest.retrying import IDEMPOTENT_METHODS, with_reconnect
from urllib3.exceptions import HTTPError, ReadTimeoutError

from board_web.elastic_threads import ElasticThreads
from board_web.request_threads import Headers

THREADS = 16
QUEUE_SECONDS = 5.0  # How long a request may wait for a thread.
CONNECT_SECONDS = 2.0
DEADLINE_SECONDS = 15.0  # The limit for the wait, the connection and the whole response together.
RESPONSE_BYTES_MAX = 32 << 20
CHUNK_BYTES = 64 << 10


class Busy(Exception):
    """The request was not sent, because too many others wait for the service."""


class BadGateway(Exception):
    """The service is down, or its response is broken or too large. The text completes "the service …"."""


@dataclass(frozen=True)
class Request:
    method: str
    target: str  # The path and the query, percent-encoded.
    headers: dict[str, str]
    body: bytes


@dataclass(frozen=True)
class Response:
    status: int
    headers: Headers
    body: bytes


class Upstream:
    """One service. Threads and connections are created when requests need them."""

    def __init__(self, url: str) -> None:
        self.pending = 0  # The requests that wait for a thread or for their response.
        self._base_path = urlsplit(url).path.rstrip("/")
        self._connections = pool_manager(THREADS).connection_from_url(url)
        self._threads = ElasticThreads(THREADS, "gateway")
        self._free_threads = asyncio.Semaphore(THREADS)

    async def send(self, request: Request) -> Response:
        """Return the service's response, whatever its status. Raises Busy, BadGateway or TimeoutError."""
        deadline = time.monotonic() + DEADLINE_SECONDS
        self.pending += 1
        try:
            await self._reserve_thread()
            exchange = asyncio.get_running_loop().run_in_executor(self._threads, self._exchange, request, deadline)
            # A thread cannot be cancelled, so it stays reserved until it has finished, also after a timeout.
            exchange.add_done_callback(self._release_thread)
            await asyncio.wait([exchange], timeout=deadline - time.monotonic())
            if not exchange.done():
                raise TimeoutError
            return exchange.result()
        finally:
            self.pending -= 1

    async def _reserve_thread(self) -> None:
        try:
            async with asyncio.timeout(QUEUE_SECONDS):
                await self._free_threads.acquire()
        except TimeoutError:
            raise Busy from None

    def _release_thread(self, exchange: asyncio.Future[Response]) -> None:
        self._free_threads.release()
        exchange.exception()  # Without this call, asyncio would log an error that comes after the deadline.

    def _exchange(self, request: Request, deadline: float) -> Response:
        try:
            begin = partial(self._begin, request, deadline)
            response = with_reconnect(begin, is_idempotent=request.method in IDEMPOTENT_METHODS)
            return Response(response.status, list(response.headers.items()), _read_body(response, deadline))
        except ReadTimeoutError as error:
            raise TimeoutError from error
        except HTTPError as error:
            raise BadGateway("does not answer") from error

    def _begin(self, request: Request, deadline: float) -> urllib3.BaseHTTPResponse:
        """Send the request, and read the headers of the response."""
        seconds_left = deadline - time.monotonic()
        if seconds_left <= 0:
            raise TimeoutError
        return self._connections.urlopen(
            request.method,
            self._base_path + request.target,
            body=request.body or None,
            headers=request.headers,
            timeout=urllib3.Timeout(connect=CONNECT_SECONDS, read=seconds_left),
            redirect=False,
            preload_content=False,
            decode_content=False,
        )


def _read_body(response: urllib3.BaseHTTPResponse, deadline: float) -> bytes:
    body = bytearray()
    try:
        while chunk := response.read1(CHUNK_BYTES):
            body += chunk
            if len(body) > RESPONSE_BYTES_MAX:
                raise BadGateway(f"has answered with more than {RESPONSE_BYTES_MAX} bytes")
            if time.monotonic() > deadline:
                raise TimeoutError
    finally:
        # After a complete response the connection is back in the pool already. This closes only one with unread bytes.
        response.close()
        response.release_conn()
    return bytes(body)
