"""OAUTHBEARER with unsigned JWTs (KIP-255), which is Kafka's default and is meant for tests: anybody can make such a token.

Like Kafka, it refuses a token that has a signature, and ignores `nbf`, `aud` and `iss`. `listeners` decides whether a listener
may use it. It follows Kafka's ``OAuthBearerUnsecuredValidatorCallbackHandler`` and ``OAuthBearerUnsecuredJws``.
"""

import base64
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from tinykraft.clock.port import Clock
from tinykraft.config.setting import ConfigError, Setting
from tinykraft.sasl.bearer import BearerExchange
from tinykraft.sasl.mechanisms import Proven, Rejected

# The user name is limited, because it goes into logs and forwarded requests.
USER_CHARACTERS_MAX = 1024
# Kafka fails a login whose session is too long for 64 bits of nanoseconds.
_SESSION_MS_MAX = 2**63 // 1_000_000
_CLOCK_SKEW = Setting("unsecuredValidatorAllowableClockSkewMs", "int", 0, "How far the client's clock may differ.", low=0)
_UNSIGNED_JWT = re.compile(rb"([-\w]+)\.([-\w]+)\.")  # `HEADER.PAYLOAD.` in base64url, with an empty signature.
_SCOPES = re.compile(r"[ !#-\[\]-~]*")  # Printable ASCII except the double quote and the backslash.


@dataclass(frozen=True)
class ValidatorOptions:
    user_claim: str
    scope_claim: str
    required_scopes: tuple[str, ...]
    clock_skew_ms: int

    @classmethod
    def of(cls, options: Mapping[str, str]) -> "ValidatorOptions":
        """Read the `unsecuredValidator*` options of a JAAS entry. Raises ConfigError if one is invalid."""
        given = {name: value.strip() for name, value in options.items() if value.strip()}
        scopes = given.get("unsecuredValidatorRequiredScope", "")
        if not _SCOPES.fullmatch(scopes):
            raise ConfigError(
                f"unsecuredValidatorRequiredScope={scopes} is not allowed: "
                "it takes scopes of printable ASCII without quotes and backslashes, with spaces between them"
            )
        return cls(
            given.get("unsecuredValidatorPrincipalClaimName", "sub"),
            given.get("unsecuredValidatorScopeClaimName", "scope"),
            tuple(scopes.split()),
            _CLOCK_SKEW.parse(_CLOCK_SKEW.normalized(given.get(_CLOCK_SKEW.name, "0"))),
        )


class UnsignedMechanism(BearerExchange):
    """One login with an unsigned token. `session_ms` is the listener's limit for a session, or 0."""

    # Replaces the base class's pattern (authorization id, then key-value pairs): Kafka takes only ASCII here, and no escapes.
    _message = re.compile(rb"n,(?:a=([^\0=,\x80-\xff]+))?,\x01((?:[A-Za-z]+=[ -~\t\r\n]+\x01)*)\x01")

    def __init__(self, options: ValidatorOptions, clock: Clock, session_ms: int) -> None:
        self._session_ms = session_ms
        self._options = options
        self._clock = clock

    def _validate(self, token: bytes) -> Proven:
        parts = _UNSIGNED_JWT.fullmatch(token)
        try:
            if parts is None or _decode(parts[1]).get("alg") != "none":
                raise Rejected("a token that is not an unsigned JWT; signed ones need sasl.oauthbearer.jwks.endpoint.url")
            claims = _decode(parts[2])
            expires_ms = self._expiry_of(claims)
        except (ValueError, OverflowError, RecursionError):
            raise Rejected("a malformed token") from None
        user = claims.get(self._options.user_claim)
        if not isinstance(user, str) or not user.strip() or not user.isprintable() or len(user) > USER_CHARACTERS_MAX:
            raise Rejected(f"a token without a valid user name in its claim {self._options.user_claim!r}")
        self._check_scope(claims.get(self._options.scope_claim, []))
        return Proven(user, expires_ms=expires_ms)

    def _expiry_of(self, claims: Mapping[str, Any]) -> int:
        now, skew = self._clock.wall_ms(), self._options.clock_skew_ms
        expires_ms = _time_ms(claims, "exp")
        issued_ms = _time_ms(claims, "iat") if "iat" in claims else 0
        if issued_ms > now + skew:
            raise Rejected(f"a token that is issued in the future; check the clocks, or set {_CLOCK_SKEW.name}")
        if expires_ms <= max(now - skew, issued_ms):
            raise Rejected("a token that has expired")
        if not self._session_ms and expires_ms - now > _SESSION_MS_MAX:
            raise Rejected("a token that lasts for centuries; give its claim 'exp' in seconds, not in milliseconds")
        return expires_ms

    def _check_scope(self, claim: object) -> None:
        # Kafka takes a string for a single scope, even if it has spaces.
        scopes = [claim] if isinstance(claim, str) else claim
        if not isinstance(scopes, list):
            raise Rejected("a token whose scope is neither a string nor a list")
        if not set(self._options.required_scopes) <= {str(scope).strip() for scope in scopes}:
            required = ", ".join(self._options.required_scopes)
            client_message = f'{{"status":"insufficient_scope", "scope":"[{required}]"}}'
            raise Rejected(f"a token that lacks one of the scopes {required}", client_message)


def _decode(part: bytes) -> dict[str, Any]:
    """Return the members of a JWT's header or payload. Raises ValueError if it is not a JSON object in base64url."""
    # `int` raises ValueError for NaN and Infinity, which are not JSON.
    members = json.loads(base64.urlsafe_b64decode(part + b"=="), parse_constant=int)  # Excess padding is ignored.
    if not isinstance(members, dict):
        raise ValueError("not a JSON object")
    return {name: _as_in_kafka(value) for name, value in members.items()}


def _as_in_kafka(value: object) -> object:
    """Kafka reads true, false and null as these words, and an object as an empty string."""
    if value is None or isinstance(value, bool):
        return json.dumps(value)
    return "" if isinstance(value, dict) else value


def _time_ms(claims: Mapping[str, Any], name: str) -> int:
    seconds = claims.get(name)
    if not isinstance(seconds, int | float):
        raise Rejected(f"a token without a number in its claim {name!r}")
    return round(seconds * 1000)
