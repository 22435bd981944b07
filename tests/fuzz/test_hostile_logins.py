"""Fuzz tests of SASL logins and JAAS text: parsers accept or reject without crashing, and nobody logs in without the secret.

A `SaslLogin` is the client's side of a SASL mechanism, and a `Mechanism` the broker's. `mutate` damages bytes at random, `framed`
prefixes their length, and `IdentityProvider` is a fake OAuth server.
"""

import contextlib
import random
import socket
from collections.abc import Callable
from pathlib import Path

import pytest
from identity_provider import AUDIENCE, ISSUER, IdentityProvider
from repeats import soak_after
from sample_messages import mutate, request_frame
from tinykraft.cli.commands.scram_options import parse_add_scram
from tinykraft.cli.failures import UsageError
from tinykraft.clock.randomness import Randomness
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.config.setting import Password
from tinykraft.controller.scram import record_of
from tinykraft.sasl.mechanisms import Mechanism, PlainMechanism, Proven, Rejected, ScramMechanism
from tinykraft.sasl.oauthbearer import WAIT_MS, BearerMechanism, Expectations, KeySet
from tinykraft.testing import BrokerProcess
from tinykraft_wire.client.blocking import BlockingConnection
from tinykraft_wire.client.exchange import LoginFailed
from tinykraft_wire.client.jaas import JaasError, parse_file, parse_module
from tinykraft_wire.client.login import BearerLogin, PlainLogin, SaslLogin, ScramLogin
from tinykraft_wire.client.scram import SCRAMS
from tinykraft_wire.client.security import ClientSecurity
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.messages.sasl_authenticate import SaslAuthenticateRequest
from tinykraft_wire.protocol.messages.sasl_handshake import SaslHandshakeRequest

from .hostile import framed

pytestmark = pytest.mark.timeout(600)
CASES = soak_after(1, [500, 5000])
CONNECTIONS = soak_after(1, [100, 1000])
SECRET = "s3cret"
# A valid JAAS entry with comments, both kinds of quotes and an escape.
ENTRY = f"org.apache.kafka.common.security.plain.PlainLoginModule required /* c */ user_alice=\"{SECRET}\" // c\n a='\\1' b=c;"
ADD_SCRAM = f'SCRAM-SHA-256=[name=alice,salt="c2FsdA==",password={SECRET}]'
# Characters and sequences that mean something to one of the parsers.
MARKS = [*"\"'\\;={}[],/*$\n\0\x01 \u201c", "${", "/*", "=2C", "a=", "\U0001f600"]


def damaged(data: bytes, rng: random.Random) -> bytes:
    """Insert one of MARKS at a random place, possibly many times, or else mutate the bytes."""
    if not data or rng.random() < 0.5:
        at = rng.randrange(len(data) + 1)
        return data[:at] + rng.choice(MARKS).encode() * rng.choice([1, 1, 2, 3000]) + data[at + rng.randrange(3) :]
    return bytes(mutate(data, rng))


@pytest.mark.parametrize("cases", CASES)
@pytest.mark.parametrize(
    ("parse", "text"),
    [(parse_module, ENTRY), (lambda text: parse_file(text, {}), f"KafkaServer {{ {ENTRY} }};"), (parse_add_scram, ADD_SCRAM)],
    ids=["entry", "file", "add-scram"],
)
def test_damaged_text_is_parsed_or_rejected_without_revealing_its_secret(
    parse: Callable[[str], object], text: str, cases: int
) -> None:
    rng, refusals = random.Random(random.random()), []
    # Each option that is read costs a slow hash.
    for _ in range(cases // 10 if parse is parse_add_scram else cases):
        try:
            parse(damaged(damaged(text.encode(), rng), rng).decode(errors="replace"))
        except (JaasError, UsageError) as error:
            refusals.append(str(error))
    assert refusals
    assert [text for text in refusals if SECRET in text] == []


def converse(login: SaslLogin, mechanism: Mechanism, clock: SimulatedClock, carry: Callable[[bytes], bytes]) -> Proven | None:
    """Run a login in memory, passing each message through `carry`. Return the proven identity, or None if the login fails."""
    tokens = login.tokens()
    token = next(tokens)
    with contextlib.suppress(Rejected, LoginFailed, StopIteration):
        while True:
            token = carry(token)
            while (reply := mechanism.evaluate(token)) is None:  # None means that the mechanism is still loading its keys.
                clock.run_until(clock.now_ms + WAIT_MS)
            if isinstance(reply, Proven):
                return reply
            token = tokens.send(carry(reply))
    return None


@pytest.mark.parametrize("cases", CASES)
@pytest.mark.parametrize("name", ["PLAIN", "SCRAM-SHA-256", "OAUTHBEARER"])
def test_damaged_token_never_logs_in_another_user(name: str, cases: int, tmp_path: Path) -> None:
    rng, clock, provider = random.Random(random.random()), SimulatedClock(), IdentityProvider(tmp_path)
    token, users = provider.token(), {"alice": record_of(parse_add_scram(ADD_SCRAM))}
    expected = Expectations(KeySet(provider.jwks_file.as_uri(), 0, clock), (AUDIENCE,), ISSUER, 30, "sub")
    # For each mechanism, the client and a factory of the broker's side. The user "alic" is one lost byte away from "alice".
    sides: dict[str, tuple[SaslLogin, Callable[[], Mechanism]]] = {
        "PLAIN": (PlainLogin("alice", SECRET), lambda: PlainMechanism({"alice": Password(SECRET), "alic": Password("")})),
        "SCRAM-SHA-256": (
            ScramLogin("SCRAM-SHA-256", "alice", SECRET, lambda: "nonce"),
            lambda: ScramMechanism(SCRAMS["SCRAM-SHA-256"], users.get, Randomness(1)),  # type: ignore[arg-type]
        ),
        "OAUTHBEARER": (BearerLogin(lambda: token), lambda: BearerMechanism(expected, clock)),
    }
    login, begin = sides[name]
    outcomes = [
        converse(login, begin(), clock, lambda data: damaged(data, rng) if rng.random() < 0.5 else data) for _ in range(cases)
    ]
    assert {outcome and outcome.user for outcome in outcomes} == {None, "alice"}


@pytest.mark.parametrize("connections", CONNECTIONS)
def test_broker_survives_damaged_logins_and_leaks_nothing_before_authentication(connections: int) -> None:
    rng = random.Random(random.random())
    settings = {
        "listener.security.protocol.map": "PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-256",
        "sasl.jaas.config": ENTRY,
        "connection.failed.authentication.delay.ms": "0",
    }
    with BrokerProcess(settings) as broker:
        answers = b""
        for _ in range(connections):
            version = rng.randrange(2)
            mechanism, token = rng.choice([("PLAIN", b"\0alice\0not-the-s3cret"), ("SCRAM-SHA-256", b"n,,n=alice,r=s3cret")])
            frames = [
                request_frame(ApiVersionsRequest(), 0),
                request_frame(SaslHandshakeRequest(mechanism=mechanism), version),
                # After handshake version 0, the token is sent without a request around it.
                request_frame(SaslAuthenticateRequest(auth_bytes=token), rng.randrange(3)) if version else token,
                request_frame(MetadataRequest(), 4),
            ]
            data = b"".join(
                framed(damaged(frame, rng) if rng.random() < 0.3 else frame) for frame in frames if rng.random() < 0.9
            )
            with socket.create_connection(("127.0.0.1", broker.port), 60) as client, contextlib.suppress(ConnectionError):
                client.sendall(data + bytes(64))
                while part := client.recv(65536):
                    answers += part
        user = BlockingConnection("127.0.0.1", broker.port, "user", security=ClientSecurity(login=PlainLogin("alice", SECRET)))
        cluster_id = user.ask(MetadataRequest(), MetadataResponse).cluster_id
        user.close()
        log = broker.log_path.read_text()
    assert b"Invalid username or password" in answers
    assert str(cluster_id).encode() not in answers
    assert "Traceback" not in log
    assert SECRET not in log
