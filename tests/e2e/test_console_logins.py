"""Checks that `./board console` gets the variables on which a login depends, although it drops those of a board."""

from collections.abc import Iterator
from pathlib import Path

import pytest
import requests
from standalone_console import standalone_console
from tinykraft.testing import BrokerThread, Security
from tinykraft_wire.client.config_providers import ENVIRONMENT
from tinykraft_wire.client.properties import render_properties


@pytest.fixture(scope="module")
def broker() -> Iterator[BrokerThread]:
    with BrokerThread(security=Security()) as secured:
        yield secured


def serves(broker: BrokerThread, properties: dict[str, str], directory: Path) -> bool:
    """The console starts only after it has logged in."""
    file = directory / "client.properties"
    file.write_text(render_properties(properties))
    with standalone_console(broker.bootstrap_servers, "--command-config", str(file)) as (origin, _):
        return requests.get(f"{origin}/console", timeout=60).ok


def test_login_is_in_the_jaas_file_of_kafka_opts(broker: BrokerThread, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    properties = broker.client().java
    (tmp_path / "jaas.conf").write_text(f"KafkaClient {{ {properties.pop('sasl.jaas.config')} }};")
    monkeypatch.setenv("KAFKA_OPTS", f"-Djava.security.auth.login.config={tmp_path / 'jaas.conf'}")
    assert serves(broker, properties, tmp_path)


def test_password_is_in_a_variable(broker: BrokerThread, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    client = broker.client()
    monkeypatch.setenv("KAFKA_PASSWORD", client.password)
    entry = client.java["sasl.jaas.config"].replace(client.password, "${env:KAFKA_PASSWORD}")
    properties = client.java | {"sasl.jaas.config": entry, "config.providers": "env", "config.providers.env.class": ENVIRONMENT}
    assert serves(broker, properties, tmp_path)
