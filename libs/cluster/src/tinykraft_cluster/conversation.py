"""Sends queries to one Kafka broker, with a timeout, over a connection that is reopened after a failure.

A query is an asynchronous function that takes a `Connection`, sends one or more requests, and returns a value. Parameters
call it a `question`. The functions in `records` and `settings` are queries once their other arguments are bound.
"""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from tinykraft_wire.client.exchange import LoginFailed, RequestFailed, RequestUnsupported
from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError

from tinykraft_cluster.connection import Connection, refresh

Address = tuple[str, int]
T = TypeVar("T")
Query = Callable[[Connection], Awaitable[T]]
_DENIALS = (ErrorCode.TOPIC_AUTHORIZATION_FAILED, ErrorCode.GROUP_AUTHORIZATION_FAILED, ErrorCode.CLUSTER_AUTHORIZATION_FAILED)


class NoResponse(Exception):
    """A query failed: the broker cannot be reached, timed out, refused the login, or responded with an error.

    - `hangs`: the query timed out. A broker whose process is dead refuses the connection instead.
    - `refused`: a password or certificate was not accepted, so a retry will not help.
    - `denied`: the ACLs do not allow the query.
    - `unsupported`: the broker lacks an API that the query needs, or has only versions of it that are too old.
    - `reason`: the message, which names the broker's address and what went wrong.
    """

    def __init__(
        self, reason: str, *, hangs: bool = False, refused: bool = False, denied: bool = False, unsupported: bool = False
    ) -> None:
        super().__init__(reason)
        self.reason = reason
        self.unsupported = unsupported
        self.hangs = hangs
        self.refused = refused
        self.denied = denied


async def unless_denied(response: Awaitable[T]) -> T | None:
    """Return the result of a query, or None if the ACLs do not allow it."""
    try:
        return await response
    except KafkaError as error:
        if error.code in _DENIALS:
            return None
        raise


class Conversation:
    """Sends queries to one broker. It connects on the first query, and again when the connection has failed.

    `answer_seconds` is the timeout for each query. `on_lost` is called when the broker closes the connection, as it does when it
    dies.
    """

    def __init__(
        self, address: Address, answer_seconds: float, on_lost: Callable[[], None], security: ClientSecurity = PLAINTEXT
    ) -> None:
        self.address = address
        self._timeout_seconds = answer_seconds
        self._on_lost = on_lost
        self._security = security
        self._connecting = asyncio.Lock()
        self._connection: Connection | None = None

    def take_received_bytes(self) -> int:
        """Return the size of the responses since the last call, without those of Fetch."""
        if self._connection is None:
            return 0
        received_bytes, self._connection.received_bytes = self._connection.received_bytes, 0
        return received_bytes

    async def ask(self, question: Query[T]) -> T:
        """Run a query and return its result. Raises NoResponse if it fails; after a timeout the connection is closed as well."""
        host, port = self.address
        try:
            async with asyncio.timeout(self._timeout_seconds):
                return await question(await self._connected())
        except TimeoutError as error:
            self.close()
            raise NoResponse(f"{host}:{port} does not answer within {self._timeout_seconds:g} s", hangs=True) from error
        except LoginFailed as error:
            raise NoResponse(f"cannot log in at {host}:{port}: {error}", refused=True) from error
        except RequestUnsupported as error:
            raise NoResponse(f"{host}:{port} is too old or lacks a feature: {error}", unsupported=True) from error
        except KafkaError as error:
            raise NoResponse(f"{host}:{port} responds with an error: {error}", denied=error.code in _DENIALS) from error
        except (OSError, RequestFailed) as error:
            raise NoResponse(f"{host}:{port} does not answer: {error}") from error

    async def _connected(self) -> Connection:
        async with self._connecting:
            await refresh(self._security)
            if self._connection is None or not self._connection.is_open:
                self._connection = await Connection(*self.address, self._on_lost, self._security).__aenter__()
            return self._connection

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()


async def ask_once(address: Address, question: Query[T], answer_seconds: float, security: ClientSecurity = PLAINTEXT) -> T:
    """Connect to one broker, run a query, and disconnect. Raises NoResponse if it fails or takes over `answer_seconds`."""
    conversation = Conversation(address, answer_seconds, lambda: None, security)
    try:
        return await conversation.ask(question)
    finally:
        conversation.close()


class Newest(Generic[T]):
    """Holds the latest `result` of a repeated query, or else its `failure`. At most one run of the query is in flight."""

    def __init__(self) -> None:
        self.result: T | None = None
        self.failure: NoResponse | None = None
        self.hangs = False
        self._asking: asyncio.Task[None] | None = None

    def ask(self, question: Callable[[], Awaitable[T]]) -> list["asyncio.Task[None]"]:
        """Start the query, and return its task in a list. Return an empty list if the previous run is still in flight."""
        if self._asking is not None and not self._asking.done():
            return []
        self._asking = asyncio.create_task(self._ask(question))
        return [self._asking]

    async def _ask(self, query: Callable[[], Awaitable[T]]) -> None:
        try:
            self.result, self.failure, self.hangs = await query(), None, False
        except NoResponse as error:
            self.result, self.failure, self.hangs = None, error, error.hangs

    def take_failure(self) -> NoResponse | None:
        """Return the failure only once. This is for a query that may not be needed again, and so would seem to fail forever."""
        failure, self.failure = self.failure, None
        return failure

    def close(self) -> None:
        if self._asking is not None:
            self._asking.cancel()
