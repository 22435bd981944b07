"""Tests authentication by signed tokens (JWT) against the sample service, including the error for each kind of bad token.

`token(id)` and `client_of(id)` give a valid token and a test client for a user, signed with `private_key()`. `GET /v1/me` returns
the authenticated `Caller`. `is_limited` marks a token to which rate limits apply, and `generation` is a counter of the account
that grows when its tokens are revoked.
"""

import base64
import json
import time
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from django.http import HttpResponse
from django.test import Client
from redis import exceptions
from service_suite import client_of, private_key, token
from servicekit.rest import revocations
from servicekit.rest.fields import ID_MAX
from servicekit.rest.identity import Caller, public_key, reader_of, require_own_id, sign, verify
from servicekit.rest.problems import FieldForbidden

KIM = Caller(ID_MAX, "김철수", is_staff=True)  # A Korean name, to test text that is not ASCII.
HOUR = timedelta(hours=1)


def me(authorization: str | None) -> HttpResponse:
    headers = {"Authorization": authorization} if authorization is not None else {}
    return Client(raise_request_exception=False).get("/v1/me", headers=headers)


def refused(authorization: str | None) -> str:
    """Assert that the header gets a 401 response, and return its error code."""
    answer = me(authorization)
    assert answer.status_code == 401, answer.content
    assert answer["Content-Type"] == "application/problem+json"
    assert answer["WWW-Authenticate"] == "Bearer"
    code: str = answer.json()["code"]
    return code


def claims(**change: Any) -> dict[str, Any]:
    """Return valid claims with these changes. None removes a claim."""
    now = int(time.time())
    found = {"iss": "board", "sub": "7", "name": "kim", "staff": False, "iat": now, "exp": now + 60} | change
    return {name: value for name, value in found.items() if value is not None}


def test_valid_token_identifies_the_caller() -> None:
    answer = me(f"Bearer {sign(KIM, private_key(), HOUR)}")
    assert answer.json() == {"id": str(ID_MAX), "name": "김철수", "is_staff": True}
    assert me(f"bearer  {token(7)}").json()["id"] == "7"
    assert client_of(7).get("/v1/me").json()["is_staff"] is False


def test_request_without_a_token_gets_401() -> None:
    assert refused(None) == "not_authenticated"


@pytest.mark.parametrize("header", ["Bearer", "Bearer ", "Basic a2ltOnB3", "x"])
def test_malformed_authorization_header_gets_401(header: str) -> None:
    assert refused(header) == "token_malformed"


def test_expired_token_gets_the_code_token_expired() -> None:
    assert refused(f"Bearer {sign(KIM, private_key(), timedelta(minutes=-1))}") == "token_expired"


def test_a_token_that_was_accepted_still_expires(monkeypatch: pytest.MonkeyPatch) -> None:
    header = f"Bearer {sign(KIM, private_key(), timedelta(seconds=-1))}"
    monkeypatch.setattr("servicekit.rest.identity.CLOCK_SKEW", HOUR)
    assert me(header).status_code == 200
    monkeypatch.setattr("servicekit.rest.identity.CLOCK_SKEW", timedelta(0))
    assert refused(header) == "token_expired"


def test_clock_skew_is_tolerated() -> None:
    """A token is accepted for half a minute after its expiry, and however far its issue time lies in the future."""
    now = int(time.time())
    for times in ({"exp": now - 20}, {"iat": now + 3600, "exp": now + 3660}):
        assert me(f"Bearer {jwt.encode(claims(**times), jwt.Key.load(private_key(), 'EdDSA'))}").status_code == 200


@pytest.mark.parametrize(
    "change",
    [
        {"iss": "elsewhere"},
        {"iss": None},
        {"sub": None},
        {"sub": "kim"},
        {"sub": "0"},
        {"name": None},
        {"name": 7},
        {"staff": None},
        {"staff": "false"},
        {"exp": None},
        {"iat": None},
    ],
    ids=str,
)
def test_missing_or_wrong_claim_makes_the_token_invalid(change: dict[str, Any]) -> None:
    assert refused(f"Bearer {jwt.encode(claims(**change), jwt.Key.load(private_key(), 'EdDSA'))}") == "token_invalid"


def test_forged_tokens_are_rejected() -> None:
    """The forgeries use another key, no signature, the public key as an HMAC secret, a changed claim, and plain garbage."""
    public = private_key().public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)
    header, _, signature = token(7).split(".")
    changed = base64.urlsafe_b64encode(json.dumps(claims(staff=True)).encode()).decode().rstrip("=")
    forged = [
        sign(KIM, Ed25519PrivateKey.generate(), HOUR),
        jwt.encode(claims(), None, "none"),
        jwt.encode(claims(), jwt.Key.from_secret(public, "HS256")),
        f"{header}.{changed}.{signature}",
        "a.b.c",
        "\u00ff",
    ]
    assert {refused(f"Bearer {forged_token}") for forged_token in forged} == {"token_invalid"}


def test_invalid_token_is_rejected_even_where_none_is_required() -> None:
    """Treating it as anonymous would hide from the client that it has to renew its token."""
    assert Client().get("/v1/things", headers={"Authorization": "Bearer x"}).status_code == 401


@pytest.fixture
def no_key_is_known() -> Any:
    public_key.cache_clear()
    yield
    public_key.cache_clear()


@pytest.mark.usefixtures("no_key_is_known")
@pytest.mark.parametrize("content", [None, b"", b"no key", "another kind", "unset"])
def test_without_a_usable_key_the_process_ends(
    content: bytes | str | None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    path = tmp_path / "public.pem"
    if isinstance(content, bytes):
        path.write_bytes(content)
    elif content == "another kind":
        key = generate_private_key(SECP256R1()).public_key()
        path.write_bytes(key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    monkeypatch.setenv("TOKEN_PUBLIC_KEY_FILE", "" if content == "unset" else str(path))
    with pytest.raises(SystemExit):
        public_key()
    (line,) = capsys.readouterr().err.splitlines()
    assert line.startswith("TOKEN_PUBLIC_KEY_FILE=")


def test_a_token_keeps_every_property_of_its_caller_and_an_older_one_has_defaults() -> None:
    key, limited = private_key(), Caller(7, "kim", is_limited=True, generation=3)
    assert verify(sign(limited, key, HOUR), key.public_key()) == limited
    older = verify(jwt.encode(claims(iat=1234.5), jwt.Key.load(key, "EdDSA")), key.public_key())
    assert (older, older.is_limited, older.generation, older.issued_at) == (Caller(7, "kim"), False, 0, 1234)


@pytest.mark.parametrize(
    ("change", "code", "detail"),
    [
        (None, "token_malformed", "the Authorization header must be: Bearer TOKEN"),
        ({"exp": 1}, "token_expired", "the token has expired; log in again"),
        ({"iss": "elsewhere"}, "token_invalid", "the token is not valid: Invalid issuer"),
        ({"name": 7}, "token_invalid", "the token is not valid: sub, name or staff has another type"),
        ({"limited": 1}, "token_invalid", "the token is not valid: limited or generation has another type"),
        ({"generation": "1"}, "token_invalid", "the token is not valid: limited or generation has another type"),
        ({"generation": 2, "iat": 1234}, "token_revoked", "the token has been revoked; log in again"),
    ],
)
def test_401_response_names_the_cause(change: dict | None, code: str, detail: str, monkeypatch: pytest.MonkeyPatch) -> None:
    # The user id, the generation and the issue time.
    monkeypatch.setattr(revocations.known, "is_revoked", lambda *token: token == (7, 2, 1234))
    problem = me(
        "Bearer" if change is None else f"Bearer {jwt.encode(claims(**change), jwt.Key.load(private_key(), 'EdDSA'))}"
    ).json()
    assert (problem["code"], problem["title"]) == (code, detail)


def test_only_the_callers_own_id_is_accepted_even_from_staff() -> None:
    request = SimpleNamespace(user=KIM)
    require_own_id(request, "writer_id", KIM.id)
    with pytest.raises(FieldForbidden) as refusal:
        require_own_id(request, "writer_id", 7)
    assert (refusal.value.field, refusal.value.code) == ("writer_id", "not_caller")
    assert refusal.value.problem == f"the token belongs to user {KIM.id}, not 7; send the token of the user who acts"
    assert reader_of(SimpleNamespace(user=object())) is None


@pytest.mark.parametrize("stored", [exceptions.ConnectionError("away"), None], ids=["Valkey is down", "Valkey has no list"])
def test_a_process_that_has_never_read_the_revocations_accepts_only_webs_own_tokens(
    stored: exceptions.ConnectionError | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    valkey, now = Mock(eval=Mock(side_effect=[stored, b"{}", stored])), int(time.time())
    monkeypatch.setattr(revocations, "_client", lambda url: valkey)
    monkeypatch.setattr(revocations, "threading", Mock())
    monkeypatch.setenv("VALKEY_URL", "redis://127.0.0.1:1/0")
    monkeypatch.setattr(revocations, "known", revocations.Revocations())

    def ask(age: int, lifetime: int = 3600) -> HttpResponse:
        return me(f"Bearer {jwt.encode(claims(iat=now - age, exp=now - age + lifetime), jwt.Key.load(private_key(), 'EdDSA'))}")

    revocations.follow()
    refusal = ask(age=1)
    assert (refusal.status_code, refusal["Retry-After"], refusal.json()["code"]) == (503, "3", "unavailable")
    assert ask(age=9, lifetime=60).status_code == 200  # Web signs such tokens for its pages.
    assert ask(age=0).status_code == 503
    for _ in range(2):  # The list comes, and then stays in force through the next outage.
        revocations.known.refresh()
        assert ask(age=1000).status_code == 200


def test_a_service_that_runs_alone_waits_for_no_revocations(monkeypatch: pytest.MonkeyPatch, settings: Any) -> None:
    monkeypatch.delenv("VALKEY_URL", raising=False)
    settings.VALKEY_URL = revocations.DEFAULT_VALKEY_URL
    monkeypatch.setattr(revocations, "_client", Mock(side_effect=exceptions.ConnectionError("away")))
    monkeypatch.setattr(revocations, "threading", Mock())
    alone = revocations.Revocations()
    alone.follow()
    assert alone.can_judge(3600)
