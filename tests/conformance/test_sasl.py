"""Conformance tests of SASL on tinykraft and Apache Kafka: real clients with every mechanism, then malformed logins.

`BlockingConnection` is our own client, and `IdentityProvider` a fake OAuth server that signs tokens. `upsertion` builds the SCRAM
credential of a user, and `tool` runs one of Kafka's command line tools.
"""

import asyncio
import base64
import json
import socket
import time
from collections.abc import Iterator
from contextlib import ExitStack, closing, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from aiokafka import AIOKafkaProducer
from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from identity_provider import AUDIENCE, CLIENT_ID, CLIENT_SECRET, ISSUER, IdentityProvider
from kafka import KafkaProducer
from peers.apache_kafka import CLUSTER_ID, ApacheKafka, KafkaNode, tool
from repeats import soak_after
from tinykraft.cli import main as cli
from tinykraft.cli.commands.scram_options import upsertion
from tinykraft.testing import BrokerProcess, Cluster
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft.testing.ports import free_ports
from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import LoginFailed
from tinykraft_wire.client.login import ScramLogin
from tinykraft_wire.client.properties import render_properties
from tinykraft_wire.client.scram import SCRAMS
from tinykraft_wire.client.security import ClientSecurity, for_librdkafka
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.alter_user_scram_credentials import (
    AlterUserScramCredentialsRequest,
    AlterUserScramCredentialsResponse,
    ScramCredentialDeletion,
    ScramCredentialUpsertion,
)
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest
from tinykraft_wire.protocol.messages.describe_user_scram_credentials import DescribeUserScramCredentialsRequest, UserName
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest
from waiting import wait_until

from .conftest import OVERRIDES, Target
from .raw import TIMEOUT_SECONDS, Raw

pytestmark = pytest.mark.timeout(300)
KAFKA = "org.apache.kafka.common.security"
PLAIN_MODULE, SCRAM_MODULE = f"{KAFKA}.plain.PlainLoginModule", f"{KAFKA}.scram.ScramLoginModule"
OAUTH_MODULE = f"{KAFKA}.oauthbearer.OAuthBearerLoginModule"
BY_PASSWORD = ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]
PASSWORD = "alice s3cret,=;"
USERS = f'{PLAIN_MODULE} required user_alice="{PASSWORD}" user_bob="bob-s3cret";'
# The lifetime of a SASL session on the listener BRIEF.
SESSION_MS = 2000
INVALID = "Authentication failed during authentication due to invalid credentials with SASL mechanism"


@dataclass
class Secured:
    """A broker with the listeners OPEN (no login), LOGIN (SASL_PLAINTEXT), SECURE (SASL_SSL) and BRIEF (short sessions).

    The listeners UNSIGNED and SCOPED accept unsigned OAuth tokens. SCOPED also sets every option of the token validator.
    """

    listeners: dict[str, Target]
    ca: str
    provider: IdentityProvider

    def raw(self, listener: str = "LOGIN") -> Raw:
        return Raw(self.listeners[listener])

    def address(self, listener: str) -> str:
        return self.listeners[listener].bootstrap_servers

    def properties(
        self, mechanism: str, listener: str = "LOGIN", password: str = PASSWORD, user: str = "alice"
    ) -> dict[str, str]:
        """Return client properties with the Java client's names."""
        module = PLAIN_MODULE if mechanism == "PLAIN" else SCRAM_MODULE
        login = {"sasl.mechanism": mechanism, "sasl.jaas.config": f'{module} required username="{user}" password="{password}";'}
        trust = {"security.protocol": "SASL_SSL", "ssl.truststore.type": "PEM", "ssl.truststore.location": self.ca}
        return login | (trust if listener == "SECURE" else {"security.protocol": "SASL_PLAINTEXT"})

    def connect(self, properties: dict[str, str], listener: str = "LOGIN") -> BlockingConnection:
        host, port = self.address(listener).split(":")
        return BlockingConnection(host, int(port), "test", security=ClientSecurity.of(properties))

    def accepts(self, properties: dict[str, str]) -> bool:
        try:
            self.connect(properties).close()
        except LoginFailed:
            return False
        return True

    def alter(self, **changes: Any) -> dict[str, tuple[int, str | None]]:
        """Add or delete SCRAM credentials, and return the error code and message for each user."""
        with self.raw("OPEN") as raw:
            return {
                result.user: (result.error_code, result.error_message)
                for result in raw.ask(AlterUserScramCredentialsRequest(**changes)).results
            }


def settings_of(ports: dict[str, int], provider: IdentityProvider, ca: CertificateAuthority) -> dict[str, str]:
    """Return the broker's settings. The last of `ports` is the controller's listener, which is not advertised."""
    protocols = {"OPEN": "PLAINTEXT", "LOGIN": "SASL_PLAINTEXT", "SECURE": "SASL_SSL", "BRIEF": "SASL_PLAINTEXT"}
    protocols |= dict.fromkeys(("UNSIGNED", "SCOPED"), "SASL_PLAINTEXT")
    addresses = [f"{name}://127.0.0.1:{port}" for name, port in ports.items()]
    settings = OVERRIDES | ca.issue("broker").settings
    for listener in ("login", "secure", "brief"):
        settings[f"listener.name.{listener}.plain.sasl.jaas.config"] = USERS
        for scram in ("scram-sha-256", "scram-sha-512"):
            settings[f"listener.name.{listener}.{scram}.sasl.jaas.config"] = f"{SCRAM_MODULE} required;"
    scoped = {"PrincipalClaimName": "name", "ScopeClaimName": "scp", "RequiredScope": "a b", "AllowableClockSkewMs": "600000"}
    for listener, options in (("unsigned", {}), ("scoped", scoped)):
        text = "".join(f' unsecuredValidator{name}="{value}"' for name, value in options.items())
        entry = f'{OAUTH_MODULE} required unsecuredLoginStringClaim_sub="node"{text};'
        settings[f"listener.name.{listener}.oauthbearer.sasl.jaas.config"] = entry
        settings[f"listener.name.{listener}.sasl.enabled.mechanisms"] = "OAUTHBEARER"
    oauth = "listener.name.login.oauthbearer.sasl"
    return settings | {
        "listeners": ",".join(addresses),
        "advertised.listeners": ",".join(addresses[:-1]),
        "listener.security.protocol.map": ",".join(f"{name}:{protocols.get(name, 'PLAINTEXT')}" for name in ports),
        "inter.broker.listener.name": "OPEN",
        "sasl.enabled.mechanisms": ",".join(BY_PASSWORD),
        "listener.name.login.sasl.enabled.mechanisms": ",".join([*BY_PASSWORD, "OAUTHBEARER"]),
        "listener.name.brief.plain.connections.max.reauth.ms": str(SESSION_MS),
        "listener.name.brief.scram-sha-256.connections.max.reauth.ms": str(SESSION_MS),
        f"{oauth}.jaas.config": f"{KAFKA}.oauthbearer.OAuthBearerLoginModule required;",
        f"{oauth}.server.callback.handler.class": f"{KAFKA}.oauthbearer.OAuthBearerValidatorCallbackHandler",
        "listener.name.login.sasl.scram.strict.enable": "true",
        f"{oauth}.oauthbearer.jwks.endpoint.url": provider.jwks_file.as_uri(),
        f"{oauth}.oauthbearer.expected.audience": AUDIENCE,
        f"{oauth}.oauthbearer.expected.issuer": ISSUER,
    }


@pytest.fixture(scope="module", params=soak_after(1, ["ours", "apache_kafka"]))
def secured(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    directory = tmp_path_factory.mktemp("sasl")
    provider, ca = IdentityProvider(directory), CertificateAuthority(directory)
    ports = dict(zip(("OPEN", "LOGIN", "SECURE", "BRIEF", "UNSIGNED", "SCOPED", "CONTROLLER"), free_ports(7), strict=True))
    with ExitStack() as stack:
        if request.param == "ours":
            stack.enter_context(BrokerProcess(settings_of(ports, provider, ca), port=ports["OPEN"]))
        else:
            request.getfixturevalue("kafka_jars")
            kafka = ApacheKafka()
            ports |= {"OPEN": kafka.ports[0], "CONTROLLER": kafka.controller_ports[0]}
            kafka.overrides = settings_of(ports, provider, ca)
            with pytest.MonkeyPatch.context() as patch:
                patch.setenv(
                    "JAVA_TOOL_OPTIONS", f"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls={provider.jwks_file.as_uri()}"
                )
                stack.enter_context(kafka)
        made = Secured({name: Target(request.param, f"127.0.0.1:{port}") for name, port in ports.items()}, str(ca.path), provider)
        # One user name is not ASCII (Korean "Minji"), and the other needs escaping in SCRAM.
        made.alter(upsertions=[upsertion("SCRAM-SHA-256", f'password="{PASSWORD}"', user) for user in ("민지", "a=b")])
        for mechanism in BY_PASSWORD[1:]:
            assert made.alter(upsertions=[upsertion(mechanism, f'password="{PASSWORD}"', "alice")])["alice"][0] == 0
        wait_until(lambda: made.accepts(made.properties("SCRAM-SHA-512")), "the broker to know alice")
        yield made


def log_in(raw: Raw, token: bytes, mechanism: str = "PLAIN") -> Any:
    assert raw.ask(SaslHandshakeRequest(mechanism=mechanism)).error_code == ErrorCode.NONE
    return raw.ask(SaslAuthenticateRequest(auth_bytes=token))


ALICE = f"\0alice\0{PASSWORD}".encode()  # A PLAIN token: authorization id (empty), user and password, separated by NUL.


# Real clients.


def round_trip(settings: dict[str, Any], topic: str) -> None:
    delivered: list[Any] = []
    producer = Producer(settings)
    producer.produce(topic, b"record", partition=0, on_delivery=lambda error, _: delivered.append(error))
    producer.flush(60)
    assert delivered == [None]
    consumer = Consumer(settings | {"group.id": topic, "fetch.wait.max.ms": 20})
    consumer.assign([TopicPartition(topic, 0, 0)])
    message = consumer.poll(60)
    consumer.close()
    assert message is not None
    assert message.value() == b"record"


@pytest.mark.full
@pytest.mark.parametrize(
    ("mechanism", "listener"), [("PLAIN", "SECURE"), ("SCRAM-SHA-256", "LOGIN"), ("SCRAM-SHA-512", "SECURE")]
)
def test_librdkafka_logs_in_with_converted_java_properties(secured: Secured, mechanism: str, listener: str) -> None:
    settings = for_librdkafka(secured.properties(mechanism, listener))
    round_trip(settings | {"bootstrap.servers": secured.address(listener)}, f"librdkafka-{mechanism}")


def test_librdkafka_logs_in_with_an_oauth_token(secured: Secured) -> None:
    settings = {
        "security.protocol": "SASL_PLAINTEXT",
        "sasl.mechanism": "OAUTHBEARER",
        "bootstrap.servers": secured.address("LOGIN"),
    }
    round_trip(settings | {"oauth_cb": lambda _: (secured.provider.token(), time.time() + 3600)}, "librdkafka-token")


def test_librdkafka_reports_a_wrong_password(secured: Secured) -> None:
    errors: list[KafkaError] = []
    settings = for_librdkafka(secured.properties("PLAIN", password="wrong"))
    producer = Producer(settings | {"bootstrap.servers": secured.address("LOGIN"), "error_cb": errors.append, "log_level": 0})
    wait_until(
        lambda: producer.poll(0.05) >= 0 and any(error.code() == KafkaError._AUTHENTICATION for error in errors), "the refusal"
    )
    assert any("Authentication failed: Invalid username or password" in error.str() for error in errors)


@pytest.mark.parametrize("mechanism", BY_PASSWORD)
def test_kafka_python_and_aiokafka_log_in(secured: Secured, mechanism: str) -> None:
    settings: dict[str, Any] = {
        "bootstrap_servers": secured.address("LOGIN"),
        "security_protocol": "SASL_PLAINTEXT",
        "sasl_mechanism": mechanism,
        "sasl_plain_username": "alice",
        "sasl_plain_password": PASSWORD,
    }

    async def send() -> int:
        async with AIOKafkaProducer(**settings) as second:
            return int((await second.send_and_wait(f"python-{mechanism}", b"second")).offset)

    first = KafkaProducer(**settings)
    try:
        assert first.send(f"python-{mechanism}", b"first").get(60).offset == 0
    finally:
        first.close()
    assert asyncio.run(send()) == 1


@pytest.mark.full
@pytest.mark.usefixtures("kafka_jars")
@pytest.mark.parametrize("mechanism", soak_after(1, reversed(BY_PASSWORD)))
def test_kafka_configs_makes_a_user_over_sasl_ssl(secured: Secured, tmp_path: Path, mechanism: str) -> None:
    file, user = tmp_path / "admin.properties", f"java-{mechanism}"
    file.write_text(render_properties(secured.properties(mechanism, "SECURE")))
    common = ("--bootstrap-server", secured.address("SECURE"), "--command-config", str(file), "--user", user)
    done = tool("configs", *common, "--alter", "--add-config", "SCRAM-SHA-256=[iterations=8192,password=made]")
    assert done.stdout == f"Completed updating config for user {user}.\n", done.stderr
    wait_until(lambda: secured.accepts(secured.properties("SCRAM-SHA-256", password="made", user=user)), "the new user")


@pytest.mark.soak
@pytest.mark.usefixtures("kafka_jars")
def test_our_configs_tool_describes_a_user_like_kafkas(secured: Secured, capsys: pytest.CaptureFixture[str]) -> None:
    common = ("--bootstrap-server", secured.address("OPEN"), "--user", "alice")
    assert cli.main(["configs", *common, "--alter", "--add-config", "producer_byte_rate=104857600"]) == 0
    wait_until(lambda: cli.main(["configs", *common, "--describe"]) == 0 and "1.048576E8" in capsys.readouterr().out, "the quota")
    assert cli.main(["configs", *common, "--describe"]) == 0
    kafkas_output = tool("configs", *common, "--describe").stdout
    assert sorted(capsys.readouterr().out.replace(",", "").split()) == sorted(kafkas_output.replace(",", "").split())


@pytest.mark.soak
@pytest.mark.usefixtures("kafka_jars")
def test_java_and_librdkafka_renew_their_sessions(secured: Secured, tmp_path: Path) -> None:
    file, properties = tmp_path / "client.properties", secured.properties("SCRAM-SHA-256")
    file.write_text(render_properties(properties | {"retries": "0", "enable.idempotence": "false"}))
    errors: list[Any] = []
    producer = Producer(for_librdkafka(properties) | {"bootstrap.servers": secured.address("BRIEF"), "retries": 0})
    for _ in range(50):
        producer.produce("renewing", b"x", on_delivery=lambda error, _: errors.append(error))
        time.sleep(0.1)
    producer.flush(60)
    assert errors == [None] * 50
    arguments = ("--topic", "renewing", "--max-messages", "50", "--throughput", "10", "--command-config", str(file))
    done = tool("verifiable-producer", "--bootstrap-server", secured.address("BRIEF"), *arguments)
    assert done.stdout.count("producer_send_success") == 50, done.stdout + done.stderr


# Our client.


@pytest.mark.parametrize(
    ("mechanism", "user", "error_message"),
    [
        ("PLAIN", "alice", "Authentication failed: Invalid username or password"),
        ("PLAIN", "nobody", "Authentication failed: Invalid username or password"),
        ("SCRAM-SHA-256", "alice", f"{INVALID} SCRAM-SHA-256"),
        ("SCRAM-SHA-512", "nobody", f"{INVALID} SCRAM-SHA-512"),
    ],
)
def test_wrong_password_and_unknown_user_get_the_same_message(
    secured: Secured, mechanism: str, user: str, error_message: str
) -> None:
    with pytest.raises(LoginFailed) as raised:
        secured.connect(secured.properties(mechanism, "SECURE", "wrong", user), "SECURE")
    assert str(raised.value) == error_message


@pytest.mark.parametrize(
    "claims", [{}, {"seconds": -120}, {"aud": "other"}, {"iss": "other"}, {"sub": None}, {"iat": None}], ids=str
)
def test_only_a_valid_token_logs_in(secured: Secured, tmp_path: Path, claims: dict[str, Any]) -> None:
    file = tmp_path / "token"
    file.write_text(secured.provider.token(**claims) + "\r\n")
    properties = {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER"}
    properties["sasl.oauthbearer.token.endpoint.url"] = file.as_uri()
    if claims:
        with pytest.raises(LoginFailed, match=r'^\{"status":"invalid_token"\}$'):
            secured.connect(properties)
    else:
        assert secured.accepts(properties)


@pytest.mark.soak
def test_a_session_that_has_ended_is_renewed_or_closed(secured: Secured) -> None:
    # When the sessions have expired, our client renews its own, `renewing` logs in again, `other` tries to become Bob, and `late`
    # sends a request without a new login.
    ours = secured.connect(secured.properties("SCRAM-SHA-256"), "BRIEF")
    with secured.raw("BRIEF") as late, secured.raw("BRIEF") as renewing, secured.raw("BRIEF") as other:
        assert all(0 < log_in(raw, ALICE).session_lifetime_ms <= SESSION_MS for raw in (late, renewing, other))
        time.sleep(SESSION_MS / 1000 + 0.05)
        assert ours.ask(MetadataRequest(topics=[]), MetadataResponse).brokers
        ours.close()
        assert log_in(renewing, ALICE).error_code == ErrorCode.NONE
        assert renewing.ask(MetadataRequest(topics=[])).brokers
        refusal = log_in(other, b"\0bob\0bob-s3cret")
        assert refusal.error_message == "Cannot change principals during re-authentication from User.alice: User.bob"
        late.send(MetadataRequest(topics=[]))
        assert late.is_closed()


# SCRAM logins that Kafka 4 refuses.


def scram_outcome(raw: Raw, first: str, final: str) -> tuple[str, str] | None:
    """Log in with the right password. Return the SCRAM message that was rejected and the error text, or None on success."""
    challenge = log_in(raw, first.encode(), "SCRAM-SHA-256")
    if challenge.error_code:
        return "first", challenge.error_message
    scram, server_first = SCRAMS["SCRAM-SHA-256"], bytes(challenge.auth_bytes).decode()
    nonce, salt, iterations = (part[2:] for part in server_first.split(","))
    final = final.format(nonce)
    salted = scram.salted_password(PASSWORD, base64.b64decode(salt), int(iterations))
    proof = scram.proof(salted, f"{first.split(',', 2)[2]},{server_first},{final}".encode())
    response = raw.ask(SaslAuthenticateRequest(auth_bytes=final.encode() + b",p=" + base64.b64encode(proof)))
    return ("final", response.error_message) if response.error_code else None


# The client's two SCRAM messages (RFC 5802). "biws" is "n,," in base64, and {} stands for the server's nonce.
FIRST, FINAL = "n,,n=alice,r=nonce", "c=biws,r={}"
AT_FIRST, AT_FINAL = ((message, f"{INVALID} SCRAM-SHA-256") for message in ("first", "final"))
OTHER_IDENTITY = "Authentication failed: Client requested an authorization id that is different from username"


@pytest.mark.parametrize(
    ("first", "final", "refusal"),
    [
        ("n,a=alice,n=alice,r=nonce,tokenauth=false", FINAL, None),
        ("n,,n=a=3Db,r=nonce", "c=,r={}", None),
        (FIRST, "c=biws,r=nonce{}", AT_FINAL),  # The client's nonce is repeated.
        ("n,,n=민지,r=nonce", FINAL, AT_FIRST),
        (f"{FIRST},x=é", FINAL, AT_FIRST),
        ("n,a=a=3Db,n=a=3Db,r=nonce", FINAL, ("first", OTHER_IDENTITY)),
        (f"{FIRST},x=1,x=2", FINAL, AT_FINAL),  # A duplicate extension.
        (FIRST, f"{FINAL},x=1", AT_FINAL),
        (FIRST, "c=none!,r={}", AT_FINAL),  # Not base64.
        (FIRST, "c=bh==,r={}", AT_FINAL),  # Base64 with stray bits at its end.
    ],
)
def test_strict_scram_refuses_what_kafka_refuses(secured: Secured, first: str, final: str, refusal: object) -> None:
    """Only the listener LOGIN has `sasl.scram.strict.enable`. Without it tinykraft accepts all of these, unlike Kafka."""
    with secured.raw("LOGIN") as strict, secured.raw("BRIEF") as by_default:
        assert scram_outcome(strict, first, final) == refusal
        assert scram_outcome(by_default, first, final) == (None if secured.listeners["BRIEF"].name == "ours" else refusal)


# Unsigned tokens.


UNSIGNED_CLIENT = {
    "security.protocol": "SASL_PLAINTEXT",
    "sasl.mechanism": "OAUTHBEARER",
    "sasl.jaas.config": f'{OAUTH_MODULE} required unsecuredLoginPrincipalClaimName="name" unsecuredLoginStringClaim_name="alice" '
    'unsecuredLoginScopeClaimName="scp" unsecuredLoginListClaim_scp="|a|b" unsecuredLoginExtension_trace="1";',
}
BAD_TOKEN, BAD_SCOPE = '{"status":"invalid_token"}', '{"status":"insufficient_scope", "scope":"[a, b]"}'


def bearer(claims: dict[str, Any], alg: str = "none", end: str = ".") -> bytes:
    """Build an OAUTHBEARER message with a token for alice. Numeric claims are seconds from now, and `...` omits a claim."""
    claims = {"sub": "alice", "name": "alice", "scp": ["a", "b"], "exp": 3600} | claims
    claims = {name: value + time.time() if type(value) is int else value for name, value in claims.items() if value is not ...}
    parts = (base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") for part in ({"alg": alg}, claims))
    return f"n,,\x01auth=Bearer {'.'.join(parts)}{end}\x01\x01".encode()


def test_librdkafka_and_our_client_log_in_with_unsigned_tokens(secured: Secured) -> None:
    settings = for_librdkafka(UNSIGNED_CLIENT)
    round_trip(settings | {"bootstrap.servers": secured.address("SCOPED")}, "librdkafka-unsigned")
    for properties in (UNSIGNED_CLIENT, settings):
        secured.connect(properties, "SCOPED").close()


@pytest.mark.usefixtures("kafka_jars")
def test_java_client_logs_in_with_an_unsigned_token(secured: Secured, tmp_path: Path) -> None:
    file = tmp_path / "client.properties"
    file.write_text(render_properties(UNSIGNED_CLIENT))
    common = ("--bootstrap-server", secured.address("SCOPED"), "--command-config", str(file))
    done = tool("topics", *common, "--create", "--topic", "java-unsigned")
    assert "Created topic java-unsigned." in done.stdout, done.stdout + done.stderr


@pytest.mark.full
@pytest.mark.parametrize(
    ("listener", "claims", "error"),
    [
        ("UNSIGNED", {"iat": -1, "nbf": 1000, "aud": "other", "scope": None}, ""),
        ("UNSIGNED", {"sub": "민지 ?????>>>>>"}, ""),  # Its base64url has the characters "-" and "_".
        *(("UNSIGNED", {"sub": value}, BAD_TOKEN) for value in (..., " ", 7, {})),
        *(("UNSIGNED", {"exp": value}, BAD_TOKEN) for value in (..., -1, "4000000000", float("inf"))),
        *(("UNSIGNED", claims, BAD_TOKEN) for claims in ({"iat": 400}, {"iat": None}, {"scope": 7})),
        ("SCOPED", {"sub": ..., "iat": 400, "scp": ["c", " b ", "a"]}, ""),
        ("SCOPED", {"exp": -1}, ""),
        *(("SCOPED", claims, BAD_TOKEN) for claims in ({"name": ...}, {"exp": -601}, {"iat": 400, "exp": 300})),
        *(("SCOPED", {"scp": value}, BAD_SCOPE) for value in (..., ["a"], "a b")),
        ("LOGIN", {"iat": -1, "aud": AUDIENCE, "iss": ISSUER}, BAD_TOKEN),
    ],
    ids=str,
)
def test_claims_of_an_unsigned_token_are_validated(secured: Secured, listener: str, claims: dict[str, Any], error: str) -> None:
    with secured.raw(listener) as raw:
        response = log_in(raw, bearer(claims), "OAUTHBEARER")
        assert (response.error_code, bytes(response.auth_bytes).decode()) == (ErrorCode.NONE, error)
        if error:
            # The client acknowledges the error with this byte (RFC 7628), and only then does the login fail.
            assert raw.ask(SaslAuthenticateRequest(auth_bytes=b"\x01")).error_message == error


@pytest.mark.parametrize(("alg", "end"), [("RS256", "."), ("none", ".c2ln"), ("none", "")])
def test_token_that_is_not_in_the_unsigned_format_is_rejected(secured: Secured, alg: str, end: str) -> None:
    with secured.raw("UNSIGNED") as raw:
        assert log_in(raw, bearer({}, alg, end), "OAUTHBEARER").auth_bytes == BAD_TOKEN.encode()


def test_unsigned_token_limits_the_session_lifetime_and_allows_only_ascii_extensions(secured: Secured) -> None:
    with secured.raw("UNSIGNED") as raw, secured.raw("UNSIGNED") as other:
        assert 3_000_000 < log_in(raw, bearer({}, end=".\x01x=e"), "OAUTHBEARER").session_lifetime_ms <= 3_600_001
        assert log_in(other, bearer({}, end=".\x01x=é"), "OAUTHBEARER").error_message == f"{INVALID} OAUTHBEARER"


# Requests that real clients would not send.


@pytest.mark.parametrize(
    ("token", "error_message"),
    [
        (b"", "Invalid SASL/PLAIN response: expected 3 tokens, got 1"),
        (b"a\0b\0c\0d\0e\0f", "Invalid SASL/PLAIN response: expected 3 tokens, got 4"),
        (b"\0\0x", "Authentication failed: username not specified"),
        (b"\0alice\0", "Authentication failed: password not specified"),
        (b"bob" + ALICE, OTHER_IDENTITY),
    ],
)
def test_a_malformed_token_ends_the_connection(secured: Secured, token: bytes, error_message: str) -> None:
    with secured.raw() as raw:
        response = log_in(raw, token)
        assert (response.error_code, response.error_message) == (ErrorCode.SASL_AUTHENTICATION_FAILED, error_message)
        assert raw.is_closed()


def test_unsupported_mechanism_is_answered_with_the_enabled_ones(secured: Secured) -> None:
    with secured.raw("BRIEF") as raw:
        response = raw.ask(SaslHandshakeRequest(mechanism="GSSAPI"))
        assert (response.error_code, sorted(response.mechanisms)) == (ErrorCode.UNSUPPORTED_SASL_MECHANISM, BY_PASSWORD)
        assert raw.is_closed()


@pytest.mark.parametrize(
    "request_",
    [MetadataRequest(), SaslAuthenticateRequest(auth_bytes=ALICE), ApiVersionsRequest()],
    ids=lambda request: type(request).__name__,
)
def test_only_a_handshake_may_follow_api_versions_before_login(secured: Secured, request_: Any) -> None:
    with secured.raw() as raw:
        assert raw.ask(ApiVersionsRequest(), 0).error_code == ErrorCode.NONE
        raw.send(request_, 1)
        assert raw.is_closed()


def test_session_without_a_lifetime_cannot_reauthenticate(secured: Secured) -> None:
    with secured.raw() as raw:
        assert log_in(raw, ALICE).session_lifetime_ms == 0
        assert raw.ask(SaslHandshakeRequest(mechanism="PLAIN")).error_code == ErrorCode.ILLEGAL_SASL_STATE
        assert raw.ask(SaslAuthenticateRequest(auth_bytes=ALICE)).error_code == ErrorCode.ILLEGAL_SASL_STATE
        assert raw.ask(MetadataRequest(topics=[])).brokers


@pytest.mark.parametrize("token", [ALICE, b"\0a\0b"])
def test_after_handshake_version_0_tokens_have_no_header(secured: Secured, token: bytes) -> None:
    with secured.raw() as raw:
        assert raw.ask(SaslHandshakeRequest(mechanism="PLAIN"), 0).error_code == ErrorCode.NONE
        raw._socket.sendall(len(token).to_bytes(4) + token)
        if token == ALICE:
            assert raw._read(4) == bytes(4)  # Success is an empty frame.
            assert raw.ask(MetadataRequest(topics=[])).brokers
        else:
            assert raw.is_closed()


def test_a_large_frame_before_the_login_ends_the_connection(secured: Secured) -> None:
    host, port = secured.address("LOGIN").split(":")
    with socket.create_connection((host, int(port)), TIMEOUT_SECONDS) as client:
        client.sendall((512 * 1024 + 1).to_bytes(4))
        assert client.recv(1) == b""


def test_scram_credential_changes_succeed_or_fail_per_user(secured: Secured) -> None:
    # Mechanism 1 is SCRAM-SHA-256, and 2 is SCRAM-SHA-512.
    def change(name: str, mechanism: int = 1, iterations: int = 4096) -> ScramCredentialUpsertion:
        return ScramCredentialUpsertion(
            name=name, mechanism=mechanism, iterations=iterations, salt=b"s", salted_password=b"p" * 32
        )

    upsertions = [change("good"), change(""), change("odd", 3), change("few", 1, 4095), change("many", 1, 16385)]
    assert secured.alter(
        deletions=[ScramCredentialDeletion(name="absent", mechanism=1)],
        upsertions=[*upsertions, change("twice"), change("twice", 2)],
    ) == {
        "good": (ErrorCode.NONE, None),
        "": (ErrorCode.UNACCEPTABLE_CREDENTIAL, "Username must not be empty"),
        "odd": (ErrorCode.UNSUPPORTED_SASL_MECHANISM, "Unknown SCRAM mechanism"),
        "few": (ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too few iterations"),
        "many": (ErrorCode.UNACCEPTABLE_CREDENTIAL, "Too many iterations"),
        "twice": (ErrorCode.DUPLICATE_RESOURCE, "A user credential cannot be altered twice in the same request"),
        "absent": (ErrorCode.RESOURCE_NOT_FOUND, "Attempt to delete a user credential that does not exist"),
    }
    with secured.raw("OPEN") as raw:
        users = [UserName(name=name) for name in ("alice", "twice", "good", "good")]
        results = {result.user: result for result in raw.ask(DescribeUserScramCredentialsRequest(users=users)).results}
    assert sorted((credential.mechanism, credential.iterations) for credential in results["alice"].credential_infos) == [
        (1, 4096),
        (2, 4096),
    ]
    assert (results["twice"].error_code, results["good"].error_code) == (
        ErrorCode.RESOURCE_NOT_FOUND,
        ErrorCode.DUPLICATE_RESOURCE,
    )


def test_a_deleted_user_cannot_log_in(secured: Secured) -> None:
    properties = secured.properties("SCRAM-SHA-256", password="leaving", user="a=b,c")
    secured.alter(upsertions=[upsertion("SCRAM-SHA-256", "password=leaving", "a=b,c")])
    wait_until(lambda: secured.accepts(properties), "the user to be known")
    secured.alter(deletions=[ScramCredentialDeletion(name="a=b,c", mechanism=1)])
    wait_until(lambda: not secured.accepts(properties), "the user to be gone")


@pytest.mark.soak
@pytest.mark.usefixtures("kafka_jars")
@pytest.mark.parametrize("formatter", ["ours", "apache_kafka"])
def test_scram_users_survive_a_migration_to_apache_kafka_and_back(formatter: str, tmp_path: Path) -> None:
    """One implementation formats the directory with the user u0, and then the two take turns on it, starting with the other.

    In each turn the previous user must be able to log in, and creates the next user.
    """
    port, controller_port = free_ports(2)
    overrides = {
        "node.id": "1",
        "process.roles": "broker,controller",
        "listeners": f"LOGIN://127.0.0.1:{port},CONTROLLER://127.0.0.1:{controller_port}",
        "advertised.listeners": f"LOGIN://127.0.0.1:{port}",
        "controller.listener.names": "CONTROLLER",
        "controller.quorum.voters": f"1@127.0.0.1:{controller_port}",
        "listener.security.protocol.map": "LOGIN:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name": "LOGIN",
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "sasl.mechanism.inter.broker.protocol": "SCRAM-SHA-512",
        "listener.name.login.scram-sha-512.sasl.jaas.config": f'{SCRAM_MODULE} required username="u0" password="p0";',
    }
    ours, kafka_node, file = BrokerProcess(overrides, tmp_path, port=port), KafkaNode(tmp_path), tmp_path / "server.properties"
    file.write_text(render_properties(ours.settings))
    arguments = ["format", "-t", CLUSTER_ID, "-c", str(file), "--add-scram", "SCRAM-SHA-512=[name=u0,password=p0]"]
    if formatter == "ours":
        assert cli.main(arguments) == 0
    else:
        assert tool("storage", *arguments, "--release-version", "3.9").returncode == 0

    def connect(number: int) -> "closing[BlockingConnection]":
        login = ScramLogin("SCRAM-SHA-512", f"u{number}", f"p{number}", lambda: "nonce")
        return closing(BlockingConnection("127.0.0.1", port, "test", security=ClientSecurity(login=login)))

    def logs_in(number: int) -> bool:
        with suppress(OSError, LoginFailed), connect(number) as connection:
            return connection.usable
        return False

    for number, broker in enumerate((kafka_node, ours, kafka_node) if formatter == "ours" else (ours, kafka_node, ours), 1):
        broker.start()
        try:
            wait_until(partial(logs_in, number - 1), "the last user to log in", 120)
            with connect(number - 1) as connection:
                request = AlterUserScramCredentialsRequest(
                    upsertions=[upsertion("SCRAM-SHA-512", f"name=u{number},password=p{number}")]
                )
                assert connection.ask(request, AlterUserScramCredentialsResponse).results[0].error_code == ErrorCode.NONE
        finally:
            broker.stop()


@pytest.mark.soak
def test_our_nodes_log_in_at_each_other_with_tokens(tmp_path: Path) -> None:
    provider = IdentityProvider(tmp_path)
    with provider.served() as url:
        entry = f'{KAFKA}.oauthbearer.OAuthBearerLoginModule required clientId="{CLIENT_ID}" clientSecret="{CLIENT_SECRET}";'
        settings = {
            "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
            "sasl.enabled.mechanisms": "OAUTHBEARER",
            "sasl.mechanism.controller.protocol": "OAUTHBEARER",
            "listener.name.controller.oauthbearer.sasl.jaas.config": entry,
            "sasl.oauthbearer.token.endpoint.url": url,
            "sasl.oauthbearer.jwks.endpoint.url": url,
            "sasl.oauthbearer.expected.audience": AUDIENCE,
        }
        with Cluster(3, settings) as cluster:
            assert cli.main(["topics", "--bootstrap-server", cluster.bootstrap_servers, "--create", "--topic", "t"]) == 0
        assert provider.requests.count("POST") == 3  # Each node fetched one token.
