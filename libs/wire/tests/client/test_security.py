"""Tests how a Kafka client's TLS and SASL properties are validated, and translated between Java's and librdkafka's names.

`ClientSecurity` is the parsed form that this package's own client uses, and `for_librdkafka` returns the same settings for
confluent-kafka. `IdentityProvider` is a fake OAuth server. "민지" is a user name that is not ASCII.
"""

from pathlib import Path

import pytest
from identity_provider import CLIENT_ID, CLIENT_SECRET, IdentityProvider
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft_wire.client.exchange import ConnectionFailed, LoginFailed
from tinykraft_wire.client.login import PlainLogin
from tinykraft_wire.client.security import ClientSecurity, SecurityError, for_librdkafka, read_properties

SASL = {"security.protocol": "SASL_PLAINTEXT"}
LIBRDKAFKA = SASL | {"sasl.mechanism": "PLAIN", "sasl.username": "민지", "sasl.password": "s3cret"}
ENTRY = 'org.apache.kafka.common.security.plain.PlainLoginModule required \\\r\n username="민지" \\\r\n password="s3cret";'


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig"])
@pytest.mark.parametrize(
    "text",
    [
        f"security.protocol = SASL_PLAINTEXT \r\nsasl.jaas.config={ENTRY}\r\nacks=all\r\nssl.truststore.location=unused",
        "security.protocol=sasl_plaintext\nsasl.mechanisms=plain\nsasl.username=민지\nsasl.password=s3cret\n",
    ],
    ids=["java", "librdkafka"],
)
def test_java_and_librdkafka_properties_give_the_same_login(tmp_path: Path, text: str, encoding: str) -> None:
    file = tmp_path / "client.properties"
    file.write_bytes(text.encode(encoding))
    security = ClientSecurity.from_file(file)
    assert (security.login, security.tls) == (PlainLogin("민지", "s3cret"), None)
    assert "s3cret" not in repr(security)
    assert for_librdkafka(read_properties(file)) == LIBRDKAFKA


def test_login_is_read_from_the_jaas_file_named_in_kafka_opts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "jaas.conf").write_text(f"KafkaClient {{ {ENTRY} }};")
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={tmp_path}/jaas.conf")
    assert for_librdkafka(SASL) == LIBRDKAFKA


@pytest.mark.parametrize(
    ("properties", "words"),
    [
        ({"security.protocol": "TLS"}, "is not one of PLAINTEXT, SSL"),
        ({"sasl.password": "s3cret"}, "no security.protocol"),
        (SASL | {"sasl.username": "u", "sasl.password": "s3cret"}, "sasl.mechanism is missing"),
        (LIBRDKAFKA | {"sasl.username": ""}, "the username is missing"),
        (SASL | {"sasl.jaas.config": 'a.B required password="s3cret'}, "sasl.jaas.config: the quote"),
        ({"security.protocol": "SSL", "ssl.truststore.location": "/no/such/file"}, "/no/such/file"),
    ],
)
def test_invalid_properties_are_rejected_without_revealing_the_password(properties: dict[str, str], words: str) -> None:
    for read in (ClientSecurity.of, for_librdkafka):
        with pytest.raises(SecurityError, match=words) as raised:
            read(properties)
        assert "s3cret" not in str(raised.value)


def test_tls_stores_are_translated_between_java_and_librdkafka_settings(tmp_path: Path) -> None:
    alice = CertificateAuthority(tmp_path).issue("alice", password="s3cret")
    common = {"security.protocol": "SSL", "ssl.key.password": "s3cret"}
    translated = for_librdkafka(alice.settings | common | {"ssl.endpoint.identification.algorithm": ""})
    assert translated == common | {
        "ssl.ca.pem": alice.authority_path.read_text(),
        "ssl.certificate.pem": alice.certificate_path.read_text(),
        "ssl.key.pem": alice.key_path.read_text(),
        "ssl.endpoint.identification.algorithm": "none",
    }
    paths = {"ca": alice.authority_path, "certificate": alice.certificate_path, "key": alice.key_path}
    by_file = common | {f"ssl.{part}.location": str(path) for part, path in paths.items()}
    assert for_librdkafka(by_file) == by_file
    for properties, checks_host in ((translated, False), (by_file, True)):
        context = ClientSecurity.of(properties).tls
        assert context is not None
        assert (len(context.get_ca_certs()), context.check_hostname) == (1, checks_host)


def test_access_token_is_cached_and_a_wrong_client_secret_fails_the_login(tmp_path: Path) -> None:
    provider = IdentityProvider(tmp_path)
    with provider.served() as url:
        entry = f'x.OAuthBearerLoginModule required clientId="{CLIENT_ID}" clientSecret="{CLIENT_SECRET}" extension_a="b";'
        properties = SASL | {"sasl.jaas.config": entry, "sasl.oauthbearer.token.endpoint.url": url}
        security = ClientSecurity.of(properties)
        assert security.login is not None
        with pytest.raises(ConnectionFailed, match="no access token yet"):
            next(security.login.tokens())
        security.refresh()
        security.refresh()
        assert (provider.requests, security.needs_refresh) == (["POST"], False)
        assert next(security.login.tokens()).endswith(b"\x01a=b\x01\x01")  # OAUTHBEARER separates its extensions by the byte 1.
        with pytest.raises(LoginFailed, match="check the client id"):
            ClientSecurity.of(for_librdkafka(properties) | {"sasl.oauthbearer.client.secret": "wrong"}).refresh()


@pytest.mark.parametrize(
    ("options", "words"),
    [
        ('unsecuredLoginPrincipalClaimName="name"', "needs a user: set unsecuredLoginStringClaim_name"),
        ('unsecuredLoginLifetimeSeconds="1h"', "unsecuredLoginLifetimeSeconds=1h is not a number"),
        ('unsecuredLoginNumberClaim_exp="1"', "iat and exp cannot be set"),
        ('unsecuredLoginStringClaim_team="shop"', "only a user and scopes"),
    ],
)
def test_invalid_unsigned_token_options_are_rejected_unless_there_is_a_token_endpoint(options: str, words: str) -> None:
    properties = SASL | {"sasl.jaas.config": f'x.OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="a" {options};'}
    with pytest.raises(SecurityError, match=words):
        for_librdkafka(properties)
    assert ClientSecurity.of(properties | {"sasl.oauthbearer.token.endpoint.url": "file:/token"}).access_tokens is not None


@pytest.mark.parametrize(("encoding", "problem"), [("cp949", "line 2 is not UTF-8"), ("utf-16", "line 1 is UTF-16")])
def test_password_in_another_encoding_is_refused_and_not_shown(tmp_path: Path, encoding: str, problem: str) -> None:
    file = tmp_path / "client.properties"
    file.write_bytes("# 설정\nsasl.password=s3cret비밀\n".encode(encoding))
    with pytest.raises(SecurityError, match=f"client.properties: {problem}.*save the file as UTF-8") as caught:
        ClientSecurity.from_file(file)
    assert "s3cret" not in str(caught.value)
