"""Tests that a setting in quotes stops the start with advice, where the quotes cannot be meant."""

from pathlib import Path

import pytest
from tinykraft.cli.commands.node.start import load_config
from tinykraft.config import BrokerConfig, ConfigError

ADVICE = "quotes are part of a value in a properties file; remove those of "


def load(directory: Path, text: str) -> BrokerConfig:
    (directory / "server.properties").write_text(f"node.id=1\n{text}", encoding="utf-8")
    return load_config(str(directory / "server.properties"), [])


@pytest.mark.parametrize(
    "line",
    [
        'process.roles="broker,controller"',
        "num.partitions='3'",
        'broker.id="1"',
        'log.dirs="/data"',
        'log.dirs="/data" # the disk',
        '"log.dirs=/data"',
        "broker.rack=\u201cnorth\u201d",
        'super.users="User:admin"',
        'super.users=User:node; "User:admin"',
        'super.users=User:"admin"',
        'sasl.oauthbearer.expected.audience=kafka, "shop"',
        'ssl.truststore.location="/ca.crt"',
        'listener.name.plaintext.scram-sha-512.connections.max.reauth.ms="5"',
        'config.providers="env"',
    ],
)
def test_quoted_setting_is_refused_with_advice(tmp_path: Path, line: str) -> None:
    with pytest.raises(ConfigError) as raised:
        load(tmp_path, line)
    assert str(raised.value) == ADVICE + line.partition("=")[0].strip('"')


def test_variables_and_overrides_are_checked_too(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KAFKA_BROKER_RACK", '"north"')
    with pytest.raises(ConfigError, match=f"^{ADVICE}broker.rack, log.dirs$"):
        load_config(None, ["log.dirs='/data'"])


def test_quotes_that_may_be_meant_stay(tmp_path: Path) -> None:
    config = load(tmp_path, 'ssl.key.password="s3cret"\nsuper.users=User:CN="Doe, Jane"\nmetric.reporters=""\nother.tool="x"')
    load(tmp_path, 'ssl.endpoint.identification.algorithm=""')
    assert (config.value("ssl.key.password").value, config.super_users) == ('"s3cret"', ['User:CN="Doe, Jane"'])


def test_data_in_a_directory_with_quotes_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    (tmp_path / "'data'").mkdir()
    (tmp_path / "'data'/meta.properties").touch()
    with pytest.raises(ConfigError, match=r"log\.dirs, and move the data there from .*'data'$"):
        load(tmp_path, "log.dirs='data'")
