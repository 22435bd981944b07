"""One client connection: bytes in, frames, requests run, responses out in the order of the requests.

Produces run as they arrive, even while earlier ones still wait for replicas; any other request waits until everything before it
is answered. Frames are parsed straight from a scratch buffer that all connections share; a frame that does not fit gets a
buffer of its own. These buffers, and copies of frames that wait, count against a node-wide budget: while it is used up, nothing
more of large frames is read. A malformed request closes the connection with a logged reason. Bounds: `queued.max.requests` per
connection, the budget, `WRITE_STALL_MS`, `FRAME_MS`, `connections.max.idle.ms`.
"""

import asyncio
import logging
import struct
from collections import deque
from collections.abc import Iterator, Sequence
from types import GeneratorType
from typing import TYPE_CHECKING

from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.headers import decode_request_header, encode_response_header, peek_api
from tinykraft_wire.protocol.message import Response
from tinykraft_wire.protocol.messages.fetch import FetchRequest
from tinykraft_wire.protocol.types import Buffer

from tinykraft.clock.slices import Steps
from tinykraft.log.file_slice import FileSlice
from tinykraft.metrics import ApiFigures
from tinykraft.server.api_table import BY_KEY, NODES
from tinykraft.server.request_budget import Share
from tinykraft.server.services import NO_RESPONSE, CloseConnection, Reply, RequestContext, closing_reason
from tinykraft.server.transfer import Transfer

if TYPE_CHECKING:
    from tinykraft.server.acceptor import Acceptor

log = logging.getLogger("tinykraft.connection")
LENGTH = struct.Struct(">i")
LENGTH_BYTES = 4
# A frame has at least an API key, a version and a correlation id.
FRAME_BYTES_MIN = 8
# Close the connection of a client that has not read its responses for this long, or has not finished a frame. A response with
# parts of files holds no memory, so its client has `connections.max.idle.ms`.
WRITE_STALL_MS = 60_000
FRAME_MS = 60_000
# The first size of a large frame's buffer, which doubles whenever it is full: a client can claim any length. It holds whatever
# part of the frame the scratch buffer brings.
FRAME_ROOM_BYTES = 1024 * 1024
# Frames up to this size need no room in the budget, so that small requests are served even when it is used up.
SMALL_FRAME_BYTES = 64 * 1024
# A copy of a frame that waits takes at least so much, with the objects around it.
WAITING_BYTES_MIN = 256
# The minimum rate of a large frame while others wait for its room: at this rate 1 MB arrives within `FRAME_MS`.
SLOW_BYTES_PER_MS = 16
SLOW_AFTER_MS = 5_000
# Kafka counts the two kinds of Fetch apart.
FETCH_CONSUMER, FETCH_FOLLOWER = "FetchConsumer", "FetchFollower"
# Requests other than Produce are objects many times their size; none needs more than this.
OTHER_REQUEST_BYTES_MAX = 8 * 1024 * 1024


class Slot:
    """The place of one request in the order of responses."""

    __slots__ = ("api_key", "arrived_ms", "context", "figures", "frame_bytes", "parts", "queued_ms")

    def __init__(self, api_key: int, figures: ApiFigures, frame_bytes: int, arrived_ms: int, queued_ms: int) -> None:
        self.api_key = api_key
        # Metrics of the request, recorded with its response: its size, when it arrived, how long it waited for earlier requests.
        self.figures = figures
        self.frame_bytes = frame_bytes
        self.arrived_ms = arrived_ms
        self.queued_ms = queued_ms
        # None until the request is answered; empty when there is no response to send.
        self.parts: Sequence[Buffer | FileSlice] | None = None
        # Set only while the request waits, so that no reference cycle is left for the garbage collector.
        self.context: RequestContext | None = None


class Connection(asyncio.BufferedProtocol):
    """See the module."""

    def __init__(self, acceptor: "Acceptor", listener_name: str, listener_kind: str) -> None:
        self._acceptor = acceptor
        self.listener_name = listener_name
        self._listener_kind = listener_kind
        self._transport: asyncio.Transport | None = None
        self.client_host = "?"
        # The start of a frame whose length is not known yet.
        self._head = b""
        # A frame that needs a buffer of its own, and how much of it has arrived.
        self._frame: memoryview | None = None
        self._frame_bytes = 0
        self._filled = 0
        self._share: Share | None = None
        self._slots: deque[Slot] = deque()
        # Complete frames that wait for earlier ones, each with its share of the budget and its time of arrival.
        self._waiting: deque[tuple[Buffer, Share | None, int]] = deque()
        self._write_paused = False
        # A response with parts of files, until it is sent. No request runs meanwhile.
        self.transfer: Transfer | None = None
        # While a handler works in steps, nothing is run or read: later batches, and the end of the stream, must come after it.
        self._in_steps = False
        self._steps_share: Share | None = None
        self._running = False
        # While the frames of one read are cut.
        self._cutting = False
        # The id of the node at the other end, once known, and whether the other end is a node at all.
        self._peer_id: int | None = None
        self._is_node = False
        self.opened_ms = self.last_active_ms = acceptor.clock.monotonic_ms()
        self.frame_since_ms: int | None = None
        self.stalled_since_ms: int | None = None

    # The transport's side.

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport) or hasattr(transport, "writelines")
        self._transport = transport  # type: ignore[assignment]
        peer = transport.get_extra_info("peername")
        self.client_host = str(peer[0]) if peer else "?"
        self._acceptor.opened(self)

    def connection_lost(self, exc: Exception | None) -> None:
        self._transport = None
        self._end_transfer()
        self._release()
        slots, self._slots = self._slots, deque()
        for slot in slots:
            context, slot.context = slot.context, None
            if context is not None and context.abandon is not None:
                context.abandon()
        self._acceptor.closed(self)
        if self._peer_id is not None:
            self._acceptor.services.on_peer_lost(self._peer_id)

    def get_buffer(self, sizehint: int) -> memoryview:
        if self._frame is not None:
            return self._frame[self._filled :]
        # While there is no room for large frames, read only as much of one as a small frame may have.
        return self._acceptor.scratch[:SMALL_FRAME_BYTES] if self._acceptor.budget.is_full else self._acceptor.scratch

    def buffer_updated(self, nbytes: int) -> None:
        self.last_active_ms = self._acceptor.clock.monotonic_ms()
        try:
            if self._frame is None:
                self._take(self._acceptor.scratch[:nbytes])
                return
            self._filled += nbytes
            if self._filled == self._frame_bytes:
                frame, share = self._frame, self._share
                self._frame, self.frame_since_ms, self._share = None, None, None
                self._arrived(frame, share, in_scratch=False)
            elif self._filled == len(self._frame):
                self._ask_for_room()
        except (MalformedMessage, CloseConnection) as error:
            self.abort(str(error))

    def eof_received(self) -> bool:
        return False

    def pause_writing(self) -> None:
        self._write_paused = True
        self.stalled_since_ms = self._acceptor.clock.monotonic_ms()
        self._throttle()

    def resume_writing(self) -> None:
        self._write_paused = False
        self.stalled_since_ms = None
        self._advance()

    # Frames.

    def _take(self, data: memoryview) -> None:
        """Cut the received bytes into frames; the rest begins the next one."""
        if self._head:
            data = memoryview(self._head + bytes(data))
            self._head = b""
        position = 0
        self._cutting = True
        try:
            while len(data) - position >= LENGTH_BYTES:
                length = self._checked_length(data, position)
                start = position + LENGTH_BYTES
                if len(data) - start < length:
                    self._begin_frame(data[start:], length)
                    return
                self._arrived(data[start : start + length], None, in_scratch=True)
                if self._transport is None:
                    return
                position = start + length
            self._head = bytes(data[position:])
        finally:
            self._cutting = False
            if self._slots and self._slots[0].parts is not None:
                self._flush()

    def _checked_length(self, data: memoryview, position: int) -> int:
        (length,) = LENGTH.unpack_from(data, position)
        largest = self._acceptor.config.socket_request_max_bytes
        if not FRAME_BYTES_MIN <= length <= largest:
            raise MalformedMessage(
                f"invalid request size {length}; socket.request.max.bytes allows {FRAME_BYTES_MIN} to {largest}"
            )
        return int(length)

    def _begin_frame(self, part: memoryview, length: int) -> None:
        """Allocate a buffer for a frame that has arrived in part."""
        self._frame, self._frame_bytes, self._filled = part, length, len(part)
        self.frame_since_ms = self._acceptor.clock.monotonic_ms()
        if length > SMALL_FRAME_BYTES:
            self._share = Share(self._acceptor.budget, self._on_room)
        self._ask_for_room()
        if self._share is not None and self._share.is_waiting:
            self._frame = memoryview(bytes(part))

    def _ask_for_room(self) -> None:
        """Make the frame's buffer larger, or stop reading until the budget has room; small frames need none."""
        if self._share is None or self._share.grow(self._room_wanted):
            self._enlarge()
        else:
            self._throttle()

    @property
    def _room_wanted(self) -> int:
        """Twice as much as has arrived: claiming a large length costs the sender nothing."""
        return min(self._frame_bytes, max(FRAME_ROOM_BYTES, 2 * self._filled))

    def _enlarge(self) -> None:
        assert self._frame is not None
        buffer = memoryview(bytearray(self._room_wanted))
        buffer[: self._filled] = self._frame
        self._frame = buffer

    def _on_room(self) -> None:
        self._enlarge()
        self._throttle()

    def _release(self) -> None:
        """Drop all received frames that have not run."""
        shares = [self._share, *(share for _, share, _ in self._waiting)]
        self._share = self._frame = None
        self._waiting.clear()
        for share in shares:
            if share is not None:
                share.give_back()

    # Requests.

    def _arrived(self, frame: memoryview, share: Share | None, *, in_scratch: bool) -> None:
        """Run a complete frame now, or keep it until earlier ones are answered."""
        if self._waiting or not self._may_run(frame):
            kept: Buffer = frame
            if in_scratch:
                kept, share = bytes(frame), self._share_of_copy(frame)
            self._waiting.append((kept, share, self.last_active_ms))
            self._throttle()
            return
        self._run_and_give_back(frame, share, self.last_active_ms, 0)

    def _share_of_copy(self, frame: Buffer) -> Share:
        share = Share(self._acceptor.budget, self._on_room)
        share.hold(max(len(frame), WAITING_BYTES_MIN))
        return share

    def _may_run(self, frame: Buffer) -> bool:
        if (
            self._transport is None
            or self._write_paused
            or self.transfer
            or self._in_steps
            or len(self._slots) >= self._acceptor.config.queued_max_requests
        ):
            return False
        if not self._slots:
            return True
        key, _, _ = peek_api(frame)
        # Any request but a Produce runs alone, so checking the last one is enough.
        return key == ApiKey.PRODUCE and self._slots[-1].api_key == ApiKey.PRODUCE

    def _run_and_give_back(self, frame: Buffer, share: Share | None, arrived_ms: int, queued_ms: int) -> None:
        try:
            self._run(frame, arrived_ms, queued_ms)
        except (MalformedMessage, CloseConnection):
            raise
        except Exception as error:
            # Here as well (`_handle`); it may run in a callback that belongs to others.
            log.exception("failed to read a request from %s", self.client_host)
            raise CloseConnection("an internal error while reading a request") from error
        finally:
            if self._in_steps:
                self._steps_share = share or self._share_of_copy(frame)
            elif share is not None:
                share.give_back()

    def _run(self, frame: Buffer, arrived_ms: int, queued_ms: int) -> None:
        key, version, correlation_id = peek_api(frame)
        api = BY_KEY.get(key)
        if api is None or self._listener_kind not in api.listeners:
            raise MalformedMessage(f"API key {key} is not served on listener {self.listener_name}")
        if key != ApiKey.PRODUCE and len(frame) > OTHER_REQUEST_BYTES_MAX:
            raise MalformedMessage(f"a request of API key {key} has {len(frame)} bytes, more than {OTHER_REQUEST_BYTES_MAX}")
        supported = api.first <= version <= api.last
        if not supported and key != ApiKey.API_VERSIONS:
            raise MalformedMessage(
                f"version {version} of {api.key.name} is not supported; supported are {api.first} to {api.last}"
            )
        header, position = decode_request_header(frame, api.flexible_from if supported else None)
        answered_as = version if supported else 0
        flexible = api.flexible_from is not None and answered_as >= api.flexible_from
        head = encode_response_header(correlation_id, key, flexible=flexible)

        def respond(response: Response) -> None:
            if self._transport is None:
                return
            try:
                parts = _framed(head, codec.encode(response, answered_as))
            except Exception as error:
                # A bug; a missing response would block the whole connection.
                log.exception("failed to write %s", type(response).__name__)
                self.abort(f"an internal error while answering: {error}")
                return
            self._answer(slot, parts)

        context = RequestContext(
            version, header.client_id, self.client_host, self.listener_name, respond, is_peer=self._peer_found
        )
        # Bytes after the message are ignored, as in Kafka: librdkafka sends some after a Metadata request for all topics.
        request = codec.decode_prefix(api.request, version, frame, position)[0] if supported else api.request()
        counted_as = api.title
        if isinstance(request, FetchRequest):
            counted_as = FETCH_FOLLOWER if _is_follower(request) else FETCH_CONSUMER
        if api.listeners == NODES or counted_as == FETCH_FOLLOWER:
            self._is_node = True
        slot = Slot(key, self._acceptor.requests[counted_as], len(frame), arrived_ms, queued_ms)
        self._slots.append(slot)
        self._handle(api.handler, request, context, slot)

    def _peer_found(self, node_id: int) -> None:
        self._peer_id = node_id

    def _handle(self, handler: object, request: object, context: RequestContext, slot: Slot) -> None:
        try:
            reply = handler(request, context, self._acceptor.services)  # type: ignore[operator]
        except Exception as error:
            raise CloseConnection(closing_reason(error, request, context)) from error
        if isinstance(reply, GeneratorType):
            self._in_steps = True
            self._acceptor.services.decoders.add(self._run_steps(reply, request, context, slot))
            self._throttle()
        else:
            self._reply(reply, context, slot)

    def _run_steps(self, steps: Steps[Reply], request: object, context: RequestContext, slot: Slot) -> Iterator[None]:
        try:
            while self._transport is not None and not self._transport.is_closing():
                yield next(steps)
        except StopIteration as end:
            self._reply(end.value, context, slot)
        except Exception as error:  # noqa: BLE001 - it closes this connection, not the node
            self.abort(closing_reason(error, request, context))
        if self._steps_share is not None:
            self._steps_share.give_back()
        self._in_steps, self._steps_share = False, None
        self._advance()

    def _reply(self, reply: Reply, context: RequestContext, slot: Slot) -> None:
        if reply is NO_RESPONSE:
            self._answer(slot, [])
        elif isinstance(reply, Response):
            context.respond(reply)
        elif slot.parts is None:
            slot.context = context

    # Answers.

    def _answer(self, slot: Slot, parts: list[Buffer]) -> None:
        slot.context = None
        slot.parts = parts
        self._flush()

    def _flush(self) -> None:
        """Send the responses at the head of the queue. Those to Produce requests that arrived together go out together."""
        gathers = self._cutting and self._slots and self._slots[-1].api_key == ApiKey.PRODUCE
        if self._transport is None or (gathers and len(self._slots) < self._acceptor.config.queued_max_requests):
            return
        ready: list[Buffer | FileSlice] = []
        now = self._acceptor.clock.monotonic_ms()
        while self._slots and self._slots[0].parts is not None:
            slot = self._slots.popleft()
            ready += slot.parts or []
            slot.figures.observe(slot.queued_ms, now - slot.arrived_ms, slot.frame_bytes)
        if FileSlice in map(type, ready):
            self.transfer = Transfer(ready, self._transport, self._acceptor.network, self._acceptor.clock, self._transferred)
            self.transfer.advance()
            return
        if ready:
            self._transport.writelines(ready)  # type: ignore[arg-type]
        self._advance()

    def _transferred(self, failure: str | None) -> None:
        self.transfer = None
        if failure is not None:
            self.abort(failure)
        else:
            self._advance()

    def _end_transfer(self) -> None:
        if self.transfer is not None:
            self.transfer.close()
            self.transfer = None

    def _advance(self) -> None:
        """Run the waiting requests that may run now."""
        if self._running or self._transport is None or self._transport.is_closing():
            return
        self._running = True
        try:
            while self._waiting and self._may_run(self._waiting[0][0]):
                frame, share, arrived_ms = self._waiting.popleft()
                self._run_and_give_back(frame, share, arrived_ms, self._acceptor.clock.monotonic_ms() - arrived_ms)
        except (MalformedMessage, CloseConnection) as error:
            self.abort(str(error))
        finally:
            self._running = False
        self._throttle()

    def _throttle(self) -> None:
        """Stop reading while requests wait; resume when none does."""
        transport = self._transport
        if transport is None or transport.is_closing():
            return
        if self.is_held:
            transport.pause_reading()
        elif not transport.is_reading():
            transport.resume_reading()
            if self.frame_since_ms is not None:
                # While reading was paused, the client could not make progress.
                self.frame_since_ms = self._acceptor.clock.monotonic_ms()

    # Endings.

    @property
    def is_held(self) -> bool:
        """Whether reading is paused."""
        return bool(self._waiting or self._write_paused or self._in_steps or (self._share and self._share.is_waiting))

    @property
    def awaits_answer(self) -> bool:
        return bool(self._slots) or self.transfer is not None

    @property
    def held_bytes(self) -> int:
        """Memory of the responses that the client has not read yet. Parts of files need none."""
        buffered = self._transport.get_write_buffer_size() if self._transport is not None else 0
        parts = (part for slot in self._slots for part in slot.parts or ())
        return buffered + sum(len(part) for part in parts if not isinstance(part, FileSlice))

    @property
    def is_peer(self) -> bool:
        """Whether another node of the cluster is at the other end."""
        return self._peer_id is not None or self._is_node

    def is_slow(self, now_ms: int) -> bool:
        """Whether it holds room in the budget for a frame that arrives too slowly."""
        if self._share is None or self.is_held or self.frame_since_ms is None:
            return False
        took_ms = now_ms - self.frame_since_ms
        return took_ms > SLOW_AFTER_MS and self._filled < took_ms * SLOW_BYTES_PER_MS

    def abort(self, reason: str) -> None:
        """Close the connection at once and log why."""
        self._acceptor.log_closing(self.client_host, self.listener_name, reason)
        self._end_transfer()
        self._release()
        self._acceptor.closed(self)
        if self._transport is not None:
            self._transport.abort()
            self._transport = None

    def close(self) -> None:
        """Send what is buffered, then close (the node stops)."""
        if self._transport is not None:
            self._transport.close()


def _framed(head: bytes, parts: list[Buffer]) -> list[Buffer]:
    """A response with its length and header in front."""
    return [LENGTH.pack(len(head) + codec.encoded_size(parts)) + head + parts[0], *parts[1:]]


def _is_follower(request: FetchRequest) -> bool:
    """Whether a replica fetches, not a consumer."""
    return max(request.replica_id, request.replica_state.replica_id) >= 0
