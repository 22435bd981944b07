"""Tests of OAUTHBEARER logins with signed JWTs: which tokens are accepted, and when the provider's keys (JWKS) are fetched.

`IdentityProvider` is a fake provider. Its `token` signs a JWT (by default for alice), `rotate` replaces its key, `served` serves
its JWKS over HTTP, and `requests` lists the requests that it got. A login's `evaluate` returns `Proven(user, reply, expiry in
ms)` on success, an error challenge (`REFUSED`), or None while it waits for the keys.
"""

import base64
import json
from pathlib import Path

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from identity_provider import AUDIENCE, ISSUER, IdentityProvider
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.sasl.mechanisms import Proven, Rejected
from tinykraft.sasl.oauthbearer import INVALID_TOKEN, READ_EVERY_MS, WAIT_MS, BearerMechanism, Expectations, KeySet
from waiting import wait_until

REFRESH_MS = 3_600_000
REFUSED = INVALID_TOKEN.encode()


class Listener:
    """The OAUTHBEARER side of a broker's listener, on a simulated clock. It allows 30 seconds of clock skew."""

    def __init__(self, url: str, user_claim: str = "sub") -> None:
        self.clock = SimulatedClock()
        self.expected = Expectations(KeySet(url, REFRESH_MS, self.clock), (AUDIENCE,), ISSUER, 30, user_claim)

    def begin(self) -> BearerMechanism:
        return BearerMechanism(self.expected, self.clock)

    def pass_time(self, duration_ms: int) -> None:
        self.clock.run_until(self.clock.now_ms + duration_ms)

    def outcome(self, token: str) -> bytes | Proven | None:
        """Log in with a token and return the result. Waiting for the keys takes real time, but no simulated time."""
        login = self.begin()
        outcomes = []
        wait_until(lambda: outcomes.append(login.evaluate(message(token))) or outcomes[-1] is not None, "the keys")
        return outcomes[-1]

    def user(self, token: str) -> str | None:
        outcome = self.outcome(token)
        return outcome.user if isinstance(outcome, Proven) else None


def message(token: str, acts_as: str = "") -> bytes:
    """Build the client's first OAUTHBEARER message (RFC 7628). `acts_as` is the optional authorization id."""
    return f"n,{acts_as},\x01host=h\x01auth=Bearer {token}\x01\x01".encode()


@pytest.fixture
def provider(tmp_path: Path) -> IdentityProvider:
    return IdentityProvider(tmp_path)


def test_claim_names_the_user_and_expiry_ends_the_session(provider: IdentityProvider) -> None:
    listener = Listener(provider.jwks_file.as_uri(), "name")
    # "Minji", a name that is not ASCII.
    assert listener.outcome(provider.token(name="민지", exp=4_000_000_000)) == Proven("민지", b"", 4_000_000_000_000)
    with pytest.raises(Rejected, match="act as another"):
        listener.begin().evaluate(message(provider.token(name="alice"), "a=bob"))
    assert [listener.outcome(provider.token(name=name)) for name in (None, 7, " ", "a\nb")] == [REFUSED] * 4


def test_a_token_without_the_providers_signature_is_refused_in_two_steps(provider: IdentityProvider, tmp_path: Path) -> None:
    listener = Listener(provider.jwks_file.as_uri())
    head, body, signature = provider.token().split(".")
    claims = jwt.decode(provider.token("admin"), options={"verify_signature": False})
    (tmp_path / "other").mkdir()
    # Unsigned, signed with a shared secret, signed by another provider, with swapped claims, and with a deeply nested header.
    for token in (
        jwt.encode(claims, None, "none", {"kid": "key-1"}),  # type: ignore[arg-type]
        jwt.encode(claims, jwt.Key.load("k" * 32, "HS256"), "HS256", {"kid": "key-1"}),
        IdentityProvider(tmp_path / "other").token(),
        f"{head}.{provider.token('admin').split('.')[1]}.{signature}",
        f"{base64.urlsafe_b64encode(b'[' * 3000).decode()}.{body}.{signature}",
    ):
        login = listener.begin()
        assert login.evaluate(message(token)) == REFUSED
        # After the error challenge, the next message fails the login even if its token is valid.
        with pytest.raises(Rejected):
            login.evaluate(message(provider.token()))


@pytest.mark.ci
@pytest.mark.parametrize(("declared", "users"), [({}, ["alice", "alice", None]), ({"alg": "RS256"}, ["alice", None, None])])
def test_a_key_verifies_its_declared_algorithm_or_else_all_of_its_type(
    provider: IdentityProvider, declared: dict[str, str], users: list[str | None]
) -> None:
    key = rsa.generate_private_key(65537, 2048)
    jwk = jwt.algorithms.RSAAlgorithm.to_jwk(key.public_key(), as_dict=True)
    provider.jwks_file.write_text(json.dumps({"keys": [{**jwk, **declared, "kid": "key-1"}]}))
    claims = jwt.decode(provider.token(), options={"verify_signature": False})
    tokens = [jwt.encode(claims, jwt.Key.load(key, algorithm)) for algorithm in ("RS256", "PS512")]
    listener = Listener(provider.jwks_file.as_uri())
    assert [listener.user(token) for token in (*tokens, provider.token())] == users  # The provider signs with ES256.


def test_rotated_key_is_fetched_on_demand_and_the_old_one_stops_working(provider: IdentityProvider) -> None:
    with provider.served() as url:
        listener, old = Listener(url), provider.token()
        assert [listener.user(old) for _ in range(3)] == ["alice"] * 3
        provider.rotate()
        assert listener.begin().evaluate(message(provider.token())) is None
        assert provider.requests == ["GET"], "the keys must not be fetched more than once a second"
        listener.pass_time(READ_EVERY_MS)
        assert listener.user(provider.token("bob")) == "bob"
        listener.pass_time(READ_EVERY_MS + 1)
        assert listener.user(old) is None
        assert provider.requests == ["GET"] * 3


def test_a_provider_that_hangs_or_fails_leaves_the_keys_in_use(provider: IdentityProvider) -> None:
    with provider.served() as url:
        listener, token = Listener(url), provider.token()
        assert listener.user(token) == "alice"
        # The provider hangs until `answers.set()`, and then serves garbage. A login waits `WAIT_MS`, and then uses the old keys.
        provider.answers.clear()
        provider.jwks_file.write_text("<html>")
        listener.pass_time(REFRESH_MS)
        wait_until(lambda: listener.begin().evaluate(message(token)) is None and len(provider.requests) == 2, "the request")
        login = listener.begin()
        assert login.evaluate(message(token)) is None
        listener.pass_time(WAIT_MS)
        assert isinstance(login.evaluate(message(token)), Proven)
        provider.answers.set()
        assert listener.user(token) == "alice"
