"""Tests passwords that a client's properties take from Kafka's config providers. The broker's tests cover their parameters."""

from pathlib import Path

import pytest
from tinykraft_wire.client.config_providers import DIRECTORY, ENVIRONMENT, FILE
from tinykraft_wire.client.security import ClientSecurity, SecurityError, for_librdkafka

DECLARED = {
    "config.providers": "env,file,dir",
    "config.providers.env.class": ENVIRONMENT,
    "config.providers.file.class": FILE,
    "config.providers.dir.class": DIRECTORY,
}


def login_with(password: str) -> dict[str, str]:
    entry = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="ann" password="{password}";'
    return {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": entry}


@pytest.mark.parametrize("reference", ["${env:OWN_PASSWORD}", "${file:HERE/secrets:password}", "${dir:HERE:password}"])
def test_password_comes_from_a_provider(reference: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("OWN_PASSWORD", "s3cret")
    (tmp_path / "secrets").write_text("password=s3cret\n")
    (tmp_path / "password").write_text("s3cret")
    properties = DECLARED | login_with(reference.replace("HERE", tmp_path.as_posix())) | {"group.id": "${env:OWN_UNSET}"}
    assert for_librdkafka(properties)["sasl.password"] == "s3cret"


@pytest.mark.parametrize(
    ("properties", "message"),
    [
        (login_with("${env:OWN_UNSET}"), "provider env, which is not declared; add config.providers=env and"),
        (DECLARED | login_with("${env:OWN_UNSET}"), "OWN_UNSET} has no value"),
        (DECLARED | login_with("${file:/no/such/file:password}"), "cannot read"),
        (DECLARED | login_with("${env:X}") | {"config.providers.env.class": "org.example.Vault"}, "Vault is not supported"),
    ],
)
def test_reference_without_a_value_is_an_error(properties: dict[str, str], message: str) -> None:
    with pytest.raises(SecurityError, match=message):
        ClientSecurity.of(properties)


def test_password_that_only_resembles_a_reference_stays() -> None:
    assert for_librdkafka(login_with("a${b:c}"))["sasl.password"] == "a${b:c}"
