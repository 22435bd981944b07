"""Implements TLS as a layer between a transport and its protocol, on the real network or the simulated one.

Unlike with asyncio's own TLS, the protocol gets `connection_made` before the handshake, so a handshake counts towards the
connection limits and can be aborted. Its time and bytes are bounded. The layer hides its socket, so that nothing can bypass the
encryption. Files are encrypted in pieces of `PIECE_BYTES`, so a peer that does not read ties up the memory of at most one piece.
"""

import asyncio
import errno
import ssl
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from typing import Any, Protocol

from tinykraft_wire.protocol.types import Buffer
from tinykraft_wire.tls.failures import ENDED_EARLY, explain
from tinykraft_wire.tls.session import PIECE_BYTES, SEALED_RECORD_BYTES, TlsSession

from tinykraft.network.port import FILE_SENDER, SentFile

# How long a handshake may stall, and take in total: Kafka's socket.connection.setup.timeout.ms, and its maximum.
HANDSHAKE_MS, HANDSHAKE_MS_MAX = 10_000, 30_000
# Java allows 32 kB for the largest message, a certificate chain.
HANDSHAKE_BYTES_MAX = 64 * 1024
# The write buffer size above which the protocol is paused. One unread piece of a file must not pause it, just as without TLS.
HIGH_WATER_BYTES = PIECE_BYTES + 1024
# The first byte of every TLS connection. A plaintext Kafka request starts with the high byte of its length instead.
HANDSHAKE_RECORD = 0x16
NO_TLS = "the client does not speak TLS, and this listener does; set security.protocol to SSL or SASL_SSL, as the listener has it"
TOO_SLOW = f"the TLS handshake stood still for {HANDSHAKE_MS} ms, or took more than {HANDSHAKE_MS_MAX} ms"
_NOTHING = memoryview(b"")


class Timer(Protocol):
    def cancel(self) -> None: ...


class Clock(Protocol):
    """The part of `tinykraft.clock.port.Clock` that is used here. This layer may not import it."""

    def monotonic_ms(self) -> int: ...

    def call_at(self, deadline_ms: int, callback: Callable[[], None], /) -> Timer: ...

    def call_soon(self, callback: Callable[[], None], /) -> None: ...


@dataclass(frozen=True)
class Side:
    """The resources shared by the connections of one listener, or by those to other nodes.

    `scratch` is the shared buffer for encrypted input. `add_work` runs a handshake step, now or in a later event loop iteration.
    """

    clock: Clock
    scratch: memoryview
    context: Callable[[], ssl.SSLContext]
    add_work: Callable[[Iterator[None]], None]


class TlsLayer(asyncio.BufferedProtocol, asyncio.Transport):
    """Acts as the protocol of the raw transport, and as the transport of `inner`. With a `host` it is the client side.

    `on_secured` gets the peer's verified certificate, if any, before `inner` gets any data. `on_failure` gets the reason when TLS
    fails, and the connection then ends.
    """

    def __init__(
        self,
        inner: asyncio.BufferedProtocol,
        side: Side,
        on_failure: Callable[[str], None],
        *,
        on_secured: Callable[[bytes | None], None] = lambda certificate: None,
        host: str | None = None,
    ) -> None:
        super().__init__()
        self._inner = inner
        self._side = side
        self._on_failure = on_failure
        self._on_secured = on_secured
        self._host = host
        self._raw: asyncio.Transport
        # This is created with the first bytes, so that a connection that only probes the port costs nothing.
        self._session: TlsSession | None = None
        self._secured = False
        self._handshake_bytes = 0
        self._handshake_timer: Timer | None = None
        self._began_ms = side.clock.monotonic_ms()
        # Whether a step of the handshake waits for its turn, and what `inner` has written before the handshake was complete.
        self._step_due = False
        self._early: list[Buffer] = []
        # Whether `inner` wants to read, and whether it was told not to write.
        self._reading = True
        self._write_paused = False
        self._failure: OSError | None = None
        # Called once when all that was written has gone into the socket.
        self.on_drained: Callable[[], None] | None = None

    # As the protocol of the transport below.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._raw = transport  # type: ignore[assignment]
        # With this limit the transport calls `resume_writing` when the socket has taken the last byte.
        self._raw.set_write_buffer_limits(0)
        self._restart_stall_timer()
        self._inner.connection_made(self)
        if self._host is not None:
            self._queue_handshake_step(b"")

    def connection_lost(self, exc: Exception | None) -> None:
        if exc is not None:
            self._note_early_end()
        if self._handshake_timer is not None:
            self._handshake_timer.cancel()
        inner = self._inner
        # Break the reference cycles, so that OpenSSL's memory is freed without waiting for the garbage collector.
        self._session = self.on_drained = self._handshake_timer = None
        self._inner = asyncio.BufferedProtocol()
        self._on_failure, self._on_secured = lambda reason: None, lambda certificate: None
        inner.connection_lost(self._failure or exc)

    def get_buffer(self, sizehint: int) -> memoryview:
        """Offer little more than `inner` has room for, since the excess must be buffered here."""
        room = len(memoryview(self._inner.get_buffer(-1))) if self._secured else 0
        return self._side.scratch[: room + SEALED_RECORD_BYTES]

    def buffer_updated(self, nbytes: int) -> None:
        data = self._side.scratch[:nbytes]
        if self._secured:
            self._deliver(data)
        elif self._session is None and not self._step_due and data[0] != HANDSHAKE_RECORD:
            self._fail(NO_TLS)
        else:
            self._queue_handshake_step(bytes(data))

    def eof_received(self) -> bool:
        self._note_early_end()
        self._inner.eof_received()
        return False

    def pause_writing(self) -> None:
        """Do nothing: `writelines` pauses `inner`, and only beyond `HIGH_WATER_BYTES`."""

    def resume_writing(self) -> None:
        callback, self.on_drained = self.on_drained, None
        if callback is not None:
            self._side.clock.call_soon(callback)
        if self._write_paused:
            self._write_paused = False
            self._inner.resume_writing()

    # The handshake.

    def _restart_stall_timer(self) -> None:
        """Restart the stall timeout, so that under load the handshakes that still advance are not aborted just before their end.

        A handshake whose step is queued here does not count as stalled.
        """
        if self._handshake_timer is not None:
            self._handshake_timer.cancel()
        clock = self._side.clock
        deadline_ms = self._began_ms + HANDSHAKE_MS_MAX
        if not self._step_due:
            deadline_ms = min(deadline_ms, clock.monotonic_ms() + HANDSHAKE_MS)
        self._handshake_timer = clock.call_at(deadline_ms, lambda: self._fail(TOO_SLOW))

    def _queue_handshake_step(self, data: bytes) -> None:
        """Queue a handshake step, and pause reading. A step can take milliseconds, and many clients may connect at once."""
        self._handshake_bytes += len(data)
        self._step_due = True
        self._restart_stall_timer()
        self._side.add_work(self._step(data))
        self._pause_or_resume_raw()

    def _step(self, data: bytes) -> Iterator[None]:
        self._step_due = False
        if not self.is_closing():
            self._restart_stall_timer()
            self._shake_hands(data)
            self._pause_or_resume_raw()
        yield from ()  # This makes the method a generator, which `add_work` runs when it has time.

    def _shake_hands(self, data: bytes) -> None:
        try:
            session = self._session = self._session or TlsSession(self._side.context(), self._host)
            session.receive(data)
            self._secured = session.shake_hands()
        except OSError as error:
            self._fail(explain(error))
            return
        except ValueError as error:
            self._fail(f"TLS cannot begin: {error}")
            return
        self._send(session.take_output())
        if self._secured:
            self._begin(session)
        elif self._handshake_bytes > HANDSHAKE_BYTES_MAX:
            self._fail(f"the TLS handshake has more than {HANDSHAKE_BYTES_MAX} bytes")

    def _begin(self, session: TlsSession) -> None:
        if self._handshake_timer is not None:
            self._handshake_timer.cancel()
        self._on_secured(session.peer_certificate)
        early, self._early = self._early, []
        self.writelines(early)

    def _note_early_end(self) -> None:
        """Report a server that disconnects during the handshake. A client that does so is not unusual."""
        if self._host is not None and not self._secured and self._failure is None:
            self._failure = ConnectionError(ENDED_EARLY)
            self._on_failure(ENDED_EARLY)

    def _fail(self, reason: str) -> None:
        if self.is_closing():
            return
        if self._session is not None:
            self._send(self._session.take_output())
        self._failure = ConnectionError(reason)
        self._on_failure(reason)
        self._raw.abort()

    # Reading.

    def _deliver(self, data: memoryview = _NOTHING) -> None:
        """Decrypt these bytes and any buffered ones, and pass them to `inner` for as long as it reads."""
        session = self._session
        while session is not None and (data or (self._reading and session.has_input)) and not self.is_closing():
            try:
                count = session.decrypt(data, memoryview(self._inner.get_buffer(-1)))
            except OSError as error:
                self._fail(explain(error))
                return
            data = _NOTHING
            if count:
                self._inner.buffer_updated(count)
            elif session.ended:
                self._inner.eof_received()
                self.close()
        # TLS may have output of its own, when the peer updates its keys.
        if session is not None:
            self._send(session.take_output())

    def _pause_or_resume_raw(self) -> None:
        """Read the socket only while nothing is buffered here. Otherwise its EOF could overtake the last requests."""
        if self.is_closing():
            return
        has_buffered = self._secured and self._session is not None and self._session.has_input
        if self._reading and has_buffered:
            self._side.clock.call_soon(self._deliver_buffered)
        if self._step_due or has_buffered or not self._reading:
            self._raw.pause_reading()
        elif not self._raw.is_reading():
            self._raw.resume_reading()

    def _deliver_buffered(self) -> None:
        self._deliver()
        self._pause_or_resume_raw()

    # As the transport of `inner`.

    def pause_reading(self) -> None:
        self._reading = False
        self._pause_or_resume_raw()

    def resume_reading(self) -> None:
        self._reading = True
        self._pause_or_resume_raw()

    def is_reading(self) -> bool:
        return self._reading and not self.is_closing()

    def write(self, data: Buffer) -> None:
        self.writelines((data,))

    def writelines(self, list_of_data: Iterable[Buffer]) -> None:
        if self.is_closing():
            return
        if self._session is None or not self._secured:
            self._early += map(bytes, list_of_data)
            return
        try:
            for piece in self._session.encrypt(list_of_data):
                self._send(piece)
        except ssl.SSLError as error:
            self._fail(explain(error))
        if not self._write_paused and self.get_write_buffer_size() > HIGH_WATER_BYTES:
            self._write_paused = True
            self._inner.pause_writing()

    def _send(self, encrypted: bytes) -> None:
        if encrypted and not self.is_closing():
            self._raw.write(encrypted)

    def get_write_buffer_size(self) -> int:
        return self._raw.get_write_buffer_size()

    def get_extra_info(self, name: str, default: Any = None) -> Any:
        if name == FILE_SENDER:
            return TlsFileSender(self, self._side.clock)
        return self._raw.get_extra_info(name, default) if name in ("peername", "sockname") else default

    def is_closing(self) -> bool:
        return self._raw.is_closing()

    def close(self) -> None:
        if self._secured and self._session is not None and not self.is_closing():
            self._send(self._session.end())
        self._raw.close()

    def abort(self) -> None:
        self._raw.abort()


class TlsFileSender:
    """Sends ranges of files through TLS. A piece is read only when the socket has taken the previous one."""

    def __init__(self, layer: TlsLayer, clock: Clock) -> None:
        self._layer = layer
        self._clock = clock
        self._closed = False

    def send(self, file: SentFile, length: int, position: int) -> int:
        layer, sent = self._layer, 0
        while sent < length and not layer.get_write_buffer_size():
            if layer.is_closing():
                raise ConnectionResetError(errno.ECONNRESET, "the connection has ended")
            piece = file.pread(min(length - sent, PIECE_BYTES), position + sent)
            if not piece:
                raise OSError(errno.EIO, "the file is shorter than it was")
            layer.write(piece)
            sent += len(piece)
        return sent

    def when_ready(self, callback: Callable[[], None]) -> None:
        def ready() -> None:
            if not self._closed:
                callback()

        if self._layer.get_write_buffer_size():
            self._layer.on_drained = ready
        else:
            self._clock.call_soon(ready)

    def close(self) -> None:
        self._closed = True
        self._layer.on_drained = None
