"""Defines the broker's interface of a SASL mechanism, and implements PLAIN (RFC 4616) and SCRAM (RFC 5802).

One object checks one login, which costs microseconds, since the client computes SCRAM's slow hash. Clients get Kafka's error
messages, which do not distinguish an unknown user from a wrong password. The log gets the reason, but a name only if that user
exists, because people type passwords into the wrong field. Kafka's equivalents are ``PlainSaslServer`` and ``ScramSaslServer``.
"""

import base64
import binascii
import hashlib
import hmac
import logging
import re
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple, Protocol

from tinykraft_wire.client.scram import ITERATIONS_MIN, Scram, unescape_name
from tinykraft_wire.protocol.messages.metadata_records import UserScramCredentialRecord

from tinykraft.clock.randomness import Randomness
from tinykraft.config.setting import Password

log = logging.getLogger("tinykraft.connection")
STRICT_SCRAM = "sasl.scram.strict.enable"
WARNINGS_MAX = 1000
OTHER_IDENTITY = "Authentication failed: Client requested an authorization id that is different from username"
# The largest SCRAM message. A login holds parts of the first one in memory until the second arrives.
SCRAM_MESSAGE_BYTES_MAX = 4096
SASL_NAME = rb"(?:[^\0=,]|=2C|=3D)+"  # A user name, in which "," and "=" are escaped as =2C and =3D.
_NONCE = rb"[\x21-\x2b\x2d-\x7e]+"  # Printable ASCII except the comma.
_EXTENSIONS = rb"(?:,(?!p=)[A-Za-z]+=[^\0,]+)*"  # Any further `,key=value` pairs, up to the proof.
# `n,[a=AUTHORIZATION_ID],n=USER,r=NONCE[,extensions]`. The client's proof covers `bare`, and `signed` of the final message.
_CLIENT_FIRST = re.compile(
    rb"n,(?:a=(?P<as>%b))?,(?P<bare>n=(?P<user>%b),r=(?P<nonce>%b)(?P<more>%b))" % (SASL_NAME, SASL_NAME, _NONCE, _EXTENSIONS)
)
# `c=CHANNEL_BINDING,r=NONCE[,extensions],p=PROOF`
_CLIENT_FINAL = re.compile(
    rb"(?P<signed>c=(?P<binding>[^,]*),r=(?P<nonce>%b)(?P<more>%b)),p=(?P<proof>[^,]*)" % (_NONCE, _EXTENSIONS)
)


class Proven(NamedTuple):
    """A successful login: the user, the broker's final token, and the wall time at which the credential expires."""

    user: str
    reply: bytes = b""
    expires_ms: int | None = None


class Rejected(Exception):
    """A failed login. `reason` is for the log, and `told` for the client, which otherwise gets "invalid credentials"."""

    def __init__(self, reason: str, told: str | None = None) -> None:
        super().__init__(reason)
        self.told = told


class Mechanism(Protocol):
    """The broker's side of one SASL login."""

    def evaluate(self, token: bytes) -> bytes | Proven | None:
        """Return the next challenge, the result, or None to be called again soon with the same token. Raises Rejected."""


class PlainMechanism:
    """Checks a SASL/PLAIN login against `passwords`, which come from the JAAS configuration."""

    def __init__(self, passwords: Mapping[str, Password]) -> None:
        self._passwords = passwords

    def evaluate(self, token: bytes) -> Proven:
        parts = token.split(b"\0", 4)  # Authorization id, user name, password; a fourth part is an error.
        if len(parts) != 3:
            raise Rejected("a malformed message", f"Invalid SASL/PLAIN response: expected 3 tokens, got {min(len(parts), 4)}")
        acts_as, name, password = parts
        for what, given in (("username", name), ("password", password)):
            if not given:
                raise Rejected(f"no {what}", f"Authentication failed: {what} not specified")
        user = name.decode(errors="surrogateescape")
        known = self._passwords.get(user)
        # Hashes have a fixed length, so the time of the comparison reveals nothing about the password.
        expected = hashlib.sha256((known.value if known else "").encode(errors="surrogateescape")).digest()
        if not hmac.compare_digest(hashlib.sha256(password).digest(), expected) or not known:
            reason = f"a wrong password for user {user!r}" if known else "an unknown user"
            raise Rejected(reason, "Authentication failed: Invalid username or password")
        if acts_as not in (b"", name):
            raise Rejected(f"user {user!r} asks to act as another", OTHER_IDENTITY)
        return Proven(user)


class Incompatibility(NamedTuple):
    """Why Kafka 4 refuses a SCRAM login that may have the right password. `told` is as in `Rejected`."""

    cause: str
    fix: str
    told: str | None = None


class ScramPolicy:
    """Whether a listener refuses the logins that Kafka 4 refuses, or warns of them, once for each user and cause."""

    def __init__(self, is_strict: bool = False) -> None:
        self._is_strict = is_strict
        self._warned: set[tuple[str, str]] = set()

    def enforce(self, user: str, found: list[Incompatibility]) -> None:
        """Raise Rejected if the listener is strict and anything was found."""
        if self._is_strict and found:
            cause, fix, told = found[0]
            raise Rejected(f"a login of user {user!r} that Apache Kafka 4 refuses ({STRICT_SCRAM}=true): {cause}; {fix}", told)

    def warn(self, user: str, found: list[Incompatibility]) -> None:
        """Log each incompatibility once. Call this only after a proven password, or anybody could use up `WARNINGS_MAX`."""
        for cause, fix, _ in found:
            if (user, cause) not in self._warned and len(self._warned) < WARNINGS_MAX:
                self._warned.add((user, cause))
                text = "Apache Kafka 4 would refuse the SCRAM login of user %r: %s; %s. Set %s=true to refuse it here too"
                log.warning(text, user, cause, fix, STRICT_SCRAM)


class ScramMechanism:
    """Checks a SCRAM login. `credential_of` looks a user up in the metadata. The logins of a listener share its `policy`."""

    def __init__(
        self,
        scram: Scram,
        credential_of: Callable[[str], UserScramCredentialRecord | None],
        randomness: Randomness,
        policy: ScramPolicy | None = None,
    ) -> None:
        self._policy = policy or ScramPolicy()
        self._incompatibilities: list[Incompatibility] = []
        self._scram = scram
        self._credential_of = credential_of
        self._randomness = randomness
        self._credential: UserScramCredentialRecord | None = None
        self._nonces: tuple[bytes, ...] = ()
        self._first_messages = b""
        self._first_extensions = 0

    def evaluate(self, token: bytes) -> bytes | Proven:
        if len(token) > SCRAM_MESSAGE_BYTES_MAX:
            raise Rejected(f"a message of more than {SCRAM_MESSAGE_BYTES_MAX} bytes")
        return self._challenge(token) if self._credential is None else self._verify(token, self._credential)

    def _challenge(self, token: bytes) -> bytes:
        found = _CLIENT_FIRST.fullmatch(token)
        if found is None:
            raise Rejected("a malformed first message")
        if b",tokenauth=true" in found["more"].lower():
            raise Rejected("a delegation token, which this broker does not support")
        credential = self._credential_of(unescape_name(found["user"].decode(errors="surrogateescape")))
        if credential is None or credential.iterations < ITERATIONS_MIN:
            raise Rejected("a user without a password for this mechanism")
        if found["as"] not in (None, found["user"]):
            raise Rejected(f"user {credential.name!r} asks to act as another", OTHER_IDENTITY)
        self._incompatibilities += _incompatibilities_of_first(found)
        self._policy.enforce(credential.name, self._incompatibilities)
        nonce = found["nonce"] + self._randomness.uuid4().hex.encode()
        # The final message may have either nonce: librdkafka before 2.6.1 prepends its own nonce a second time.
        self._credential, self._nonces = credential, (nonce, found["nonce"] + nonce)
        challenge = b"r=%b,s=%b,i=%d" % (nonce, base64.b64encode(credential.salt), credential.iterations)
        self._first_messages = found["bare"] + b"," + challenge
        self._first_extensions = found["more"].count(b",")
        return challenge

    def _verify(self, token: bytes, credential: UserScramCredentialRecord) -> Proven:
        found = _CLIENT_FINAL.fullmatch(token)
        if found is None or found["nonce"] not in self._nonces:
            raise Rejected("a final message that is malformed, or of another login")
        try:
            proof = base64.b64decode(found["proof"], validate=True)
        except binascii.Error:
            raise Rejected("a proof that is not base64") from None
        auth_message = self._first_messages + b"," + found["signed"]
        if not self._scram.is_proof(proof, credential.stored_key, auth_message):
            raise Rejected(f"a wrong password for user {credential.name!r}")
        self._incompatibilities += _incompatibilities_of_final(found, self._nonces[0], self._first_extensions)
        self._policy.enforce(credential.name, self._incompatibilities)
        self._policy.warn(credential.name, self._incompatibilities)
        return Proven(credential.name, b"v=" + base64.b64encode(self._scram.sign(credential.server_key, auth_message)))


def _incompatibilities_of_first(message: re.Match[bytes]) -> Iterator[Incompatibility]:
    if not message["user"].isascii():
        yield Incompatibility("the user name is not ASCII", "create a user with an ASCII name")
    if not message["more"].isascii():
        yield Incompatibility("an extension is not ASCII", "leave the extension out")
    # Kafka compares the escaped authorization id with the unescaped name.
    if b"=" in (message["as"] or b""):
        yield Incompatibility("the authorization id has a comma or an equals sign", "send no authorization id", OTHER_IDENTITY)


def _incompatibilities_of_final(message: re.Match[bytes], nonce: bytes, first_extensions: int) -> Iterator[Incompatibility]:
    if message["nonce"] != nonce:
        yield Incompatibility("the client sends its nonce twice", "upgrade its librdkafka to 2.6.1 or later")
    # Kafka checks the proof against messages that it rebuilds. It takes the extensions of the first from a hash map, so their
    # order is right only by chance. It drops those of the final message, and encodes the channel binding again.
    if first_extensions > 1:
        yield Incompatibility("the first message has several extensions, whose order Kafka loses", "send at most one")
    if message["more"]:
        yield Incompatibility("the final message has an extension", "leave the extension out")
    if not _is_canonical_base64(message["binding"]):
        yield Incompatibility("the channel binding is not canonical base64", "send the GS2 header in base64, as in c=biws")


def _is_canonical_base64(text: bytes) -> bool:
    try:
        return base64.b64encode(base64.b64decode(text)) == text
    except binascii.Error:
        return False
