"""Implements one end of a simulated TCP connection, as an asyncio transport.

Written bytes go into the sender's socket buffer, or wait in the transport while that is full. They reach the peer in order, in
pieces of random sizes after random delays, while the peer reads and has room. When a process dies, the bytes in its socket still
arrive, but those in its transport are lost.
"""

import asyncio
import errno
from collections.abc import Callable
from typing import Any, Protocol

from tinykraft.network.port import SentFile

# The size of the send and receive buffers, which is usually less than a large frame.
SOCKET_BYTES = 64 * 1024
INBOX_BYTES = 64 * 1024
HIGH_WATER_BYTES = 64 * 1024
# How often a sender retransmits during a network partition.
RETRANSMIT_MS = 200
Address = tuple[str, int]


class Medium(Protocol):
    """The network that carries the bytes between nodes; `simulated.Wires` implements it."""

    transports: "dict[tuple[Address, Address], SimulatedTransport]"
    watch: Callable[[str], None]  # Gets a line of text for each event.
    tap: "Callable[[SimulatedTransport, Any], None] | None"  # A hook that sees every write.

    def later(self, callback: Callable[[], None], delay_ms: int | None = None) -> None: ...  # The default delay is random.

    def holds(self, host: str, callback: Callable[[], None]) -> bool: ...  # True: the node is paused; it calls back on resuming.

    def passes(self, source: str, target: str) -> bool: ...  # False during a network partition.

    def is_cut_off(self, local: Address, other: Address) -> bool: ...  # Whether a firewall blocks the connection.

    def is_up(self, host: str) -> bool: ...

    def piece(self, available: int) -> int: ...  # How many of the available bytes arrive at once.


class SimulatedFileSender:
    def __init__(self, transport: "SimulatedTransport") -> None:
        self._transport = transport

    def send(self, file: SentFile, length: int, position: int) -> int:
        return self._transport.send_file(file, length, position)

    def when_ready(self, callback: Callable[[], None]) -> None:
        self._transport.on_room = callback

    def close(self) -> None:
        self._transport.on_room = None


class SimulatedTransport(asyncio.Transport):
    def __init__(self, medium: Medium, local: Address, remote: Address) -> None:
        super().__init__({"sockname": local, "peername": remote})
        self._medium = medium
        self.local = local
        self.remote = remote
        self.name = f"{local[0]}:{local[1]} to {remote[0]}:{remote[1]}"
        self.peer: SimulatedTransport | None = None
        # Gets the error if no connection is made; None once there is one.
        self.on_failure: Callable[[OSError], None] | None = None
        self._protocol: asyncio.BufferedProtocol | None = None
        self._buffer = bytearray()  # Written, but waiting for room in the socket.
        self._socket = bytearray()  # The socket's send buffer.
        self._inbox = bytearray()  # The socket's receive buffer: arrived here, but not read yet.
        self._high, self._low = HIGH_WATER_BYTES, HIGH_WATER_BYTES // 4
        self._write_paused = False
        self.on_room: Callable[[], None] | None = None  # Called once when the socket has room.
        self._moving = False  # Whether a call of `_move` is scheduled.
        self._reading = True
        self._read_due = False
        self._ending = False  # Whether this end sends an EOF after its pending bytes.
        self._eof_arrived = False
        self._closing = False  # Whether the protocol or a crash has closed the connection.
        self._released = False  # Whether the socket is released (`_release`).
        self._machine_died = False  # Whether the machine died, so that the peer gets no response at all.
        medium.transports[local, remote] = self

    def accepted(self) -> "SimulatedTransport":
        """Create and return the other end, at the listener."""
        far = self.peer = SimulatedTransport(self._medium, self.remote, self.local)
        far.peer = self
        return far

    def start(self, protocol: asyncio.BufferedProtocol) -> None:
        """Attach the protocol of an established connection."""
        self._protocol, self.on_failure = protocol, None
        self._medium.watch(f"{self.name}: connected")
        protocol.connection_made(self)
        self._read_soon()

    def forget(self) -> bool:
        """Abandon the connection attempt. Return False if it had ended already."""
        return self._medium.transports.pop((self.local, self.remote), None) is not None and not self._closing

    # Writing.

    def write(self, data: bytes | bytearray | memoryview) -> None:
        self.writelines([data])

    def writelines(self, list_of_data: Any) -> None:
        if self._closing or self._ending:
            return
        if self._medium.tap is not None:
            self._medium.tap(self, list_of_data)
        for data in list_of_data:
            self._buffer += data
        self._fill_socket()
        if len(self._buffer) > self._high and not self._write_paused and self._protocol is not None:
            self._write_paused = True
            self._protocol.pause_writing()

    def send_file(self, file: SentFile, length: int, position: int) -> int:
        """Put as much of a file's range into the socket as fits, and return the count."""
        assert not self._buffer, "it would overtake what was written"
        room = min(length, SOCKET_BYTES - len(self._socket))
        if room <= 0 or self._closing or self._ending:
            return 0
        self._socket += file.pread(room, position)
        self._move_soon()
        return room

    def write_eof(self) -> None:
        self._ending = True
        self._move_soon()

    def can_write_eof(self) -> bool:
        return True

    def set_write_buffer_limits(self, high: int | None = None, low: int | None = None) -> None:
        high = HIGH_WATER_BYTES if high is None else high
        low = high // 4 if low is None else low
        if not high >= low >= 0:
            raise ValueError(f"high ({high!r}) must be >= low ({low!r}) must be >= 0")
        self._high, self._low = high, low

    def get_write_buffer_limits(self) -> tuple[int, int]:
        return self._low, self._high

    def get_write_buffer_size(self) -> int:
        return len(self._buffer)

    def _fill_socket(self) -> None:
        room = SOCKET_BYTES - len(self._socket)
        if room > 0 and self._buffer:
            self._socket += self._buffer[:room]
            del self._buffer[:room]
        self._move_soon()

    def _move_soon(self, delay_ms: int | None = None) -> None:
        if not self._moving and (self._socket or self._ending):
            self._moving = True
            self._medium.later(self._move, delay_ms)

    def _move(self) -> None:
        """Move a piece of the socket's buffer, or the EOF, to the peer."""
        self._moving = False
        peer = self.peer
        if peer is None:
            return
        is_blocked = not self._medium.passes(self.local[0], self.remote[0]) or self._medium.is_cut_off(self.local, self.remote)
        if peer._machine_died or is_blocked:
            if peer._machine_died and self._medium.is_up(self.remote[0]):
                self.reset()  # The machine is back, and knows of no such connection.
            elif not self._released:
                self._move_soon(RETRANSMIT_MS)
            return
        if peer._closing:
            if self._socket:
                self.reset()
            return
        room = INBOX_BYTES - len(peer._inbox)
        if self._socket and room > 0:
            count = self._medium.piece(min(len(self._socket), room))
            peer._inbox += self._socket[:count]
            del self._socket[:count]
            self._medium.watch(f"{self.name}: {count} bytes")
            self._fill_socket()
            peer._read_soon()
            self._drained()
        elif not self._socket and self._ending and not peer._eof_arrived:
            peer._eof_arrived = True
            self._medium.watch(f"{self.name}: the end")
            peer._read_soon()

    def _drained(self) -> None:
        """Notify the writers that the socket has room again."""
        if self.on_room is not None:
            self._medium.later(self._notify_writable, 0)
        if self._closing and not self._buffer:
            self._release(None)
        elif self._write_paused and len(self._buffer) <= self._low and self._protocol is not None:
            self._write_paused = False
            self._protocol.resume_writing()

    def _notify_writable(self) -> None:
        if not self._medium.holds(self.local[0], self._notify_writable):
            callback, self.on_room = self.on_room, None
            if callback is not None and not self._closing:
                callback()

    # Reading.

    def pause_reading(self) -> None:
        self._reading = False

    def resume_reading(self) -> None:
        self._reading = True
        self._read_soon()

    def is_reading(self) -> bool:
        return self._reading and not self._closing

    def _read_soon(self) -> None:
        if self._protocol is not None and not self._read_due and self.is_reading() and (self._inbox or self._eof_arrived):
            self._read_due = True
            self._medium.later(self._read, 0)

    def _read(self) -> None:
        """Hand one bufferful to the protocol, or the end of the stream."""
        if self._medium.holds(self.local[0], self._read):
            return
        self._read_due = False
        protocol = self._protocol
        if protocol is None or not self.is_reading():
            return
        if self._inbox:
            target = memoryview(protocol.get_buffer(-1))
            assert target, "get_buffer returned an empty buffer"
            count = min(len(target), len(self._inbox))
            target[:count] = self._inbox[:count]
            del self._inbox[:count]
            if self.peer is not None:
                self.peer._move_soon()
            self._read_soon()
            protocol.buffer_updated(count)
        elif self._eof_arrived:
            self._reading = False
            if not protocol.eof_received():
                self.close()

    # Closing.

    def is_closing(self) -> bool:
        return self._closing

    def close(self) -> None:
        """Send the buffered bytes, and then close."""
        if self._closing:
            return
        self._closing = self._ending = True
        if self._buffer:
            self._move_soon()
        else:
            self._release(None)

    def abort(self) -> None:
        """Close at once. The bytes in the socket still arrive, and the others are lost."""
        self._closing = self._ending = True
        self._buffer.clear()
        self._release(None)

    def reset(self) -> None:
        self._buffer.clear()
        self._socket.clear()
        self._inbox.clear()
        if not self._released:
            self._medium.watch(f"{self.name}: reset")
            self._closing = self._ending = True
            self._release(ConnectionResetError(errno.ECONNRESET, "Connection reset by peer"))

    def cut(self) -> None:
        """Reset the connection for both sides; bytes in flight are lost."""
        for end in (self, self.peer):
            if end is not None:
                end.reset()

    def die(self, *, silently: bool) -> None:
        """End this side because its process was killed or, with `silently`, its machine died without notifying the peer."""
        self._protocol = self.on_failure = None
        if silently:
            self._machine_died = self._closing = self._released = True
            self._socket.clear()
            self._medium.transports.pop((self.local, self.remote), None)
        else:
            self.abort()

    def _release(self, error: OSError | None) -> None:
        """Close the socket and notify the protocol. If there are unread bytes, the peer gets a reset instead of an EOF."""
        if self._released:
            return
        self._released = True
        if self._inbox and self.peer is not None:
            self._socket.clear()
            self._ending = False
            self._medium.later(self.peer.reset)
        self._move_soon()
        self._medium.later(lambda: self._lost(error), 0)

    def _lost(self, error: OSError | None) -> None:
        if self._medium.holds(self.local[0], lambda: self._lost(error)):
            return
        self._medium.transports.pop((self.local, self.remote), None)
        protocol, self._protocol = self._protocol, None
        if protocol is not None:
            protocol.connection_lost(error)
        elif self.on_failure is not None and error is not None:
            self.on_failure(error)
