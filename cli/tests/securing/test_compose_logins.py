"""Tests of how services get their Kafka logins under Docker Compose, where adding one must restart no broker."""

import subprocess
import sys
from pathlib import Path

import pytest
from board_cli.compose import logins
from board_cli.securing.files import PLAIN_MODULE
from confluent_kafka.admin import AdminClient
from tinykraft.testing import BrokerThread
from tinykraft_wire.client.properties import parse_properties

# The image of the container `secrets` has no service, and only the broker's dependencies.
IN_THE_SECRETS_IMAGE = """
import sys
from pathlib import Path
from board_cli import services
services.SERVICES.clear()
before = set(sys.modules)
from board_cli.compose import security
security.start(security.Secrets(Path("secrets").absolute()), Path("keys"))
packages = {name.partition(".")[0] for name in set(sys.modules) - before} - sys.stdlib_module_names
print(*(name for name in packages if not name.startswith("_")))
"""


def test_secrets_are_written_for_the_mounted_volumes_with_only_the_brokers_dependencies(tmp_path: Path) -> None:
    (tmp_path / "secrets/services/article").mkdir(parents=True)
    command = [sys.executable, "-c", IN_THE_SECRETS_IMAGE]
    output = subprocess.check_output(command, cwd=tmp_path, env={"BOARD_SECURE": "on"}, text=True, timeout=60)
    assert set(output.splitlines()[-1].split()) <= {"board_cli", "tinykraft", "tinykraft_wire", "cryptography"}
    assert 'username="article"' in (tmp_path / "secrets/services/article/client.properties").read_text()
    assert "user_article=" in (tmp_path / "secrets/brokers/jaas.conf").read_text()


@pytest.mark.ci
def test_an_added_service_gets_a_scram_user_and_keeps_its_password(tmp_path: Path) -> None:
    login = f'sasl.mechanism=PLAIN\nsasl.jaas.config={PLAIN_MODULE} required username="admin" password="of-admin";'
    (tmp_path / "client.properties").write_text(f"security.protocol=PLAINTEXT\n{login}\n")
    (tmp_path / "valkey-password").write_text("of valkey\n")
    directory = tmp_path / "word-count"
    with BrokerThread() as broker:
        logins.write(broker.bootstrap_servers, tmp_path, directory)
        first = (directory / "client.properties").read_text()
        logins.write(broker.bootstrap_servers, tmp_path, directory)
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        assert list(admin.describe_user_scram_credentials().result(30)) == ["word-count"]
    assert (directory / "client.properties").read_text() == first
    assert "of-admin" not in first
    assert 'ScramLoginModule required username="word-count"' in parse_properties(first)["sasl.jaas.config"]
    assert (directory / "valkey-password").read_text() == "of valkey\n"

    (tmp_path / "client.properties").write_text("")  # The board is switched back to plain.
    logins.write("", tmp_path, directory)
    assert (directory / "client.properties").read_text() == ""
