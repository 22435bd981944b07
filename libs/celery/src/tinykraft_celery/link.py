"""A lazily opened connection to one Kafka broker, and a context-local deadline that bounds all requests.

Invariant: a forked child keeps no socket of its parent. A broker gives a dead worker's tasks to others when its connection
closes, and a copy in a child would keep it open. A child that was forked without any fork hook closes its copies when it
first uses the transport, and never reads, writes or shuts down one of them.
"""

import os
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any, ClassVar, TypeVar
from weakref import WeakValueDictionary

from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import LoginFailed, RequestFailed, RequestUnsupported
from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.protocol.message import Request, Response

from tinykraft_celery.errors import Refused, Unavailable
from tinykraft_celery.options import Address

CLIENT_ID = "tinykraft-celery"
REQUEST_TIMEOUT_S = 5.0
RECEIVE_BYTES = 32 << 10
R = TypeVar("R", bound=Response)
_deadline: ContextVar[float] = ContextVar("deadline", default=float("inf"))


@contextmanager
def within(seconds: float) -> Iterator[None]:
    """Set a deadline for all requests in this block. An earlier deadline of an enclosing block still applies."""
    token = _deadline.set(min(_deadline.get(), time.monotonic() + seconds))
    try:
        yield
    finally:
        _deadline.reset(token)


def time_left() -> float:
    return _deadline.get() - time.monotonic()


class Link:
    """A connection to one broker. Only `interrupt` is thread-safe. `on_unavailable` is called when a request fails."""

    # All instances, by `id()`. Unlike a WeakSet, this can be listed while another thread adds to it.
    _all: ClassVar["WeakValueDictionary[int, Link]"] = WeakValueDictionary()
    _forks = 0  # How often this process has forked.

    def __init__(self, address: Address, security: ClientSecurity, on_unavailable: Callable[[], None] = lambda: None) -> None:
        self.address = address
        self._on_unavailable = on_unavailable
        self._security = security
        self._connection: BlockingConnection | None = None
        self._process = os.getpid()  # The process that opened the connection.
        self._interrupted = False
        self._all[id(self)] = self

    def ask(self, request: Request, response: type[R], *, wait_s: float = 0) -> R:
        """Send a request and return its response. `wait_s` is the long-poll time of the request, which extends the timeout.

        Raises Unavailable if no response comes, and Refused if a retry cannot help.
        """
        where = f"broker {self.address[0]}:{self.address[1]}"
        timeout_s = min(wait_s + REQUEST_TIMEOUT_S, time_left())
        if timeout_s <= 0:
            raise Unavailable(f"{where}: no response in time")
        if self._process != os.getpid():
            self.close()
            self._process = os.getpid()
            self.close_inherited()
        try:
            return (self._connection or self._connect(timeout_s)).ask(request, response, timeout_s=timeout_s)
        except BaseException as error:
            # Close even after an exception from a signal handler, such as a task's time limit: half a request may be sent.
            self.close()
            if isinstance(error, LoginFailed | RequestUnsupported):
                raise Refused(f"{where}: {error}") from None
            if isinstance(error, RequestFailed | OSError):
                self._on_unavailable()
                raise Unavailable(f"{where}: {error}") from None
            raise

    def _connect(self, timeout_s: float) -> BlockingConnection:
        forks = Link._forks
        connect_timeout_s = min(max(timeout_s, 1), REQUEST_TIMEOUT_S)
        self._connection = BlockingConnection(
            *self.address, CLIENT_ID, connect_timeout_s, self._security, receive_bytes=RECEIVE_BYTES
        )
        if self._interrupted or forks != Link._forks:
            # A child forked while connecting has a copy of the socket that it cannot find and close, so shut the socket down.
            self._connection.interrupt()
            raise Unavailable("the process forked or stopped while it connected")
        return self._connection

    def interrupt(self) -> None:
        """Abort the request in flight, and make all later ones fail."""
        self._interrupted = True
        if (connection := self._connection) and self._process == os.getpid():
            connection.interrupt()

    def close(self) -> None:
        connection, self._connection = self._connection, None
        if connection is not None:
            connection.close()

    @classmethod
    def _count_fork(cls) -> None:
        cls._forks += 1

    @classmethod
    def close_inherited(cls) -> None:
        """Close this process's copies of the sockets that its parent opened."""
        for reference in cls._all.valuerefs():
            if (link := reference()) and link._process != os.getpid():
                link.close()


def _hook_into(uwsgi: Any) -> None:
    """Add to uWSGI's fork hook, since uWSGI skips Python's. The application may have set that hook, or may replace it later."""
    earlier = getattr(uwsgi, "post_fork_hook", None)

    def after_fork() -> None:
        Link.close_inherited()
        if earlier is not None:
            earlier()

    uwsgi.post_fork_hook = after_fork


if "uwsgi" in sys.modules:
    _hook_into(sys.modules["uwsgi"])
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_parent=Link._count_fork, after_in_child=Link.close_inherited)
