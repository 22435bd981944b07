"""Implements a node's network interface (`network.port.Network`) with real sockets on an asyncio loop."""

import asyncio
import contextlib
import errno
import os
import socket
import sys
import threading
from collections.abc import Callable

from tinykraft.network.names import Addresses, Names, OnFound
from tinykraft.network.port import ProtocolFactory, SentFile

if sys.platform != "win32":
    import resource

BACKLOG = 1024
# The share of the file descriptor limit (RLIMIT_NOFILE, `ulimit -n`) for connections. A connection whose client stops reading
# needs a second descriptor (`RealFileSender`), and log files need the rest.
CONNECTIONS_SHARE = 1 / 3
CONNECTIONS_MAX = 1_000_000
# Windows has no limit on sockets, but each turn of the loop polls them all (`windows_loop`).
WINDOWS_CONNECTIONS_MAX = 2_000
# The connect time-out of an address; the system's would be minutes. Long enough to resend two lost packets.
CONNECT_SECONDS = 5.0
# The sendfile(2) of other systems reports partial sends and closed connections differently. There the bytes are copied.
USES_SENDFILE = sys.platform == "linux"
COPY_BYTES = 128 * 1024
# On Linux, `bind` itself refuses a port that another program serves on all addresses.
NEEDS_PORT_CHECK = sys.platform != "linux"


def reuse_address(sock: socket.socket) -> None:
    """Let a server bind the port of one that has just ended. Windows does so anyway; there the option shares a port in use."""
    if sys.platform != "win32":
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)


def _listening_socket(host: str, port: int) -> socket.socket:
    """Raises OSError, which names the address."""
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    bound = socket.socket(family, socket.SOCK_STREAM)
    reuse_address(bound)
    try:
        if NEEDS_PORT_CHECK and port != 0:
            from tinykraft_wire.client.port_check import check_unused  # noqa: PLC0415 - imports slow down a start

            check_unused(family, host, port)
        bound.bind((host, port))
        bound.listen(BACKLOG)
    except OSError as error:
        bound.close()
        raise OSError(error.errno, f"cannot listen on {host or '*'}:{port}: {error.strerror}") from error
    bound.setblocking(False)
    return bound


class RealListener:
    """Listens at one address, or for `localhost` at both of its own, because some clients try only the first that they find."""

    def __init__(self, loop: asyncio.AbstractEventLoop, host: str, port: int, protocol_factory: ProtocolFactory) -> None:
        self._sockets = [_listening_socket(host, port)]
        self.host, self.port = self._sockets[0].getsockname()[:2]
        self._servers: list[asyncio.AbstractServer] = []
        self._closed = False
        self._loop = loop
        self._factory = protocol_factory
        self._task: asyncio.Task[None] | None = None
        if host.lower() == "localhost":
            self._add_ipv6_loopback()

    def _add_ipv6_loopback(self) -> None:
        try:
            self._sockets.append(_listening_socket("::1", self.port))
        except OSError as error:
            # A machine may lack IPv6. But if another program has the port, some clients would reach that program.
            if error.errno == errno.EADDRINUSE:
                self.close()
                raise

    def accept(self) -> None:
        self._task = self._loop.create_task(self._serve())
        self._task.add_done_callback(_raise_again)

    async def _serve(self) -> None:
        for bound in self._sockets:
            if not self._closed:
                self._servers.append(await self._loop.create_server(self._factory, sock=bound, backlog=BACKLOG))
        if self._closed:  # The listener was closed while this task waited.
            self.close()

    def close(self) -> None:
        self._closed = True
        for server in self._servers:
            server.close()
        for bound in self._sockets:
            bound.close()


def _raise_again(task: "asyncio.Task[None]") -> None:
    """Raise the error of a task that nobody awaits, so that the loop's exception handler sees it at once."""
    if not task.cancelled():
        task.result()


class RealFileSender:
    """Sends parts of files on the socket of a transport: with sendfile(2) on Linux, and by copying elsewhere."""

    def __init__(self, loop: asyncio.AbstractEventLoop, transport: asyncio.Transport) -> None:
        self._loop = loop
        self._socket: int = transport.get_extra_info("socket").fileno()
        # A duplicate of the socket's descriptor, because the loop lets only the transport watch the original.
        self._watched: int | None = None

    def send(self, file: SentFile, length: int, position: int) -> int:
        try:
            if USES_SENDFILE:
                count = os.sendfile(self._socket, file.fileno(), position, length)
            else:
                count = self._send_copy(file.pread(min(length, COPY_BYTES), position))
        except BlockingIOError:
            return 0
        if not count:
            raise OSError(errno.EIO, "the file is shorter than it was")
        return count

    def _send_copy(self, data: bytes) -> int:
        # On Windows a socket is no file descriptor, so `os.write` cannot send.
        borrowed = socket.socket(fileno=self._socket)
        try:
            borrowed.setblocking(False)
            return borrowed.send(data)
        finally:
            borrowed.detach()

    def when_ready(self, callback: Callable[[], None]) -> None:
        if self._watched is None:
            self._watched = socket.dup(self._socket)
        watched = self._watched

        def ready() -> None:
            self._loop.remove_writer(watched)
            callback()

        self._loop.add_writer(watched, ready)

    def close(self) -> None:
        if self._watched is not None:
            self._loop.remove_writer(self._watched)
            socket.close(self._watched)
            self._watched = None


class RealNetwork:
    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop
        self._names = Names(self._look_up, lambda callback, delay_ms: loop.call_later(delay_ms / 1000, callback))
        self._connecting: set[asyncio.Task[None]] = set()

    @property
    def connections_max(self) -> int:
        if sys.platform == "win32":
            return WINDOWS_CONNECTIONS_MAX
        files, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
        return CONNECTIONS_MAX if files == resource.RLIM_INFINITY else min(int(files * CONNECTIONS_SHARE), CONNECTIONS_MAX)

    def file_sender(self, transport: asyncio.Transport) -> RealFileSender:
        return RealFileSender(self._loop, transport)

    def listen(self, host: str, port: int, protocol_factory: ProtocolFactory) -> RealListener:
        return RealListener(self._loop, host, port, protocol_factory)

    def connect(
        self,
        host: str,
        port: int,
        protocol_factory: ProtocolFactory,
        on_failure: Callable[[OSError], None],
        *,
        on_resolved: Callable[[], None] = lambda: None,
    ) -> None:
        def found(addresses: Addresses | OSError) -> None:
            if isinstance(addresses, OSError):
                on_failure(addresses)
                return
            on_resolved()
            task = self._loop.create_task(self._connect(addresses, port, protocol_factory, on_failure))
            self._connecting.add(task)
            task.add_done_callback(self._connecting.discard)
            task.add_done_callback(_raise_again)

        self._names.resolve(host, found)

    async def _connect(
        self, addresses: Addresses, port: int, protocol_factory: ProtocolFactory, on_failure: Callable[[OSError], None]
    ) -> None:
        """Try the addresses in order. If all fail, report a refusal if there was one, since it says more than a missing route."""
        failure: OSError | None = None
        for address in addresses:
            try:
                async with asyncio.timeout(CONNECT_SECONDS):
                    await self._loop.create_connection(protocol_factory, address, port)
            except OSError as error:
                if not isinstance(failure, ConnectionRefusedError):
                    # The TimeoutError of asyncio has neither errno nor text.
                    failure = error if error.errno else TimeoutError(errno.ETIMEDOUT, os.strerror(errno.ETIMEDOUT))
            else:
                return
        on_failure(failure or OSError("the name has no address"))

    def _look_up(self, host: str, on_found: OnFound) -> None:
        """Resolve a name in its own thread. One hanging name server could block all threads of a pool."""

        def run() -> None:
            found = look_up(host)
            with contextlib.suppress(RuntimeError):  # The loop is closed.
                self._loop.call_soon_threadsafe(on_found, found)

        try:
            threading.Thread(target=run, name=f"look up {host}", daemon=True).start()
        except RuntimeError as error:
            self._loop.call_soon(on_found, socket.gaierror(socket.EAI_AGAIN, f"{host} cannot be looked up: {error}"))


def look_up(host: str) -> Addresses | OSError:
    """Ask the system's resolver, blocking. IPv4 addresses come first, so that dropped IPv6 packets cause no delay."""
    try:
        found = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError as error:
        return error
    except UnicodeError:
        return socket.gaierror(socket.EAI_NONAME, f"{host!r} is not a host name")
    # A link-local IPv6 address is usable only with its interface. That is the scope id in (host, port, flow info, scope id).
    scoped = (f"{address[0]}%{address[3]}" if len(address) == 4 and address[3] else str(address[0]) for *_, address in found)
    return tuple(sorted(dict.fromkeys(scoped), key=lambda address: ":" in address))
