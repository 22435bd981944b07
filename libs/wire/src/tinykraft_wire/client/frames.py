"""Splits the bytes that a Kafka client receives into frames, each of which is a four-byte length followed by the payload.

A frame's buffer is allocated only after its length has been checked against the limit.
"""

import struct
from collections.abc import Iterator

from tinykraft_wire.protocol.types import Buffer

LENGTH_BYTES = 4
_LENGTH = struct.Struct(">i")
# A response has at least a correlation id.
FRAME_BYTES_MIN = 4
# Twice Kafka's largest request; the size of a fetch response is bounded by its request.
FRAME_BYTES_MAX = 200 << 20


class BadFrame(Exception):
    """Raised for a frame length that no broker sends, which usually means that the peer speaks another protocol."""


class FrameReader:
    """Collects received bytes, in any pieces, and returns complete frames.

    With `reuse_buffer` a frame is valid only until the next one begins. That saves zeroing a new buffer of megabytes.
    """

    def __init__(self, frame_bytes_max: int = FRAME_BYTES_MAX, *, reuse_buffer: bool = False) -> None:
        self._reuse_buffer = reuse_buffer
        self._buffer = bytearray()
        self._frame_bytes_max = frame_bytes_max
        self._head = bytearray()  # the bytes of the next frame's length that have arrived
        self._frame: memoryview | None = None
        self._filled = 0

    @property
    def room(self) -> memoryview | None:
        """The unfilled rest of the current frame, or None. Receive into it to save a copy, and then call `filled`."""
        return None if self._frame is None else self._frame[self._filled :]

    def filled(self, count: int) -> Iterator[memoryview]:
        """Record that `count` bytes were written into `room`, and yield the frame if it is now complete."""
        assert self._frame is not None
        self._filled += count
        if self._filled == len(self._frame):
            frame, self._frame = self._frame, None
            yield frame

    def feed(self, data: Buffer) -> Iterator[memoryview]:
        """Iterate over the frames that these bytes complete. The caller may reuse `data` once the iterator has ended."""
        view = memoryview(data)
        length = len(view) - LENGTH_BYTES
        is_at_start = self._frame is None and not self._head
        if is_at_start and FRAME_BYTES_MIN <= length <= self._frame_bytes_max and _LENGTH.unpack_from(view)[0] == length:
            return iter((memoryview(bytes(view[LENGTH_BYTES:])),))  # Exactly one frame, as is usual for a small response.
        return self._collect(view)

    def _collect(self, view: memoryview) -> Iterator[memoryview]:
        while view:
            if self._frame is None:
                missing = LENGTH_BYTES - len(self._head)
                self._head += view[:missing]
                view = view[missing:]
                if len(self._head) < LENGTH_BYTES:
                    return
                self._begin()
                continue
            part = view[: len(self._frame) - self._filled]
            self._frame[self._filled : self._filled + len(part)] = part
            view = view[len(part) :]
            yield from self.filled(len(part))

    def _begin(self) -> None:
        length = int.from_bytes(self._head, "big", signed=True)
        if not FRAME_BYTES_MIN <= length <= self._frame_bytes_max:
            raise BadFrame(f"invalid response size {length}; {FRAME_BYTES_MIN} to {self._frame_bytes_max} are allowed")
        self._head.clear()
        buffer = self._buffer if length <= len(self._buffer) else bytearray(length)
        if self._reuse_buffer:
            self._buffer = buffer
        self._frame = memoryview(buffer)[:length]
        self._filled = 0
