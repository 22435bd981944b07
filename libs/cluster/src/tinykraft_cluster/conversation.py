"""A broker that is asked again and again: its connection stays open, and is opened again after a failure."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Generic, TypeVar

from tinykraft_wire.client.exchange import LoginFailed, RequestFailed
from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity
from tinykraft_wire.protocol.errors import KafkaError

from tinykraft_cluster.connection import Connection, refresh

Address = tuple[str, int]
T = TypeVar("T")
Question = Callable[[Connection], Awaitable[T]]


class NoAnswer(Exception):
    """A broker that does not answer, or none of several, and why. `hangs`: it is silent, where a dead one refuses connections.

    `refused`: a password or certificate is not accepted, so that asking again is of no use.
    """

    def __init__(self, reason: str, *, hangs: bool = False, refused: bool = False) -> None:
        super().__init__(reason)
        self.hangs = hangs
        self.refused = refused


class Conversation:
    """`on_lost` is called when the broker ends the connection, as a broker that dies does."""

    def __init__(
        self, address: Address, answer_seconds: float, on_lost: Callable[[], None], security: ClientSecurity = PLAINTEXT
    ) -> None:
        self.address = address
        self._answer_seconds = answer_seconds
        self._on_lost = on_lost
        self._security = security
        self._connecting = asyncio.Lock()
        self._connection: Connection | None = None

    async def ask(self, question: Question[T]) -> T:
        """NoAnswer when it does not answer in time; its connection is given up then."""
        host, port = self.address
        try:
            async with asyncio.timeout(self._answer_seconds):
                return await question(await self._connected())
        except TimeoutError as error:
            self.close()
            raise NoAnswer(f"{host}:{port} does not answer within {self._answer_seconds:g} s", hangs=True) from error
        except LoginFailed as error:
            raise NoAnswer(f"cannot log in at {host}:{port}: {error}", refused=True) from error
        except (OSError, RequestFailed, KafkaError) as error:
            raise NoAnswer(f"{host}:{port} does not answer: {error}") from error

    async def _connected(self) -> Connection:
        async with self._connecting:
            await refresh(self._security)
            if self._connection is None or not self._connection.is_open:
                self._connection = await Connection(*self.address, self._on_lost, self._security).__aenter__()
            return self._connection

    def close(self) -> None:
        if self._connection is not None:
            self._connection.close()


async def ask_once(address: Address, question: Question[T], answer_seconds: float, security: ClientSecurity = PLAINTEXT) -> T:
    """One question on a connection of its own. NoAnswer."""
    conversation = Conversation(address, answer_seconds, lambda: None, security)
    try:
        return await conversation.ask(question)
    finally:
        conversation.close()


class Newest(Generic[T]):
    """The last answer to a repeated question; None when there is none. It is not asked again while it is open."""

    def __init__(self) -> None:
        self.answer: T | None = None
        self.hangs = False
        self._asking: asyncio.Task[None] | None = None

    def ask(self, question: Callable[[], Awaitable[T]]) -> list["asyncio.Task[None]"]:
        """What to wait for: nothing while an earlier question is open."""
        if self._asking is not None and not self._asking.done():
            return []
        self._asking = asyncio.create_task(self._ask(question))
        return [self._asking]

    async def _ask(self, question: Callable[[], Awaitable[T]]) -> None:
        try:
            self.answer, self.hangs = await question(), False
        except NoAnswer as error:
            self.answer, self.hangs = None, error.hangs

    def close(self) -> None:
        if self._asking is not None:
            self._asking.cancel()
