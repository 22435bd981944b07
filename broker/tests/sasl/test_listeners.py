"""Tests of a listener's SASL set-up: when unsigned OAUTHBEARER tokens are accepted, and SCRAM logins that Kafka 4 rejects.

A listener without a JWKS URL (the identity provider's public keys) accepts unsigned tokens, which is insecure, so a mistake in
the settings must never lead there. Kafka 4 rejects SCRAM user names that are not ASCII; this broker does so only with
`STRICT_SCRAM`. `IdentityProvider` is a fake provider with a JWKS file.
"""

import subprocess
import sys
from pathlib import Path
from types import SimpleNamespace

import pytest
from identity_provider import IdentityProvider
from tinykraft.cli.commands.node.start import load_config
from tinykraft.cli.commands.scram_options import upsertion
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.config import ConfigError
from tinykraft.config.security import UNSECURED_VALIDATOR
from tinykraft.controller.scram import record_of
from tinykraft.sasl import mechanisms
from tinykraft.sasl.bearer import INVALID_TOKEN
from tinykraft.sasl.listeners import JWKS_URL, MODULES, Offer, offers_of
from tinykraft.sasl.mechanisms import STRICT_SCRAM, Rejected
from tinykraft_wire.client.login import ScramLogin
from tinykraft_wire.client.unsigned_tokens import UnsignedTokens

SCRAM, ENTRY = "SCRAM-SHA-256", f"{MODULES['OAUTHBEARER']} required"
OWN = "listener.name.a.oauthbearer."  # the prefix of listener A's own settings
JAAS, HANDLER = f"{OWN}sasl.jaas.config", f"{OWN}sasl.server.callback.handler.class"
SETTINGS = {
    "listeners": "A://localhost:9092,B://localhost:9094,CONTROLLER://localhost:9093",
    "listener.security.protocol.map": "A:SASL_PLAINTEXT,B:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
    "sasl.enabled.mechanisms": f"OAUTHBEARER,{SCRAM}",
    JAAS: f"{ENTRY};",
}
# Stored credentials by (user, mechanism), where 1 is SCRAM-SHA-256. "민지" (Minji) is a Korean name.
USERS = {(name, 1): record_of(upsertion(SCRAM, "password=right", name)) for name in ("alice", "민지", "zoë", "éva")}


def offers(settings: dict[str, str], listener: str = "A") -> dict[str, Offer]:
    """Return the SASL mechanisms that a listener offers with these settings, by name. `Offer.begin` starts a login."""
    config = load_config(None, [f"{name}={value}" for name, value in (SETTINGS | settings).items()])
    return offers_of(config, listener, SimulatedClock(), Randomness(1), lambda: SimpleNamespace(scram=USERS))


def with_unsigned_token(offer: Offer, lifetime_s: int = 10**9):
    """Log in as alice with an unsigned token. Return the successful login, or the error challenge as bytes."""
    tokens = UnsignedTokens({"sub": "alice"}, "sub", "scope", lifetime_s, {})
    return offer.begin().evaluate(next(tokens.login().tokens()))


def with_password(offer: Offer, user: str, password: str = "right") -> str:
    """Run both rounds of a SCRAM login, and return the authenticated user."""
    tokens, login = ScramLogin(SCRAM, user, password, lambda: "nonce").tokens(), offer.begin()
    return login.evaluate(tokens.send(login.evaluate(next(tokens)))).user


def test_only_a_listener_without_keys_accepts_unsigned_tokens_and_it_warns(tmp_path: Path, caplog) -> None:
    url = IdentityProvider(tmp_path).jwks_file.as_uri()
    of_b = {f"listener.name.b.{JWKS_URL}": url}
    for signed in (offers({JWKS_URL: url}), offers(of_b, "B")):
        assert with_unsigned_token(signed["OAUTHBEARER"]) == INVALID_TOKEN.encode()
    assert "INSECURE" not in caplog.text
    for unsigned in (offers({}), offers(of_b), offers({HANDLER: UNSECURED_VALIDATOR})):
        assert with_unsigned_token(unsigned["OAUTHBEARER"]).user == "alice"
    assert caplog.text.count("INSECURE: the listener A accepts unsigned OAUTHBEARER tokens") == 3


@pytest.mark.parametrize(
    ("settings", "words"),
    [
        ({JWKS_URL: ""}, f"signed ones: {JWKS_URL}"),
        ({JWKS_URL: "keys.json"}, "https or file URL"),
        ({JWKS_URL: "file:/keys", OWN + JWKS_URL: ""}, "signed ones"),
        ({JWKS_URL: "file:/keys", HANDLER: UNSECURED_VALIDATOR}, "remove one"),
        ({"sasl.oauthbearer.jwks.endpoint.uri": "file:/keys"}, "endpoint.uri"),
        ({"jwks.url": "file:/keys"}, "jwks.url"),
        ({f"listener.name.typo.{JWKS_URL}": "file:/keys"}, "name.typo"),
        ({f"listener.name.a.oauth.{JWKS_URL}": "file:/keys"}, "a.oauth.sasl"),
        ({f"listener.name.controller.{JWKS_URL}": "file:/keys"}, "name.controller"),
        ({"sasl.oauthbearer.expected.issuer": "provider"}, "expected.issuer"),
        ({f"{OWN}sasl.oauthbearer.expected.audience": "kafka"}, "expected.audience"),
        ({"sasl.oauthbearer.token.endpoint.url": "file:/token"}, "token.endpoint"),
        ({"sasl.oauthbearer.jwt.validator.class": "my.Validator"}, "validator.class"),
        ({HANDLER: "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler"}, "handler.class"),
        ({HANDLER: "org.apache.kafka.common.security.plain.internals.PlainServerCallbackHandler"}, "handler.class"),
        ({HANDLER: "my.Handler"}, "my.Handler"),
        ({JAAS: f'{ENTRY} oauth.jwks.endpoint.uri="file:/keys";'}, "oauth.jwks.endpoint.uri"),
        ({JAAS: f"{MODULES['PLAIN']} required;"}, "for tests only"),
        ({JAAS: f'{ENTRY} unsecuredValidatorAllowableClockSkewMs="-1";'}, "a whole number from 0"),
        ({JAAS: f'{ENTRY} unsecuredValidatorRequiredScope="é";'}, "printable ASCII"),
    ],
)
def test_mistake_in_the_settings_never_enables_unsigned_tokens(settings: dict[str, str], words: str) -> None:
    with pytest.raises(ConfigError, match=words):
        offers(settings)


@pytest.mark.parametrize(("end", "value"), [("URI", "file:/keys"), ("URL", "")])
def test_misspelt_or_empty_variable_never_enables_unsigned_tokens(monkeypatch: pytest.MonkeyPatch, end: str, value: str) -> None:
    monkeypatch.setenv(f"KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_{end}", value)
    with pytest.raises(ConfigError, match=f"(?i)signed ones: .*endpoint.{end}"):
        offers({})


def test_unknown_variable_that_weakens_nothing_does_not_stop_the_listener(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    for name in ("SSL_TRUSTSTORE_LOCATON", "SASL_MECHANISM", "SASL_OAUTHBEARER_CONFIG"):
        monkeypatch.setenv(f"KAFKA_{name}", "x")
    assert with_unsigned_token(offers({})["OAUTHBEARER"]).user == "alice"
    monkeypatch.setenv("KAFKA_SASL_OAUTHBEARER_EXPECTED_AUDIENCES", "kafka")
    signed = offers({JWKS_URL: IdentityProvider(tmp_path).jwks_file.as_uri()})
    assert with_unsigned_token(signed["OAUTHBEARER"]) == INVALID_TOKEN.encode()


def test_an_expiry_in_milliseconds_is_refused_unless_sessions_are_limited() -> None:
    """An expiry that was mistakenly given in milliseconds instead of seconds would make a session last practically forever."""
    assert with_unsigned_token(offers({})["OAUTHBEARER"], 10**12) == INVALID_TOKEN.encode()
    assert with_unsigned_token(offers({"connections.max.reauth.ms": "1000"})["OAUTHBEARER"], 10**12).user == "alice"


@pytest.mark.ci
def test_unsigned_tokens_need_no_optional_dependency() -> None:
    code = "import sys; sys.modules['jwt'] = sys.modules['cryptography'] = None; import tinykraft.sasl.listeners"
    subprocess.run([sys.executable, "-c", code], check=True)


def test_non_ascii_scram_login_is_accepted_with_a_limited_number_of_warnings(monkeypatch: pytest.MonkeyPatch, caplog) -> None:
    monkeypatch.setattr(mechanisms, "WARNINGS_MAX", 2)
    offer, users = offers({})[SCRAM], ["alice", "민지", "민지", "zoë", "éva"]
    caplog.clear()
    with pytest.raises(Rejected, match="wrong password"):
        with_password(offer, "éva", "wrong")
    assert [with_password(offer, user) for user in users] == users
    first, second = caplog.messages
    assert "user '민지': the user name is not ASCII; create a user with an ASCII name" in first
    assert "zoë" in second


def test_strict_listener_rejects_a_non_ascii_scram_user() -> None:
    offer = offers({STRICT_SCRAM: "true"})[SCRAM]
    assert with_password(offer, "alice") == "alice"
    with pytest.raises(Rejected, match=r"user '민지' .* not ASCII"):
        with_password(offer, "민지")
