"""Encodes the responses of one connection, and queues them so that they are sent in the order of the requests."""

from collections import deque
from collections.abc import Sequence

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.message import Response
from tinykraft_wire.protocol.pieces import encode_in_pieces
from tinykraft_wire.protocol.types import Buffer, Field

from tinykraft.clock.slices import Steps  # A generator that yields to let other work run, and returns its result.
from tinykraft.log.file_slice import FileSlice  # A byte range of a log file, which is sent without being loaded.
from tinykraft.metrics import ApiMetrics
from tinykraft.server.connections.frames import LENGTH
from tinykraft.server.services import RequestContext

# A response with at least this many topics or other results is encoded in steps, so that it does not block the event loop.
LONG_ARRAY_MIN, ELEMENTS_PER_STEP = 200, 20


class Slot:
    """The place of one request in the order of responses."""

    __slots__ = ("api_key", "arrived_ms", "context", "frame_bytes", "metrics", "parts", "queued_ms")

    def __init__(self, api_key: int, figures: ApiMetrics, frame_bytes: int, arrived_ms: int, queued_ms: int) -> None:
        self.api_key = api_key
        # Metrics of the request, recorded with its response: its size, when it arrived, how long it waited for earlier requests.
        self.metrics = figures
        self.frame_bytes = frame_bytes
        self.arrived_ms = arrived_ms
        self.queued_ms = queued_ms
        # The encoded response, as a list of buffers. None until the request is answered; empty when there is no response to send.
        self.parts: Sequence[Buffer | FileSlice] | None = None
        # Set only while the request waits, so that no reference cycle is left for the garbage collector.
        self.context: RequestContext | None = None


class ResponseQueue(deque[Slot]):
    """One slot for each request that has run and whose response is not sent yet, oldest first."""

    def take_ready(self, now_ms: int) -> list[Buffer | FileSlice]:
        """Remove the finished responses at the head of the queue, record their metrics, and return the parts to send."""
        ready: list[Buffer | FileSlice] = []
        while self and (parts := self[0].parts) is not None:
            slot = self.popleft()
            ready += parts
            slot.metrics.observe(slot.queued_ms, now_ms - slot.arrived_ms, slot.frame_bytes)
        return ready

    def abandon(self) -> None:
        """Tell the handlers that have not answered yet that the client is gone."""
        for slot in self:
            context, slot.context = slot.context, None
            if context is not None and context.abandon is not None:
                context.abandon()

    @property
    def held_bytes(self) -> int:
        """Memory of the responses that wait for earlier ones. A `FileSlice` needs none."""
        return sum(len(part) for slot in self for part in slot.parts or () if not isinstance(part, FileSlice))


def framed(header: bytes, response: Response, version: int) -> list[Buffer]:
    """Encode a response, preceded by its length and header."""
    return _with_header(header, codec.encode(response, version))


def framed_in_steps(header: bytes, response: Response, version: int, array: Field) -> Steps[list[Buffer]]:
    """Encode a response like `framed`, but yield between the pieces of its long array."""
    return _with_header(header, (yield from encode_in_pieces(response, version, array, ELEMENTS_PER_STEP)))


def _with_header(header: bytes, parts: list[Buffer]) -> list[Buffer]:
    body_bytes = len(parts[0]) if len(parts) == 1 else sum(map(len, parts))
    parts[0] = LENGTH.pack(len(header) + body_bytes) + header + parts[0]
    return parts
