"""Authenticates requests by short-lived tokens (JWT, RFC 7519), which the web service signs and every service verifies offline.

A token is valid until it expires or is revoked (`revocations.py`). Accounts, passwords and authorization are up to each service.
"""

import time
from dataclasses import dataclass
from dataclasses import field as dataclass_field
from datetime import UTC, datetime, timedelta
from functools import cache, lru_cache
from pathlib import Path
from typing import Any, ClassVar

import jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey, Ed25519PublicKey
from cryptography.hazmat.primitives.serialization import load_pem_public_key
from drf_spectacular.extensions import OpenApiAuthenticationExtension
from rest_framework.authentication import BaseAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request
from rest_framework.serializers import Serializer

from servicekit.rest import revocations
from servicekit.rest.fields import IdInputField, parse_id
from servicekit.rest.problems import FieldForbidden
from servicekit.runtime import environment

ALGORITHM = "EdDSA"
ISSUER = "board"
KEYWORD = "Bearer"
KEY_VARIABLE = "TOKEN_PUBLIC_KEY_FILE"
CLOCK_SKEW = timedelta(seconds=30)  # How far the clocks of two machines may be apart.
# The size of the cache of verified tokens. A page sends its token several times, and verifying costs more than most queries.
VERIFIED_MAX = 512


@dataclass(frozen=True)
class Caller:
    """`request.user` of a request with a valid token. There is no table behind it."""

    id: int
    name: str
    is_staff: bool = False
    # Whether the rate limits on posting apply. They do to members, but not to tokens that the operator made.
    is_limited: bool = False
    # How often the account's tokens had been revoked when this one was signed.
    generation: int = 0
    # When the token was signed, as Unix time. `sign` ignores it.
    issued_at: int = dataclass_field(default=0, compare=False)
    is_authenticated: ClassVar[bool] = True  # Read by DRF's permission classes.


def sign(caller: Caller, private_key: Ed25519PrivateKey, lifetime: timedelta) -> str:
    now = datetime.now(UTC)
    claims = {
        "iss": ISSUER,
        "sub": str(caller.id),
        "name": caller.name,
        "staff": caller.is_staff,
        "limited": caller.is_limited,
        "generation": caller.generation,
        "iat": now,
        "exp": now + lifetime,
    }
    return jwt.encode(claims, jwt.Key.load(private_key, ALGORITHM))


def verify(token: str | bytes, key: Ed25519PublicKey) -> Caller:
    """Return the caller in a valid token. Raises AuthenticationFailed with the code `token_expired` or `token_invalid`."""
    return _read(token, key)[0]


def _read(token: str | bytes, key: Ed25519PublicKey) -> tuple[Caller, int]:
    """Verify a token, and return its caller and its expiry as Unix time."""
    try:
        claims = jwt.decode(
            token,
            jwt.Key.load(key, ALGORITHM),
            [ALGORITHM],
            issuer=ISSUER,
            leeway=CLOCK_SKEW,
            # A service whose clock is behind must not refuse every token; `exp` bounds them.
            options={"require": ["iss", "sub", "iat", "exp"], "verify_iat": False},
        )
    except jwt.ExpiredSignatureError as error:
        raise AuthenticationFailed("the token has expired; log in again", "token_expired") from error
    except jwt.InvalidTokenError as error:
        raise AuthenticationFailed(f"the token is not valid: {error}", "token_invalid") from error
    user_id, name, is_staff = parse_id(claims["sub"]), claims.get("name"), claims.get("staff")
    if user_id is None or not isinstance(name, str) or not isinstance(is_staff, bool):
        raise AuthenticationFailed("the token is not valid: sub, name or staff has another type", "token_invalid")
    # Tokens of earlier releases have neither.
    is_limited, generation = claims.get("limited", False), claims.get("generation", 0)
    if not isinstance(is_limited, bool) or not isinstance(generation, int):
        raise AuthenticationFailed("the token is not valid: limited or generation has another type", "token_invalid")
    issued_at = int(claims["iat"]) if isinstance(claims["iat"], int | float) else 0
    return Caller(user_id, name, is_staff, is_limited, generation, issued_at), int(claims["exp"])


@lru_cache(VERIFIED_MAX)
def _read_cached(token: bytes) -> tuple[Caller, int]:
    return _read(token, public_key())


def _read_unexpired(token: bytes) -> tuple[Caller, int]:
    """Verify a token, using the cached result until the token expires."""
    caller, expires = _read_cached(token)
    return (caller, expires) if time.time() < expires else _read(token, public_key())


@cache
def public_key() -> Ed25519PublicKey:
    """Return the key in TOKEN_PUBLIC_KEY_FILE, which is read once. The process exits if the key is missing or invalid."""
    path = environment.text(KEY_VARIABLE)
    allowed = "the path of a PEM file with an Ed25519 public key"
    try:
        key = load_pem_public_key(Path(path).read_bytes())
    except OSError as error:
        environment.refuse(KEY_VARIABLE, path, f"{allowed}; {error.strerror}")
    except ValueError:
        key = None
    if not isinstance(key, Ed25519PublicKey):
        environment.refuse(KEY_VARIABLE, path, f"{allowed}; the file holds something else")
    return key


class _RevocationsUnknown(AuthenticationFailed):
    """The token is not accepted now, but its owner should keep it."""

    status_code = 503
    default_code = "unavailable"
    default_detail = "Valkey has not yet said which tokens are revoked; try again when Valkey and web's worker run"
    wait = revocations.INTERVAL_SECONDS  # It becomes the header Retry-After.


def caller_of_header(authorization: bytes) -> Caller | None:
    """Return who has sent this Authorization header, or None if it is empty. It does no I/O, so an event loop may call it.

    Raises AuthenticationFailed if the header is malformed, or if its token is invalid, expired or revoked.
    """
    keyword, _, token = authorization.partition(b" ")
    if not keyword:
        return None
    if keyword.lower() != KEYWORD.lower().encode() or not token.strip():
        raise AuthenticationFailed(f"the Authorization header must be: {KEYWORD} TOKEN", "token_malformed")
    caller, expires = _read_unexpired(token.strip())
    if not revocations.known.can_judge(expires - caller.issued_at):
        raise _RevocationsUnknown
    if revocations.known.is_revoked(caller.id, caller.generation, caller.issued_at):
        raise AuthenticationFailed("the token has been revoked; log in again", "token_revoked")
    return caller


class TokenAuthentication(BaseAuthentication):
    """`Authorization: Bearer TOKEN`. A request without the header is anonymous; one with a bad or revoked token is refused."""

    def authenticate(self, request: Request) -> tuple[Caller, None] | None:
        header = request.META.get("HTTP_AUTHORIZATION", "")  # DRF's `get_authorization_header` would copy all headers.
        caller = caller_of_header(header.encode("latin-1") if isinstance(header, str) else header)
        return None if caller is None else (caller, None)

    def authenticate_header(self, request: Request) -> str:
        """Return the header WWW-Authenticate of a 401 response."""
        return KEYWORD


class TokenScheme(OpenApiAuthenticationExtension):  # type: ignore[no-untyped-call]
    """How OpenAPI documents describe the above; drf-spectacular finds it by its base class."""

    target_class = TokenAuthentication
    name = "token"

    def get_security_definition(self, auto_schema: Any) -> dict[str, Any]:
        return {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}


def caller_of(request: Request) -> Caller:
    """Return the caller. Use it only in a view whose permission classes reject anonymous requests."""
    caller = reader_of(request)
    assert caller is not None, "the view lets anonymous requests in"
    return caller


def reader_of(request: Request) -> Caller | None:
    """Return the caller, or None if the request is anonymous."""
    caller: Any = request.user
    return caller if isinstance(caller, Caller) else None


def require_own_id(request: Request, field: str, user_id: int) -> None:
    """Raises FieldForbidden unless the id in `field` is the caller's: nobody acts for somebody else, not even staff."""
    caller = caller_of(request)
    if user_id != caller.id:
        problem = f"the token belongs to user {caller.id}, not {user_id}; send the token of the user who acts"
        raise FieldForbidden(field, problem, "not_caller")


class NewTextInput(Serializer[Any]):
    """The body of a new text. The token says who writes, so a body with `writer_id` gets 400."""

    # If the field were ignored like any unknown one, a text that names somebody else would appear under the caller's name.
    refused_fields: ClassVar[dict[str, str]] = {"writer_id": "the token says who writes; leave this field out"}


class EditInput(Serializer[Any]):
    """The body of an edit. A client may send back the text that it has fetched, which names its writer."""

    writer_id = IdInputField(required=False, allow_null=True, help_text="Optional. 403 unless it is the id of the token's user.")

    @classmethod
    def read(cls, request: Request) -> dict[str, Any]:
        """Return the body's valid fields without `writer_id`. Raises FieldForbidden if that is not the caller's."""
        given = cls(data=request.data)
        given.is_valid(raise_exception=True)
        fields = dict(given.validated_data)
        if (writer_id := fields.pop("writer_id", None)) is not None:
            require_own_id(request, "writer_id", writer_id)
        return fields


class HandOverInput(Serializer[Any]):
    writer_id = IdInputField(help_text="The account that gets the texts.")
