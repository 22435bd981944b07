"""Validates signed OAUTHBEARER tokens (RFC 7628, KIP-768): JWTs signed with a key from the identity provider's JWKS.

PyJWT checks the signature, times, audience and issuer, and an unsigned token is never accepted. The JWKS is read in a background
thread when a login finds it stale or lacking its key; that login waits for at most `WAIT_MS`. The cached keys stay in use while
their source fails. This corresponds to Kafka's ``BrokerJwtValidator``.
"""

import json
from dataclasses import dataclass
from typing import Any, NamedTuple

import jwt
from tinykraft_wire.client.access_tokens import read_url

from tinykraft.clock.port import Clock
from tinykraft.network.background_job import BackgroundJob
from tinykraft.sasl.bearer import INVALID_TOKEN, BearerExchange
from tinykraft.sasl.mechanisms import Proven, Rejected

WAIT_MS = 3000
# Anybody can name an unknown key, so the JWKS is read at most this often. It is also the refresh interval of a file.
READ_EVERY_MS = 1000
KEYS_MAX = 100
# The allowed algorithms by key type. Shared secrets are excluded, since anybody who can read the JWKS could then sign.
ALGORITHMS = {
    "RSA": ("RS256", "RS384", "RS512", "PS256", "PS384", "PS512"),
    "EC": ("ES256", "ES384", "ES512"),
    "OKP": ("EdDSA",),
}


class Key(NamedTuple):
    key_id: str | None
    algorithms: tuple[str, ...]
    public_key: Any

    def bound_to(self, algorithm: str) -> Any:
        """Return the key that verifies with this algorithm. Raises InvalidAlgorithmError if the JWKS does not allow that."""
        if algorithm not in self.algorithms:
            raise jwt.InvalidAlgorithmError
        # A PyJWT that was installed without our extra may be older than 2.16, and takes the key as it is.
        return jwt.Key.load(self.public_key, algorithm) if hasattr(jwt, "Key") else self.public_key


class KeySet:
    """The JWKS at a URL. Raises OSError or ValueError if it is a file that cannot be used."""

    def __init__(self, url: str, refresh_ms: int, clock: Clock) -> None:
        self._url = url
        self._clock = clock
        self._keys: tuple[Key, ...] = ()
        self._job = BackgroundJob("read the JWKS of sasl.oauthbearer.jwks.endpoint.url", self._read)
        self._asked_ms = clock.monotonic_ms()  # When the last read of the JWKS began.
        if url.startswith("file:"):
            self._refresh_ms = READ_EVERY_MS
            self._read()
        else:
            self._refresh_ms = max(refresh_ms, READ_EVERY_MS)
            self._job.start()
        # The last keys that `find` has seen, and when they were requested. A successful read shows as a new tuple.
        self._noticed: tuple[Key, ...] = self._keys
        self._fresh_ms = self._asked_ms

    def find(self, key_id: object, since_ms: int) -> list[Key] | None:
        """Return the keys that match `key_id`, or None while a login that began at `since_ms` should wait for newer ones."""
        now, is_reading = self._clock.monotonic_ms(), self._job.is_running
        keys = self._keys
        if keys is not self._noticed:
            self._noticed, self._fresh_ms = keys, self._asked_ms
        found = [key for key in keys if key_id in (None, key.key_id)]
        if (found and now - self._fresh_ms < self._refresh_ms) or now - since_ms >= WAIT_MS:  # Fresh keys, or waited long enough.
            return found
        if is_reading:
            return None
        if self._asked_ms > since_ms:  # A read began after this login did, and has ended: waiting brings no newer keys.
            return found
        if now - self._asked_ms < READ_EVERY_MS:  # Too soon for another read: use stale keys if any match, or else wait.
            return found or None
        self._asked_ms = max(now, since_ms + 1)  # Always after the start of the login, for the check above.
        self._job.start()
        return None

    def _read(self) -> None:
        document = json.loads(read_url(self._url))
        entries = document.get("keys") if isinstance(document, dict) else None
        keys = tuple(filter(None, map(_key_of, entries[:KEYS_MAX]))) if isinstance(entries, list) else ()
        if not keys:
            raise ValueError('it has no RSA, EC or OKP key for signatures under "keys"')
        self._keys = keys


def _key_of(entry: Any) -> Key | None:
    """Convert a JWKS entry. Return None if it cannot verify signatures; providers also list keys for encryption."""
    try:
        algorithms = tuple(algorithm for algorithm in ALGORITHMS[entry["kty"]] if entry.get("alg", algorithm) == algorithm)
        if not algorithms or entry.get("use", "sig") != "sig":
            return None
        # "d" is the private part of a key. Without it PyJWT builds a public key, which is what verification needs.
        return Key(entry.get("kid"), algorithms, jwt.PyJWK({name: entry[name] for name in entry if name != "d"}).key)
    except (KeyError, TypeError, ValueError, jwt.PyJWTError):
        return None


@dataclass(frozen=True)
class Expectations:
    """What a listener demands of a token. Without `audiences` it must name none; without `issuer` it may name any."""

    keys: KeySet
    audiences: tuple[str, ...]
    issuer: str
    clock_skew_s: int
    user_claim: str


class BearerMechanism(BearerExchange):
    def __init__(self, expected: Expectations, clock: Clock) -> None:
        self._expected = expected
        self._clock = clock
        self._since_ms: int | None = None  # When this login first tried to validate its token.

    def _validate(self, token: bytes) -> Proven | None:
        try:
            return self._check(token)
        except (jwt.PyJWTError, ValueError, TypeError, OverflowError, RecursionError) as error:
            # The name of the error is enough, and its text may quote the token.
            raise Rejected(f"an invalid token ({type(error).__name__})", INVALID_TOKEN) from None

    def _check(self, token: bytes) -> Proven | None:
        if self._since_ms is None:
            self._since_ms = self._clock.monotonic_ms()
        header = jwt.get_unverified_header(token)
        if not any(header.get("alg") in family for family in ALGORITHMS.values()):
            raise jwt.InvalidAlgorithmError
        keys = self._expected.keys.find(header.get("kid"), self._since_ms)
        if keys is None:
            return None
        failure: jwt.PyJWTError = jwt.InvalidKeyError()
        for key in keys:
            try:
                return self._decode(token, key, header["alg"])
            except (jwt.InvalidSignatureError, jwt.InvalidAlgorithmError) as error:
                failure = error
        raise failure

    def _decode(self, token: bytes, key: Key, algorithm: str) -> Proven:
        expected = self._expected
        claims = jwt.decode(
            token,
            key.bound_to(algorithm),
            [algorithm],
            options={"require": ["exp", "iat", expected.user_claim]},
            audience=expected.audiences or None,
            issuer=expected.issuer or None,
            leeway=expected.clock_skew_s,
        )
        user = claims[expected.user_claim]
        # A name goes into requests and logs: it must be text that can be encoded.
        if not isinstance(user, str) or not user.strip() or not user.isprintable():
            raise jwt.MissingRequiredClaimError(expected.user_claim)
        return Proven(user.strip(), expires_ms=int(float(claims["exp"]) * 1000))
