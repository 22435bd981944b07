"""Splits the bytes of one connection into frames, each of which is a 4-byte length followed by a request.

Frames are parsed directly from a scratch buffer that all connections share; an incomplete frame gets its own buffer. These
buffers, and copies of waiting frames, count against a node-wide memory `Budget`, of which each frame holds a `Share`. While the
budget is exhausted, large frames are not read any further. *Room* means such memory. This corresponds to Kafka's
``NetworkReceive``.
"""

import struct
from collections.abc import Callable, Iterator
from typing import NamedTuple

from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.types import Buffer

from tinykraft.clock.port import Clock
from tinykraft.server.missing import TLS, NotServed
from tinykraft.server.quotas.request_budget import Budget, Share

LENGTH = struct.Struct(">i")
LENGTH_BYTES = 4
# A frame has at least an API key, a version and a correlation id.
FRAME_BYTES_MIN = 8
# The first two bytes from a client that speaks TLS.
TLS_HANDSHAKE = 0x1603
# The initial size of a large frame's buffer, enough for one whole read of the scratch buffer. The buffer doubles whenever it is
# full, instead of being allocated at once, because a client can claim any length.
FRAME_ROOM_BYTES = 1024 * 1024
# Frames up to this size need no room in the budget, so that small requests are served even when it is used up.
SMALL_FRAME_BYTES = 64 * 1024
# The minimum charge for a copy of a waiting frame, which covers its Python objects.
WAITING_BYTES_MIN = 256
# While others wait for memory, a large frame must arrive at this rate (about 1 MB a minute), once `SLOW_AFTER_MS` have passed.
SLOW_BYTES_PER_MS = 16
SLOW_AFTER_MS = 5_000
# The size of one read from an unauthenticated client, and the initial size of the buffer for its frame.
LOGIN_READ_BYTES = 4096


class Limits(NamedTuple):
    """The allowed frame sizes, the name of the `setting` for error messages, and the budget and first buffer of large frames."""

    setting: str
    bytes_min: int
    bytes_max: int
    budget: Budget
    room_bytes: int


def before_login(bytes_max: int, budget: Budget) -> Limits:
    """Return the limits for an unauthenticated client. There is no minimum size, because a SASL token may have no header."""
    return Limits("sasl.server.max.receive.size", 0, bytes_max, budget, LOGIN_READ_BYTES)


class FrameReader:
    """Splits received bytes into frames. `on_wait` is called when a frame starts or stops waiting for budgeted memory."""

    def __init__(self, scratch: memoryview, budget: Budget, clock: Clock, bytes_max: int, on_wait: Callable[[], None]) -> None:
        self._scratch = scratch
        self._clock = clock
        self.limits = self.usual_limits = Limits("socket.request.max.bytes", FRAME_BYTES_MIN, bytes_max, budget, FRAME_ROOM_BYTES)
        self._on_wait = on_wait
        # The first bytes of a frame, while its 4-byte length is incomplete.
        self._head = b""
        # A frame that has arrived in part: its own buffer, its room in the budget, and since when the client sends it.
        self.partial: memoryview | None = None
        self.share: Share | None = None
        self.since_ms: int | None = None
        # Its length, and how much of it has arrived.
        self._frame_bytes = 0
        self._filled = 0

    def buffer(self) -> memoryview:
        """Return the buffer for the next read. Afterwards call `fill` if there is a `partial` frame, and `cut` otherwise."""
        if self.partial is not None:
            return self.partial[self._filled :]
        if self.limits is not self.usual_limits:  # The client has not logged in yet.
            return self._scratch[: self.limits.room_bytes]
        # While there is no room for large frames, read only as much of one as a small frame may have.
        return self._scratch[:SMALL_FRAME_BYTES] if self.limits.budget.is_full else self._scratch

    def only_frame(self, nbytes: int) -> memoryview | None:
        """Return the frame if the scratch buffer has exactly one, as is usual. Otherwise return None, and `cut` must follow."""
        length = nbytes - LENGTH_BYTES
        if self._head or not self.limits.bytes_min <= length <= self.limits.bytes_max:
            return None
        return self._scratch[LENGTH_BYTES:nbytes] if LENGTH.unpack_from(self._scratch)[0] == length else None

    def cut(self, nbytes: int) -> Iterator[memoryview]:
        """Yield the complete frames in the scratch buffer, which are valid until the next read, and keep the remainder.

        Raises MalformedMessage if a length is not allowed.
        """
        data = self._scratch[:nbytes]
        if self._head:
            data = memoryview(self._head + bytes(data))
            self._head = b""
        position, end = 0, len(data)
        while end - position >= LENGTH_BYTES:
            (length,) = LENGTH.unpack_from(data, position)
            limits = self.limits
            if not limits.bytes_min <= length <= limits.bytes_max:
                if length >> 16 == TLS_HANDSHAKE:
                    raise NotServed(TLS)
                raise MalformedMessage(
                    f"invalid request size {length}; {limits.setting} allows {limits.bytes_min} to {limits.bytes_max}"
                )
            start = position + LENGTH_BYTES
            if end - start < length:
                self._begin_frame(data[start:], length)
                return
            position = start + length
            yield data[start:position]
        if position < end:
            self._head = bytes(data[position:])

    def fill(self, nbytes: int) -> tuple[memoryview, Share | None] | None:
        """Record more bytes of the partial frame. Once it is complete, return it with its share, which the caller releases."""
        assert self.partial is not None
        self._filled += nbytes
        if self._filled == self._frame_bytes:
            complete = self.partial, self.share
            self.partial = self.share = self.since_ms = None
            return complete
        if self._filled == len(self.partial):
            self._ask_for_room()
        return None

    def _begin_frame(self, part: memoryview, length: int) -> None:
        """Allocate a buffer for a frame that has arrived in part."""
        self.partial, self._frame_bytes, self._filled = part, length, len(part)
        self.since_ms = self._clock.monotonic_ms()
        if length > SMALL_FRAME_BYTES:
            self.share = Share(self.limits.budget, self._on_room)
        self._ask_for_room()
        if self.share is not None and self.share.is_waiting:
            self.partial = memoryview(bytes(part))  # Copy it out of the scratch buffer, which the next read overwrites.

    def _ask_for_room(self) -> None:
        """Make the frame's buffer larger, or stop reading until the budget has room; small frames need none."""
        if self.share is None or self.share.grow(self._room_wanted):
            self._enlarge()
        else:
            self._on_wait()

    @property
    def _room_wanted(self) -> int:
        """Twice the bytes that have arrived. The claimed length is not trusted, since claiming costs the sender nothing."""
        return min(self._frame_bytes, max(self.limits.room_bytes, 2 * self._filled))

    def _enlarge(self) -> None:
        assert self.partial is not None
        buffer = memoryview(bytearray(self._room_wanted))
        buffer[: self._filled] = self.partial
        self.partial = buffer

    def _on_room(self) -> None:
        self._enlarge()
        self._on_wait()

    def share_of_copy(self, frame: Buffer) -> Share:
        """Charge the budget for a frame that is kept beyond this read."""
        share = Share(self.limits.budget, self._on_room)
        share.hold(max(len(frame), WAITING_BYTES_MIN))
        return share

    def is_slow(self, now_ms: int) -> bool:
        """Whether budgeted memory is held for a frame that arrives too slowly."""
        if self.share is None or self.since_ms is None:
            return False
        took_ms = now_ms - self.since_ms
        return took_ms > SLOW_AFTER_MS and self._filled < took_ms * SLOW_BYTES_PER_MS

    def close(self) -> None:
        """Drop the partial frame, and also the callback, so that no reference cycle is left for the garbage collector."""
        share, self.share, self.partial = self.share, None, None
        self._on_wait = lambda: None
        if share is not None:
            share.give_back()
