"""SASL authentication of a connection: the login exchange, re-authentication, and the expiry of the session.

Before it has logged in, a client may send one ApiVersions, a SaslHandshake and its tokens, within `LOGIN_MS` and with little
memory. After a SaslHandshake of version 0 the tokens are *raw*: they have no request header. A failure is answered after a delay,
and closes the connection. A session with a lifetime is renewed by another login as the same user; any other request after its
expiry closes the connection (KIP-368). The steps run as time-sliced background work, so that many logins do not delay other
requests. This corresponds to Kafka's ``SaslServerAuthenticator`` and ``KafkaChannel``.
"""

import logging
from collections import Counter
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Protocol

from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.codec import MalformedMessage
from tinykraft_wire.protocol.compiler import LongNumber, read_uvarint
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.headers import decode_request_header, peek_api
from tinykraft_wire.protocol.message import Response
from tinykraft_wire.protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse
from tinykraft_wire.protocol.types import Buffer

from tinykraft.clock.port import Timer
from tinykraft.principal import Principal
from tinykraft.sasl.listeners import Offer
from tinykraft.sasl.mechanisms import Mechanism, Proven, Rejected
from tinykraft.server.api_table import BROKER, BY_KEY, CONTROLLER
from tinykraft.server.connections.frames import LENGTH
from tinykraft.server.connections.requests import Received, read_request
from tinykraft.server.connections.responses import framed
from tinykraft.server.quotas.request_budget import Budget
from tinykraft.server.services import CloseConnection, NodeServices, RequestContext

log = logging.getLogger("tinykraft.connection")
# Kafka's clients use the same timeout for setting up a connection.
LOGIN_MS = 10_000
# The memory for large frames of a listener's unauthenticated clients. It is separate from the budget for requests.
LOGIN_BUDGET_BYTES = 4 << 20
# The most bytes that a request may have besides its token. Decoding many bytes of tagged fields would block the event loop.
BESIDE_TOKEN_BYTES_MAX = 8192
# A client may renew its session once in this time, or twice in a session that is shorter.
RENEW_EVERY_MS = 1000
# How often a mechanism is polled while it cannot decide yet.
MECHANISM_POLL_MS = 10
# A token may expire in any year, but the lifetime in the response has only 64 bits.
SESSION_MS_MAX = 2**53
NOT_LOGGED_IN = "the client has not logged in; this listener needs SASL in security.protocol"


class Client(Protocol):
    """The part of a connection that its login uses. Between `hold` and `reply` it reads and runs no requests."""

    client_host: str

    def hold(self) -> None: ...

    def reply(self, parts: list[Buffer]) -> None:
        """Send a response and resume reading."""

    def logged_in(self, principal: Principal) -> None: ...

    def abort(self, reason: str, *, once: bool = False, last_words: list[Buffer] | None = None) -> None: ...


@dataclass
class SaslListener:
    """The SASL mechanisms, memory budget and metric counters that the logins of one listener share."""

    name: str
    offers: Mapping[str, Offer]
    budget: Budget = field(default_factory=lambda: Budget(LOGIN_BUDGET_BYTES))
    counts: Counter[str] = field(default_factory=Counter)

    def session(self, client: Client, broker: NodeServices) -> "Session":
        return Session(self, client, broker)


class _Failure(Exception):
    """A failed login. The message is for the log, and `response` is for the client."""

    def __init__(self, reason: str, response: list[Buffer] | None = None) -> None:
        super().__init__(reason)
        self.response = response


class Session:
    """The state of the SASL login of one connection."""

    def __init__(self, listener: SaslListener, client: Client, broker: NodeServices) -> None:
        self._listener = listener
        self._broker = broker
        self._client: Client | None = client
        self._clock = broker.clock
        self.principal: Principal | None = None
        self._has_versions = self._is_raw = False  # Whether ApiVersions was answered, and whether tokens are raw.
        self._mechanism_name = ""
        self._session_ms = 0  # That of the chosen mechanism, which the listener may cease to offer during the login.
        # Set only while a login is in progress.
        self._mechanism: Mechanism | None = None
        self._ends_ms: int | None = None  # When the session expires; None if it never does.
        self._renewable_ms = 0  # The earliest time for re-authentication.
        self._timer: Timer | None = None  # For the next poll of the mechanism, or the delay after a failure.
        self._deadline: Timer | None = None  # For the login timeout.

    def start_timeout(self) -> None:
        """Start the login timeout. With TLS this is called after the handshake, which has its own timeout."""
        self._deadline = self._call_in(LOGIN_MS, self._on_timeout)

    def takes(self, frame: Buffer) -> bool:
        """Whether a frame belongs to a login. Raises CloseConnection for a request after the end of the session."""
        if self.principal is None or self._mechanism is not None:
            return True
        if self._ends_ms is None:
            return False
        now = self._clock.monotonic_ms()
        key, version, _ = peek_api(frame)
        if key == ApiKey.SASL_HANDSHAKE and version > 0 and now >= self._renewable_ms:
            return True
        if now > self._ends_ms:
            self._listener.counts["expired_connections_killed"] += 1
            raise CloseConnection(f"the session of {self.principal} has ended, and the client has not logged in again")
        return False

    def take(self, frame: bytes) -> None:
        """Handle a frame of a login. The response may be sent in a later iteration of the event loop."""
        if self._client is not None:
            self._client.hold()
            self._broker.slices.add(self._step(frame))

    def close(self) -> None:
        """Cancel the timers, because the connection has closed."""
        self._client = None
        self._cancel_timeout()
        if self._timer is not None:
            self._timer.cancel()

    def _step(self, frame: bytes) -> Iterator[None]:
        yield from ()  # Makes this a generator with a single step, which `slices` runs when the event loop has time.
        if self._client is None:
            return
        try:
            reply = self._response_to(frame, self._client)
        except MalformedMessage:
            # Malformed bytes may be a password, so the error, which may quote them, is not logged.
            self._fail(_Failure("a malformed request, or a version of it that is not supported"))
        except _Failure as failure:
            self._fail(failure)
        except Exception:
            # A bug must neither end the node nor let anybody in.
            log.exception("failed to check a login on %s", self._listener.name)
            self._fail(_Failure("an internal error"))
        else:
            if reply is None:
                self._timer = self._call_in(MECHANISM_POLL_MS, lambda: self.take(frame))
            else:
                self._client.reply(reply)

    def _response_to(self, frame: bytes, client: Client) -> list[Buffer] | None:
        """Return the encoded response, or None if the mechanism cannot decide yet."""
        if self._is_raw:
            try:
                token = self._evaluate(frame, client)
            except Rejected as error:
                raise _Failure(self._reason_of(error)) from None
            return None if token is None else [LENGTH.pack(len(token)) + token]
        key, _, _ = peek_api(frame)
        expected = (ApiKey.API_VERSIONS, ApiKey.SASL_HANDSHAKE, ApiKey.SASL_AUTHENTICATE)
        if key not in expected:
            # The request is not decoded, because that takes many times its size in memory.
            raise _Failure(NOT_LOGGED_IN)
        if len(frame) > BESIDE_TOKEN_BYTES_MAX and len(frame) - _token_bytes(frame) > BESIDE_TOKEN_BYTES_MAX:
            raise _Failure(f"a request of more than {BESIDE_TOKEN_BYTES_MAX} bytes beside its token")
        kind = CONTROLLER if self._listener.name in self._broker.config.controller_listener_names else BROKER
        received = read_request(frame, self._listener.name, kind)
        if self._mechanism is not None:
            return self._authenticate(received, client)
        if isinstance(received.body, SaslHandshakeRequest):
            return self._handshake(received, received.body.mechanism)
        if key != ApiKey.API_VERSIONS or self._has_versions:
            raise _Failure(f"{received.api.title} is not expected before SaslHandshake")
        context = RequestContext(received.version, received.client_id, client.client_host, self._listener.name, lambda _: None)
        response = BY_KEY[key].handler(received.body, context, self._broker)
        self._has_versions = response.error_code == ErrorCode.NONE
        return _framed(received, response)

    def _handshake(self, received: Received, name: str) -> list[Buffer]:
        offers = self._listener.offers
        if name not in offers:
            response = SaslHandshakeResponse(error_code=ErrorCode.UNSUPPORTED_SASL_MECHANISM, mechanisms=list(offers))
            raise _Failure(f"the mechanism {name[:20]!r} is not among {', '.join(offers)}", _framed(received, response))
        reply = _framed(received, SaslHandshakeResponse(mechanisms=list(offers)))
        if self.principal is not None:
            if name != self._mechanism_name:
                raise _Failure(f"{self.principal} changes the mechanism from {self._mechanism_name} to {name}", reply)
            self.start_timeout()
        self._mechanism_name, self._mechanism, self._is_raw = name, offers[name].begin(), received.version == 0
        self._session_ms = offers[name].session_ms
        return reply

    def _authenticate(self, received: Received, client: Client) -> list[Buffer] | None:
        if not isinstance(received.body, SaslAuthenticateRequest):
            is_handshake = isinstance(received.body, SaslHandshakeRequest)
            refusal = _framed(received, SaslHandshakeResponse(error_code=ErrorCode.ILLEGAL_SASL_STATE)) if is_handshake else None
            raise _Failure(f"{received.api.title} is not expected after SaslHandshake", refusal)
        try:
            token = self._evaluate(bytes(received.body.auth_bytes), client)
        except Rejected as error:
            during = "authentication" if self.principal is None else "re-authentication"
            text = f"Authentication failed during {during} due to invalid credentials with SASL mechanism {self._mechanism_name}"
            response = SaslAuthenticateResponse(error_code=ErrorCode.SASL_AUTHENTICATION_FAILED, error_message=error.told or text)
            raise _Failure(self._reason_of(error), _framed(received, response)) from None
        if token is None:
            return None
        has_end = self._mechanism is None and self._ends_ms is not None  # The login is complete, and its session expires.
        lifetime_ms = max(1, (self._ends_ms or 0) - self._clock.monotonic_ms()) if has_end else 0
        return _framed(received, SaslAuthenticateResponse(auth_bytes=token, session_lifetime_ms=lifetime_ms))

    def _evaluate(self, token: bytes, client: Client) -> bytes | None:
        assert self._mechanism is not None
        outcome = self._mechanism.evaluate(token)
        if not isinstance(outcome, Proven):
            return outcome
        principal, before = Principal(outcome.user), self.principal
        if before is not None and before != principal:
            message = f"Cannot change principals during re-authentication from User.{before.name}: User.{principal.name}"
            raise Rejected(f"{before} renews its session as {principal}", message)
        self._begin_session(outcome)
        self._listener.counts["successful_authentication" if before is None else "successful_reauthentication"] += 1
        self.principal, self._mechanism, self._is_raw = principal, None, False
        client.logged_in(principal)
        return outcome.reply

    def _begin_session(self, proven: Proven) -> None:
        self._cancel_timeout()
        limits = [self._session_ms or None]
        if proven.expires_ms is not None:
            limits.append(max(1, proven.expires_ms - self._clock.wall_ms()))
        if lifetime_ms := min(filter(None, limits), default=0):  # The shorter limit; 0 if there is none.
            now = self._clock.monotonic_ms()
            self._ends_ms = now + min(lifetime_ms, SESSION_MS_MAX)
            self._renewable_ms = now if self.principal is None else now + min(RENEW_EVERY_MS, lifetime_ms // 2)

    def _reason_of(self, error: Rejected) -> str:
        return f"{self._mechanism_name} with {error}"

    def _cancel_timeout(self) -> None:
        if self._deadline is not None:
            self._deadline.cancel()

    def _on_timeout(self) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._count_failure()
        self._end(_Failure(f"the client has not logged in within {LOGIN_MS} ms"))

    def _fail(self, failure: _Failure) -> None:
        """Close the connection after a delay, which slows down password guessing."""
        self._cancel_timeout()
        self._count_failure()
        delay_ms = self._broker.config.value("connection.failed.authentication.delay.ms")
        reason, response = str(failure), failure.response
        self._timer = self._call_in(delay_ms, lambda: self._end(_Failure(reason, response)))

    def _count_failure(self) -> None:
        self._listener.counts["failed_authentication" if self.principal is None else "failed_reauthentication"] += 1

    def _end(self, failure: _Failure) -> None:
        if self._client is not None:
            self._client.abort(f"failed authentication: {failure}", last_words=failure.response)

    def _call_in(self, delay_ms: int, callback: Callable[[], None]) -> Timer:
        return self._clock.call_at(self._clock.monotonic_ms() + delay_ms, callback)


def _framed(received: Received, response: Response) -> list[Buffer]:
    return framed(received.response_header, response, received.response_version)


def _token_bytes(frame: bytes) -> int:
    """Return the length of the token in a SaslAuthenticate frame without decoding tagged fields; 0 for other frames."""
    key, version, _ = peek_api(frame)
    if key != ApiKey.SASL_AUTHENTICATE:
        return 0
    _, position = decode_request_header(frame, None)
    if not SaslAuthenticateRequest.is_flexible(version):
        return int.from_bytes(frame[position : position + 4])
    try:
        # The length follows the header's count of tagged fields.
        return read_uvarint(frame, position + 1)[0] if frame[position] == 0 else 0
    except (IndexError, LongNumber):
        return 0
