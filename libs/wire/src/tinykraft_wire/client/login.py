"""The client's side of Kafka's SASL mechanisms: PLAIN (RFC 4616), SCRAM (RFC 5802) and OAUTHBEARER (RFC 7628).

A mechanism is a generator that yields the client's tokens and is sent the broker's; `SaslLogin.steps` puts them into requests for
`exchange`. One object serves any number of connections. No `repr` or error contains a secret.
"""

import base64
import hmac
import re
from abc import ABC, abstractmethod
from collections.abc import Callable, Generator, Mapping
from dataclasses import dataclass, field

from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed, LoginSteps
from tinykraft_wire.client.scram import ITERATIONS_MIN, SCRAMS, escape_name
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.sasl_authenticate import SaslAuthenticateRequest, SaslAuthenticateResponse
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest, SaslHandshakeResponse

PLAIN, OAUTHBEARER = "PLAIN", "OAUTHBEARER"
MECHANISMS = (PLAIN, *SCRAMS, OAUTHBEARER)
# Eight times Kafka's maximum. Without a limit, a malicious broker could make the client compute for minutes.
ITERATIONS_ACCEPTED_MAX = 1 << 17
_BASE64 = rb"(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{3}=|[A-Za-z0-9+/]{2}==)?"
_SERVER_FIRST = re.compile(rb"r=(?P<nonce>[^,]+),s=(?P<salt>%b),i=(?P<iterations>[0-9]{1,9})(?:,.*)?" % _BASE64, re.DOTALL)
Tokens = Generator[bytes, bytes, None]


class SaslLogin(ABC):
    """The base of the SASL mechanisms, which sends their tokens in Kafka's requests. See Java's ``SaslClientAuthenticator``."""

    mechanism: str

    @abstractmethod
    def tokens(self) -> Tokens: ...

    def steps(self) -> LoginSteps:
        """Yield the requests of one login, receive their responses, and return the session's lifetime in ms."""
        handshake = yield SaslHandshakeRequest(mechanism=self.mechanism)
        assert isinstance(handshake, SaslHandshakeResponse)
        if handshake.error_code == ErrorCode.UNSUPPORTED_SASL_MECHANISM:
            raise LoginFailed(f"sasl.mechanism={self.mechanism} is not enabled there, only {', '.join(handshake.mechanisms)}")
        if handshake.error_code != ErrorCode.NONE:
            raise LoginFailed("the listener expects no login; check security.protocol and the port")
        tokens = self.tokens()
        token = next(tokens)
        while True:
            reply = yield SaslAuthenticateRequest(auth_bytes=token)
            assert isinstance(reply, SaslAuthenticateResponse)
            if reply.error_code != ErrorCode.NONE:
                raise LoginFailed(reply.error_message or f"Authentication failed with error {reply.error_code}")
            try:
                token = tokens.send(bytes(reply.auth_bytes))
            except StopIteration:
                return reply.session_lifetime_ms


@dataclass
class PlainLogin(SaslLogin):
    """SASL/PLAIN, which sends the password in clear text, and so should be used with TLS."""

    username: str
    password: str = field(repr=False)
    mechanism = PLAIN

    def tokens(self) -> Tokens:
        yield f"\0{self.username}\0{self.password}".encode(errors="surrogateescape")


@dataclass
class ScramLogin(SaslLogin):
    """SASL/SCRAM, in which both sides prove that they know the password. `nonce` returns random letters and digits."""

    mechanism: str
    username: str
    password: str = field(repr=False)
    nonce: Callable[[], str] = field(repr=False)
    # Caches ((salt, iterations), salted password). Deriving it is slow, and all brokers send the same salt and iterations.
    _salted: tuple[tuple[bytes, int], bytes] | None = field(default=None, init=False, repr=False)

    def tokens(self) -> Tokens:
        # RFC 5802's attributes: n is the user, r the nonce, c the channel binding, p the client's proof, and v the broker's.
        scram = SCRAMS[self.mechanism]
        nonce = self.nonce()
        client_first = f"n={escape_name(self.username)},r={nonce}".encode(errors="surrogateescape")
        server_first = yield b"n,," + client_first  # "n,," is the GS2 header that declines channel binding
        challenge = _SERVER_FIRST.fullmatch(server_first)
        if challenge is None or not challenge["nonce"].startswith(nonce.encode()):
            raise LoginFailed("the broker's challenge does not follow SCRAM")
        salted = self._salted_password(base64.b64decode(challenge["salt"]), int(challenge["iterations"]))
        client_final = b"c=biws,r=" + challenge["nonce"]  # "biws" is the GS2 header in base64
        auth_message = b",".join((client_first, server_first, client_final))
        server_final = yield client_final + b",p=" + base64.b64encode(scram.proof(salted, auth_message))
        expected = b"v=" + base64.b64encode(scram.sign(scram.server_key(salted), auth_message))
        if not hmac.compare_digest(server_final.partition(b",")[0], expected):
            raise LoginFailed("the broker has not proved that it knows the password")

    def _salted_password(self, salt: bytes, iterations: int) -> bytes:
        if not ITERATIONS_MIN <= iterations <= ITERATIONS_ACCEPTED_MAX:
            raise LoginFailed(f"the broker asks for {iterations} iterations, not {ITERATIONS_MIN} to {ITERATIONS_ACCEPTED_MAX}")
        cache = self._salted
        if cache is None or cache[0] != (salt, iterations):
            cache = self._salted = (salt, iterations), SCRAMS[self.mechanism].salted_password(self.password, salt, iterations)
        return cache[1]


@dataclass
class BearerLogin(SaslLogin):
    """SASL/OAUTHBEARER. `token` returns the current access token without blocking, or None if there is none."""

    token: Callable[[], str | None] = field(repr=False)
    extensions: Mapping[str, str] = field(default_factory=dict)
    mechanism = OAUTHBEARER

    def tokens(self) -> Tokens:
        token = self.token()
        if token is None:
            raise ConnectionFailed("there is no access token yet")
        pairs = "".join(f"{name}={value}\x01" for name, value in {"auth": f"Bearer {token}", **self.extensions}.items())
        error_reply = yield f"n,,\x01{pairs}\x01".encode()  # the GS2 header and the pairs, separated by \x01
        if error_reply:  # the broker fails the login only after the client has acknowledged the error with \x01
            yield b"\x01"
            raise LoginFailed("the broker does not accept the access token")
