"""An asyncio connection to one Kafka broker, with several requests in flight.

It has no timeouts: `conversation` limits the time of a whole query. A response with the same bytes as a recent one is returned as
the same object, so that everything computed from it can be cached by identity (`cache`).
"""

import asyncio
import time
from collections.abc import Awaitable, Callable
from types import TracebackType
from typing import Self, TypeVar, cast

from tinykraft_wire.client.exchange import Exchange, Outcome, RequestFailed
from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.message import Message, Request, Response
from tinykraft_wire.protocol.types import Buffer

from tinykraft_cluster.cache import IdentityCache

CLIENT_ID = "tinykraft-cluster"
IN_FLIGHT_MAX = 16  # All queries of a snapshot to one broker go out together, in one packet.
# The size of each connection's cache of decoded responses, and of the largest response that is cached.
RESPONSES_CACHED, CACHED_RESPONSE_BYTES_MAX = 16, 1 << 20
_RESULTS_CACHED = 40  # Enough for the queries of one snapshot. More would only keep outdated offsets in memory.
# `Exchange` (the protocol's state machine, without I/O) requires a deadline for each request, but none is enforced here.
NO_DEADLINE_MS = 0
# Login messages contain secrets and never repeat, so they are not cached.
LOGIN_KEYS = (ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)
R = TypeVar("R", bound=Response)
M = TypeVar("M", bound=Message)


class Connection(asyncio.Protocol):
    """An asynchronous context manager that connects on entry and closes the connection on exit.

    Entering raises OSError if the broker cannot be reached, and ConnectionFailed if TLS fails. `on_lost` is called when the
    broker closes the connection.
    """

    def __init__(
        self, host: str, port: int, on_lost: Callable[[], None] = lambda: None, security: ClientSecurity = PLAINTEXT
    ) -> None:
        self.cache = IdentityCache(_RESULTS_CACHED)
        self.received_bytes = 0  # Without those of fetched records, which have a budget of their own.
        self._address = host, port
        self._on_lost = on_lost
        self._security = security
        self._exchange = Exchange(
            CLIENT_ID,
            in_flight_max=IN_FLIGHT_MAX,
            encode=self._encode,
            decode=self._decode,
            login=security.login,
            now_ms=lambda: time.monotonic_ns() // 1_000_000,
        )
        self._transport: asyncio.Transport | None = None
        self._responses: dict[tuple[type[Message], int, bytes], Message] = {}
        self._is_writing = False

    async def __aenter__(self) -> Self:
        await refresh(self._security)
        try:
            await asyncio.get_running_loop().create_connection(lambda: self, *self._address, ssl=self._security.tls)
        except OSError as error:
            if self._security.tls is None:
                raise
            raise self._security.failure_of(error) from error
        return self

    async def __aexit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()

    def close(self) -> None:
        """Close the connection at once, dropping unsent data. Requests in flight fail."""
        self._on_lost = lambda: None
        self._exchange.fail("the connection was closed here")
        if self._transport is not None:
            self._transport.abort()

    @property
    def is_open(self) -> bool:
        return self._exchange.failure is None

    def lacks(self, request: type[Request], version: int) -> bool:
        """Return whether the broker is known not to have an API in `version` or above."""
        return self._exchange.ready and not self._exchange.supports(request, version)

    def ask(self, request: Request, response: type[R], *, version_max: int | None = None) -> Awaitable[R]:
        """Send a request, and return an awaitable for its response, which has the type `response`.

        Awaiting it raises RequestFailed if the connection ends or the broker does not support the request.
        """
        future: asyncio.Future[R] = asyncio.get_running_loop().create_future()

        def settle(outcome: Outcome) -> None:
            if future.done():
                # The caller has cancelled the request.
                return
            if isinstance(outcome, RequestFailed):
                future.set_exception(outcome)
            else:
                assert isinstance(outcome, response)
                future.set_result(outcome)

        self._exchange.submit(request, NO_DEADLINE_MS, settle, version_max=version_max)
        self._write_soon()
        return future

    # The callbacks of asyncio.Protocol.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._transport = cast(asyncio.Transport, transport)
        self._exchange.start(NO_DEADLINE_MS)
        self._write()

    def data_received(self, data: bytes) -> None:
        self._exchange.receive(data)
        if self.is_open:
            self._write_soon()
        else:
            self.close()

    def connection_lost(self, error: Exception | None) -> None:
        if isinstance(error, OSError) and self._security.tls is not None:
            self._exchange.fail(self._security.failure_of(error))
        self._exchange.closed_by_broker()
        self._on_lost()

    def _write_soon(self) -> None:
        """Schedule a write for the next iteration of the event loop, so that requests go out together."""
        if not self._is_writing:
            self._is_writing = True
            asyncio.get_running_loop().call_soon(self._write)

    def _write(self) -> None:
        self._is_writing = False
        output = self._exchange.take_output()
        if output and self._transport is not None:
            self._transport.write(b"".join(output))

    def _encode(self, message: Message, version: int) -> list[Buffer]:
        if message.API_KEY in LOGIN_KEYS:
            return codec.encode(message, version)
        return self.cache.of(codec.encode, message, version)

    def _decode(self, cls: type[M], version: int, frame: Buffer, start: int) -> M:
        if cls.API_KEY != ApiKey.FETCH:
            self.received_bytes += len(frame)
        if len(frame) > CACHED_RESPONSE_BYTES_MAX or cls.API_KEY in LOGIN_KEYS:
            return codec.decode(cls, version, frame, start)
        key = cls, version, bytes(frame[start:])
        message = self._responses.pop(key, None) or codec.decode(cls, version, frame, start)
        self._responses[key] = message  # Reinserting keeps the least recently used key first.
        if len(self._responses) > RESPONSES_CACHED:
            del self._responses[next(iter(self._responses))]
        return cast(M, message)


async def refresh(security: ClientSecurity) -> None:
    """Renew the OAuth access token in a thread, if that is due. Raises ConnectionFailed if no token can be obtained."""
    if security.needs_refresh:
        await asyncio.to_thread(security.refresh)
