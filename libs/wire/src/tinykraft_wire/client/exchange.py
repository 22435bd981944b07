"""The client side of one Kafka connection as a sans-I/O state machine, for use with any socket or event loop.

It negotiates versions (ApiVersions) and logs in with SASL before it sends other requests. Each request uses the newest version
that both sides support. Responses must arrive in the order of the requests; an unexpected correlation id fails the connection.
When most of a SASL session has passed, it logs in again before the next request (KIP-368). TLS is left to the socket's owner.

Every request has a deadline, and gets exactly one outcome: a response or a `RequestFailed`. At most `in_flight_max` requests are
in flight, and at most `WAITING_MAX` are queued.
"""

import struct
import sys
from collections import deque
from collections.abc import Callable, Generator, Iterator
from dataclasses import dataclass
from functools import cache
from typing import Protocol

from tinykraft_wire import __version__
from tinykraft_wire.client.frames import LENGTH_BYTES, BadFrame, FrameReader
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.codec import MalformedMessage, UnsupportedField
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from tinykraft_wire.protocol.message import Request, Response
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from tinykraft_wire.protocol.types import Buffer

IN_FLIGHT_MAX = 5
WAITING_MAX = 1000
# How long a broker may take to answer ApiVersions, and each request of a login.
HANDSHAKE_MS = 10_000
# The fraction of a SASL session after which the client logs in again, as in Kafka's client.
RENEW_AT = 0.85
CORRELATION_ID_MAX = 2**31 - 1
_NO_VERSIONS = (0, -1)  # the empty (oldest, newest) range of an API that the broker lacks
_START = struct.Struct(">ihhi")  # how a request begins: its length, API key, API version and correlation id
SOFTWARE_NAME = "tinykraft"
SOFTWARE_VERSION = __version__


class RequestFailed(Exception):
    """A request failed without a response; the message says why."""


class ConnectionFailed(RequestFailed):
    """The connection was closed, or the response did not arrive in time; another connection may work."""


class LoginFailed(ConnectionFailed):
    """A password, token or certificate was refused; another connection would end the same way."""


class RequestUnsupported(RequestFailed):
    """The broker does not support this API, or no version of it that can express the request."""


Outcome = Response | RequestFailed
OnDone = Callable[[Outcome], None]
LoginSteps = Generator[Request, Response, int]


class Login(Protocol):
    """The credentials of a user for one SASL mechanism. The module `login` has the implementations."""

    def steps(self) -> LoginSteps:
        """Start a login: a generator that yields requests, is sent their responses, and returns the session's lifetime in ms.

        A lifetime of 0 means that the session never expires. The generator raises ConnectionFailed if the login fails.
        """


@dataclass(slots=True)
class _Submitted:
    """A request that is queued or in flight."""

    request: Request
    on_done: OnDone
    deadline_ms: int
    version_max: int
    answered: bool  # whether the broker will send a response
    version: int = 0
    correlation_id: int = 0


@cache
def response_class(request: type[Request]) -> type[Response]:
    """Return the response class that belongs to a request class."""
    response: type[Response] = getattr(sys.modules[request.__module__], request.__name__.replace("Request", "Response"))
    return response


@dataclass(slots=True, frozen=True)
class _Headers:
    """What is the same for all requests of one API and version on a connection."""

    request_end: bytes  # the request header after the correlation id
    response_size: int
    response: type[Response]


class Exchange:
    """The protocol state of one connection to a broker, without any I/O. Its owner drives it:

    1. Call `start` once the socket is connected, and `submit` for each request.
    2. After each call, write the buffers from `take_output` to the socket.
    3. Pass received bytes to `receive`, or read them into `room` and call `filled`.
    4. Call `on_deadline` at `next_deadline`, and `fail` or `closed_by_broker` when the socket closes.

    `encode` and `decode` replace the codec's functions, e.g. with ones that cache. With `reuse_buffer`, the records in a response
    are valid only until its callback returns. `now_ms` returns the time on the clock of the deadlines, and is needed only with a
    `login`. `failure` is None until the connection has failed.
    """

    def __init__(
        self,
        client_id: str,
        *,
        in_flight_max: int = IN_FLIGHT_MAX,
        encode: Callable[[Request, int], list[Buffer]] = codec.encode,
        decode: Callable[[type[Response], int, Buffer, int], Response] = codec.decode,
        reuse_buffer: bool = False,
        login: Login | None = None,
        now_ms: Callable[[], int] = lambda: 0,
    ) -> None:
        self._client_id = client_id
        self._in_flight_max = in_flight_max
        self._encode = encode
        self._decode = decode
        self._frames = FrameReader(reuse_buffer=reuse_buffer)
        self._output: list[Buffer] = []
        self._waiting: deque[_Submitted] = deque()
        self._in_flight: deque[_Submitted] = deque()
        self._correlation_id = 0
        self._headers: dict[tuple[type[Request], int], _Headers] = {}
        self._versions: dict[int, tuple[int, int]] | None = None  # the broker's (oldest, newest) version of each API key
        self._login = login
        self._now_ms = now_ms
        self._login_steps: LoginSteps | None = None  # set while a login is in progress
        self._has_logged_in = False
        self._was_served = False  # whether any request other than the version negotiation has had a response
        # When the next login is due; None for never.
        self._login_at_ms = None if login is None else now_ms()
        self.failure: ConnectionFailed | None = None

    def start(self, now_ms: int) -> None:
        """Begin the version negotiation. Call it once, when the socket is connected."""
        self._handshake(ApiVersionsRequest.VERSIONS[1], now_ms + HANDSHAKE_MS)  # a message's VERSIONS is (oldest, newest)

    def submit(
        self, request: Request, deadline_ms: int, on_done: OnDone, *, version_max: int | None = None, answered: bool = True
    ) -> None:
        """Queue a request. `on_done` is called once, possibly before this returns, with the response or a `RequestFailed`.

        `version_max` caps the API version, for fields that newer versions lack. Pass `answered=False` for a Produce request with
        acks=0: `on_done` then gets an empty response as soon as the request is in the output.
        """
        newest = type(request).VERSIONS[1]
        submitted = _Submitted(request, on_done, deadline_ms, newest if version_max is None else version_max, answered)
        if self.failure is not None:
            on_done(self.failure)
        elif len(self._waiting) >= WAITING_MAX:
            on_done(RequestFailed(f"{WAITING_MAX} requests are already waiting for this broker"))
        else:
            self._waiting.append(submitted)
            self._log_in_or_send_queued()

    def supports(self, request: type[Request], version: int = 0) -> bool:
        """Whether the broker supports an API in `version` or above; False until its versions are known."""
        return self._versions is not None and self._versions.get(request.API_KEY, _NO_VERSIONS)[1] >= version

    @property
    def ready(self) -> bool:
        """Whether the version negotiation and the first login, if there is one, have completed."""
        return self._versions is not None and (self._login is None or self._has_logged_in)

    def take_output(self) -> list[Buffer]:
        """Return the buffers that must be written to the socket now, in order. Each is returned only once."""
        output, self._output = self._output, []
        return output

    def next_deadline(self) -> int | None:
        """Return the earliest deadline of all open requests in milliseconds, or None if there is no request."""
        return min((submitted.deadline_ms for queue in (self._in_flight, self._waiting) for submitted in queue), default=None)

    def on_deadline(self, now_ms: int) -> None:
        """Fail the requests whose deadline has passed.

        If one of them is in flight, the whole connection fails: responses arrive in order, so it blocks all later ones.
        """
        if any(submitted.deadline_ms <= now_ms for submitted in self._in_flight):
            self.fail("no response in time")
            return
        overdue = [submitted for submitted in self._waiting if submitted.deadline_ms <= now_ms]
        self._waiting = deque(submitted for submitted in self._waiting if submitted.deadline_ms > now_ms)
        for submitted in overdue:
            submitted.on_done(ConnectionFailed("no response in time"))

    def fail(self, reason: str | ConnectionFailed) -> None:
        """Mark the connection as failed. All open and future requests get a ConnectionFailed with this reason."""
        if self.failure is not None:
            return
        self.failure = ConnectionFailed(reason) if isinstance(reason, str) else reason
        open_requests = [*self._in_flight, *self._waiting]
        self._in_flight.clear()
        self._waiting.clear()
        self._output = []
        for submitted in open_requests:
            submitted.on_done(self.failure)

    def closed_by_broker(self) -> None:
        """Fail the connection because the broker has closed it.

        If no request had succeeded yet, the error suggests checking `security.protocol`: a listener that expects TLS or SASL
        gives no other sign than closing the connection.
        """
        hint = "" if self._was_served or self._has_logged_in else "; is security.protocol that of its listener?"
        self.fail(f"the broker closed the connection{hint}")

    def receive(self, data: Buffer) -> None:
        """Process bytes from the broker, and call the callbacks of complete responses. A malformed one fails the connection."""
        self._process_frames(self._frames.feed(data))

    @property
    def room(self) -> memoryview | None:
        """The buffer for the rest of a partly received response, or None. Reading straight into it saves a copy."""
        return self._frames.room

    def filled(self, count: int) -> None:
        """Process `count` bytes that were read into `room`, as `receive` would."""
        self._process_frames(self._frames.filled(count))

    def _process_frames(self, frames: Iterator[memoryview]) -> None:
        while self.failure is None:
            try:
                frame = next(frames, None)
                if frame is None:
                    return
                submitted, response = self._read_response(frame)
            except (BadFrame, MalformedMessage) as error:
                self.fail(f"the response does not follow Kafka's protocol: {error}")
                return
            if self._waiting or self._login is not None:
                self._log_in_or_send_queued()
            # Last, because the callback may send another request.
            submitted.on_done(response)

    def _read_response(self, frame: memoryview) -> tuple[_Submitted, Response]:
        """Decode a frame, and return its request and the response. Raises MalformedMessage if it cannot be decoded."""
        correlation_id = int.from_bytes(frame[:4], "big", signed=True)
        if not self._in_flight or self._in_flight[0].correlation_id != correlation_id:
            raise MalformedMessage(f"unexpected correlation id {correlation_id}")
        submitted = self._in_flight[0]
        if self._versions is None and isinstance(submitted.request, ApiVersionsRequest):
            return submitted, self._read_versions(submitted, frame)
        headers = self._headers[type(submitted.request), submitted.version]
        response = self._decode(headers.response, submitted.version, frame, headers.response_size)
        self._in_flight.popleft()
        self._was_served = True
        return submitted, response

    def _handshake(self, version: int, deadline_ms: int) -> None:
        request = ApiVersionsRequest(client_software_name=SOFTWARE_NAME, client_software_version=SOFTWARE_VERSION)
        self._send(_Submitted(request, lambda outcome: None, deadline_ms, version, answered=True), version)

    def _read_versions(self, submitted: _Submitted, frame: memoryview) -> Response:
        """Store the broker's API versions from its ApiVersions response, or ask again in an older version if it refused ours."""
        # A refusal is encoded in version 0. So read the error code first, which follows the correlation id in every version.
        code = int.from_bytes(frame[4:6], "big", signed=True)
        version = 0 if code == ErrorCode.UNSUPPORTED_VERSION else submitted.version
        body_start = response_header_size(ApiKey.API_VERSIONS, flexible=True)
        response, _ = codec.decode_prefix(ApiVersionsResponse, version, frame, body_start)
        self._in_flight.popleft()
        if code == ErrorCode.UNSUPPORTED_VERSION and submitted.version > 0:
            max_versions = {api.api_key: api.max_version for api in response.api_keys}
            self._handshake(min(max_versions.get(ApiKey.API_VERSIONS, 0), submitted.version - 1), submitted.deadline_ms)
            return response
        if code != ErrorCode.NONE:
            raise MalformedMessage(f"ApiVersions failed with error {code}")
        self._versions = {api.api_key: (api.min_version, api.max_version) for api in response.api_keys}
        return response

    def _waits_for_login(self) -> bool:
        """Return whether queued requests must wait because a login is due or in progress, and start a due login if possible."""
        if self._login_steps is not None:
            return True
        if self._login is None or self._login_at_ms is None or self._now_ms() < self._login_at_ms:
            return False
        # Wait until nothing is in flight, as a long poll would delay the login. An idle connection does not renew its login.
        if self._versions is not None and not self._in_flight and (self._waiting or not self._has_logged_in):
            self._login_steps = self._login.steps()
            self._continue_login(None)
        return True

    def _continue_login(self, outcome: Outcome | None) -> None:
        """Pass the last response (None at the start) to the login's generator, and send the request that it yields next."""
        if self.failure is not None or isinstance(outcome, RequestFailed):
            return
        assert self._login_steps is not None
        now = self._now_ms()
        try:
            request = next(self._login_steps) if outcome is None else self._login_steps.send(outcome)
            submitted = _Submitted(request, self._continue_login, now + HANDSHAKE_MS, request.VERSIONS[1], answered=True)
            self._send(submitted, self._agreed_version(submitted))
        except StopIteration as end:  # the login has succeeded, and `end.value` is the session's lifetime in ms
            self._login_steps, self._has_logged_in = None, True
            self._login_at_ms = now + int(end.value * RENEW_AT) if end.value > 0 else None
            # Send the queued requests now, or a very short session could require another login first.
            self._send_queued()
        except RequestUnsupported as error:
            self.fail(LoginFailed(f"cannot log in: {error}"))
        except ConnectionFailed as error:
            self.fail(error)

    def _log_in_or_send_queued(self) -> None:
        if self._login is None or not self._waits_for_login():
            self._send_queued()

    def _send_queued(self) -> None:
        while self._versions is not None and self._waiting and len(self._in_flight) < self._in_flight_max:
            if self._login_steps is not None:  # an `on_done` call in this loop has submitted a request, which started a login
                return
            submitted = self._waiting.popleft()
            try:
                self._send(submitted, self._agreed_version(submitted))
            except RequestUnsupported as error:
                submitted.on_done(error)
                continue
            if not submitted.answered:
                submitted.on_done(response_class(type(submitted.request))())

    def _agreed_version(self, submitted: _Submitted) -> int:
        assert self._versions is not None
        cls = type(submitted.request)
        broker_min, broker_max = self._versions.get(cls.API_KEY, _NO_VERSIONS)
        version = min(broker_max, submitted.version_max)
        if version >= broker_min and version >= cls.VERSIONS[0]:
            return version
        name = cls.__name__.removesuffix("Request")
        if broker_max < 0:
            raise RequestUnsupported(f"the broker does not support {name}")
        our_range = f"{cls.VERSIONS[0]} to {submitted.version_max}"
        raise RequestUnsupported(
            f"the broker supports {name} from version {broker_min} to {broker_max}, this client from {our_range}"
        )

    def _send(self, submitted: _Submitted, version: int) -> None:
        cls = type(submitted.request)
        try:
            body = self._encode(submitted.request, version)
        except UnsupportedField as error:
            raise RequestUnsupported(str(error)) from error
        self._correlation_id = 0 if self._correlation_id == CORRELATION_ID_MAX else self._correlation_id + 1
        submitted.version, submitted.correlation_id = version, self._correlation_id
        end = (self._headers.get((cls, version)) or self._add_headers(cls, version)).request_end
        size = _START.size - LENGTH_BYTES + len(end) + sum(map(len, body))
        self._output += [_START.pack(size, cls.API_KEY, version, self._correlation_id) + end, *body]
        if submitted.answered:
            self._in_flight.append(submitted)

    def _add_headers(self, cls: type[Request], version: int) -> _Headers:
        flexible = cls.is_flexible(version)
        header = encode_request_header(RequestHeader(cls.API_KEY, version, 0, self._client_id), flexible=flexible)
        end, response_size = bytes(header[_START.size - LENGTH_BYTES :]), response_header_size(cls.API_KEY, flexible=flexible)
        headers = self._headers[cls, version] = _Headers(end, response_size, response_class(cls))
        return headers
