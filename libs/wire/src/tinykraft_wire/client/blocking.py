"""A blocking connection to one Kafka broker, with TLS, SASL and timeouts.

Use `ask` for one request at a time. To query several brokers concurrently, call `begin` on each connection, and then `wait` on
each. Choosing the broker and retrying are left to the caller.
"""

import _socket
import mmap
import socket
import time
from contextlib import closing, suppress
from typing import TypeVar

from tinykraft_wire.client.connecting import connect
from tinykraft_wire.client.exchange import ConnectionFailed, Exchange, LoginFailed, Outcome, RequestFailed
from tinykraft_wire.client.security import PLAINTEXT, ClientSecurity
from tinykraft_wire.protocol.message import Request, Response

CONNECT_TIMEOUT_S = 5.0
# The default of request.timeout.ms in Kafka's clients.
REQUEST_TIMEOUT_S = 30.0
RECEIVE_BYTES = 256 << 10
R = TypeVar("R", bound=Response)


class Pending:
    """The handle of a request that `BlockingConnection.begin` has submitted. Pass it to `wait` for the response."""

    def __init__(self) -> None:
        self.outcome: Outcome | None = None

    def take(self, outcome: Outcome) -> None:
        self.outcome = outcome


class BlockingConnection:
    """A connection to one broker, for one thread at a time. The constructor connects and, with SASL, logs in.

    `request_timeout_s` is the default timeout of each request. The constructor raises OSError if the broker cannot be reached,
    LoginFailed if the login or a certificate is refused, and ConnectionFailed if the TLS handshake breaks off or no access token
    can be obtained.
    """

    def __init__(
        self,
        host: str,
        port: int,
        client_id: str,
        request_timeout_s: float = REQUEST_TIMEOUT_S,
        security: ClientSecurity = PLAINTEXT,
        *,
        receive_bytes: int = RECEIVE_BYTES,
    ) -> None:
        self._request_timeout_s = request_timeout_s
        self._security = security
        self._exchange = Exchange(client_id, login=security.login, now_ms=_now_ms)
        # Unlike a bytearray, an anonymous mapping takes memory only as far as responses have filled it.
        self._buffer = memoryview(mmap.mmap(-1, receive_bytes, access=mmap.ACCESS_COPY))
        security.refresh()
        self._socket = self._connect(host, port)
        self._exchange.start(_now_ms())
        self._write()
        # Log in now, because the broker allows little time for it, and the caller may not send a request soon.
        while security.login is not None and self.usable and not self._exchange.ready:
            self._read()
        if isinstance(self._exchange.failure, LoginFailed):
            self.close()
            raise self._exchange.failure

    def _connect(self, host: str, port: int) -> socket.socket:
        plain = connect(host, port, min(CONNECT_TIMEOUT_S, self._request_timeout_s))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if self._security.tls is None:
            return plain
        try:
            return self._security.tls.wrap_socket(plain, server_hostname=host)
        except OSError as error:
            raise self._security.failure_of(error) from error

    @property
    def usable(self) -> bool:
        """False once the connection has failed or was closed. It never reconnects; create a new one."""
        return self._exchange.failure is None

    def wait_until_ready(self, timeout_s: float) -> bool:
        """Return whether the handshake has completed in time. If the broker is only slow, the connection stays usable."""
        deadline = time.monotonic() + timeout_s
        while self.usable and not self._exchange.ready and (left_s := deadline - time.monotonic()) > 0:
            with suppress(TimeoutError):
                self._receive(left_s)
        return self.usable and self._exchange.ready

    def begin(
        self, request: Request, *, timeout_s: float | None = None, version_max: int | None = None, answered: bool = True
    ) -> Pending:
        """Submit a request without waiting for its response, and return the handle for `wait`.

        `timeout_s` overrides the default timeout. `version_max` caps the API version, which is otherwise the newest that both
        sides support. Pass `answered=False` for a Produce request with acks=0, which gets no response.
        """
        pending = Pending()
        try:
            self._security.refresh()
        except ConnectionFailed as error:
            self._exchange.fail(error)
        timeout_ms = int((self._request_timeout_s if timeout_s is None else timeout_s) * 1000)
        self._exchange.submit(request, _now_ms() + timeout_ms, pending.take, version_max=version_max, answered=answered)
        self._write()
        return pending

    def wait(self, pending: Pending, response: type[R]) -> R:
        """Block until a request's response has arrived, and return it. `response` is its expected class.

        Raises ConnectionFailed after a timeout or a lost connection, and RequestUnsupported if the broker lacks the API. Both are
        kinds of RequestFailed. Error codes inside the response are not checked.
        """
        while pending.outcome is None:
            self._read()
        if isinstance(pending.outcome, RequestFailed):
            raise pending.outcome
        assert isinstance(pending.outcome, response)
        return pending.outcome

    def ask(self, request: Request, response: type[R], *, timeout_s: float | None = None, version_max: int | None = None) -> R:
        """Send a request and return its response. It takes the arguments of `begin`, and raises the errors of `wait`."""
        return self.wait(self.begin(request, timeout_s=timeout_s, version_max=version_max), response)

    def interrupt(self) -> None:
        """Shut the socket down from any thread, so that a blocked `wait` raises ConnectionFailed. Call `close` afterwards."""
        # Through a duplicate of the descriptor: a TLS socket's own `shutdown` drops its session under the thread that reads,
        # and the sockets of gevent and eventlet may be used only in the thread that opened them.
        descriptor = self._socket.fileno()
        with suppress(OSError), closing(_socket.socket(fileno=_socket.dup(descriptor))) as duplicate:
            if self._socket.fileno() == descriptor:  # or it was closed meanwhile, and the number may be another socket's
                duplicate.shutdown(socket.SHUT_RDWR)

    def close(self) -> None:
        """Close the socket. Requests that have no response yet fail with ConnectionFailed."""
        self._exchange.fail("this side closed the connection")
        self._socket.close()

    def _write(self) -> None:
        """Write the pending output to the socket."""
        output = self._exchange.take_output()
        if not output:
            return
        try:
            self._socket.settimeout(self._request_timeout_s)
            self._socket.sendall(b"".join(output))
        except OSError as error:
            self._exchange.fail(self._security.failure_of(error))

    def _read(self) -> None:
        """Receive once, and fail the requests that are overdue if nothing arrives before the next deadline."""
        deadline_ms = self._exchange.next_deadline()
        assert deadline_ms is not None, "somebody waits for an answer that nobody asked for"
        try:
            self._receive(min(self._request_timeout_s, (deadline_ms - _now_ms()) / 1000))
        except TimeoutError:
            self._exchange.on_deadline(_now_ms())
            if not self._exchange.ready:
                # The broker has not even completed the handshake, so the connection is useless.
                self._exchange.fail("no response in time")

    def _receive(self, timeout_s: float) -> None:
        """Receive and process the next bytes. Raises TimeoutError if none arrive in time."""
        try:
            self._socket.settimeout(max(0.001, timeout_s))
            count = self._socket.recv_into(self._buffer)
        except TimeoutError:
            raise
        except OSError as error:
            self._exchange.fail(self._security.failure_of(error))
            return
        if count:
            self._exchange.receive(self._buffer[:count])
            self._write()
        else:
            self._exchange.closed_by_broker()


def _now_ms() -> int:
    return time.monotonic_ns() // 1_000_000
