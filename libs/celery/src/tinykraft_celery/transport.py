"""The kombu transport, which hands messages from the background threads that talk to Kafka over to Celery's thread.

Those threads reconnect by themselves, so a worker keeps its connection and its tasks while brokers fail and return.
"""

import os
import socket
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Any

from kombu.transport import virtual
from tinykraft_wire import __version__

from tinykraft_celery.channels.client import Client, client_for
from tinykraft_celery.channels.worker_channel import WorkerChannel
from tinykraft_celery.errors import BadOption, Unavailable
from tinykraft_celery.link import within
from tinykraft_celery.loop import log
from tinykraft_celery.options import DEFAULT_PORT, SECRET, Options, without_secrets
from tinykraft_celery.threads import setter_of

TURN_S = 0.005  # Delivering messages yields to Celery's event loop after this time. With the solo pool, that is after each task.


class _Masked(str):
    """A string with its secrets masked, because `inspect stats` publishes the URL and options. `whole` is the original value."""

    whole: Any


def _mask(shown: str, whole: Any) -> _Masked:
    masked = _Masked(shown)
    masked.whole = whole
    return masked


def _unmask(value: Any) -> Any:
    return value.whole if isinstance(value, _Masked) else value


class Transport(virtual.Transport):  # type: ignore[misc]
    """The kombu transport for `tinykraft://` URLs. Importing `tinykraft_celery` registers it, and kombu instantiates it."""

    Channel = WorkerChannel
    driver_type = driver_name = "tinykraft"
    default_port = DEFAULT_PORT
    can_parse_url = True
    connection_errors = (*virtual.Transport.connection_errors, Unavailable)
    implements = virtual.Transport.implements.extend(asynchronous=True, exchange_type=frozenset({"direct", "topic", "fanout"}))

    def __init__(self, client: Any, **kwargs: Any) -> None:
        super().__init__(client, **kwargs)
        # kombu would fail over between the URLs `a;b` (its `alt` and `cycle`). Here they are brokers of one cluster.
        # A clone of a connection inherits the masked hostname, whose `whole` has all the URLs.
        self.urls: list[str] = getattr(client.hostname, "whole", None) or client.alt or [client.hostname or ""]
        client.hostname = _mask(without_secrets(self.urls[0]), self.urls)
        client.alt, client.cycle = [], None  # turns kombu's failover off
        self._raw_options = {name: _unmask(value) for name, value in client.transport_options.items()}
        client.transport_options = {
            name: _mask("**", value) if SECRET.fullmatch(name) else value for name, value in self._raw_options.items()
        }
        self.lasting_queues: set[str] = set()  # The names of the durable queues that the channels have declared.
        self.passing_queues: set[str] = set()  # The names of the temporary queues, which exist only in this process.
        self._process = os.getpid()
        self._woken = threading.Event()  # Wakes `drain_events`, which Celery calls where it runs no event loop.
        self._set_woken: Callable[[], None] = self._woken.set
        # A socket pair that wakes Celery's event loop: the end that the loop watches, the end that `ring` writes to, the loop.
        self._wakeup: tuple[socket.socket, socket.socket, Any] | None = None

    @cached_property
    def _options(self) -> Options:
        if self.client.ssl:
            raise BadOption("broker_use_ssl is not read; put security.protocol=SSL and the ssl.* settings in the URL")
        urls = [url if "://" in url else f"tinykraft://{url}" for url in self.urls]
        parsed = [Options.parse(url, self._raw_options) for url in urls]
        return replace(parsed[0], servers=tuple(dict.fromkeys(server for options in parsed for server in options.servers)))

    @property
    def shared(self) -> Client:
        """The client that this process's connections with the same options share."""
        return client_for(self._options)

    def driver_version(self) -> str:
        return __version__

    def as_uri(self, uri: str, include_password: bool = False, mask: str = "**") -> str:
        """Return the broker URL, with its secrets masked unless `include_password` is set."""
        return ";".join(url if include_password else without_secrets(url, mask) for url in self.urls)

    def establish_connection(self) -> Any:
        # Check that the cluster is reachable, except in a running worker: kombu would block its main loop for a whole outage.
        if not self.shared.workers:
            with within(self.client.connect_timeout or self._options.send_timeout):
                self.shared.cluster.metadata()
        self.shared.users.add(self)  # The shared client closes when its last user leaves.
        return super().establish_connection()

    def close_connection(self, connection: Any) -> None:
        super().close_connection(connection)
        if self._wakeup is not None:
            (read_end, write_end, loop), self._wakeup = self._wakeup, None
            if self._process == os.getpid():  # A forked child shares the parent's epoll, and must not change it.
                loop.remove(read_end)
            read_end.close()
            write_end.close()
        self.shared.leave(self)

    def ring(self) -> None:
        """Wake up Celery's thread because a channel may have a message. Any thread may call this."""
        if not self._woken.is_set():
            self._set_woken()
            if wakeup := self._wakeup:
                with suppress(OSError):
                    _, write_end, _ = wakeup
                    write_end.send(b"!")

    def _deliver_one(self) -> bool:
        return any(channel.deliver_one() for channel in list(self.channels))

    def drain_events(self, connection: Any, timeout: float | None = None) -> None:
        """Wait for one message and deliver it. Raises TimeoutError if none arrives within `timeout` seconds."""
        deadline = None if timeout is None else time.monotonic() + timeout
        self._set_woken = setter_of(self._woken)
        while True:
            self._woken.clear()
            if self._deliver_one():
                return
            if not self._woken.wait(None if deadline is None else max(0, deadline - time.monotonic())):
                raise TimeoutError

    def register_with_event_loop(self, connection: Any, loop: Any) -> None:
        if self._wakeup is None:
            read_end, write_end = socket.socketpair()
            read_end.setblocking(False)
            write_end.setblocking(False)
            self._wakeup = read_end, write_end, loop
        loop.add_reader(self._wakeup[0], self._on_wakeup, self._wakeup[0])  # the reading end, also passed to the callback
        self._woken.clear()
        self.ring()

    def _on_wakeup(self, read_end: socket.socket) -> None:
        with suppress(BlockingIOError):
            read_end.recv(4096)
        self._woken.clear()
        until = time.monotonic() + TURN_S
        try:
            while time.monotonic() < until:
                if not self._deliver_one():
                    return
        except self.connection_errors:
            raise
        except Exception:  # noqa: BLE001 - one odd message must not end the worker
            log.exception("The worker could not take a message")
        self.ring()  # More messages may be waiting, so have the event loop call this again.
