"""Tests the commands and `tinykraft_cluster` against a SASL_SSL broker with users from `format --add-scram` and a JAAS file.

`--command-config` names a client properties file, in the format of Kafka's Java client or of librdkafka. `tinykraft_cluster` is
the library that takes snapshots of a cluster's state for monitoring. Every password contains "s3cret", so that a leak is easy to
find.
"""

import asyncio
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

import pytest
from tinykraft.cli import main as cli
from tinykraft.testing import BrokerProcess, process
from tinykraft.testing.certificates import CertificateAuthority
from tinykraft_cluster.snapshots import NoResponse, take_snapshot
from tinykraft_wire.client.security import ClientSecurity

from .conftest import Run

KAFKA = "org.apache.kafka.common.security"
# With a byte order mark and CRLF, as Windows editors save it.
JAAS = f"""\ufeffKafkaServer {{\r
    {KAFKA}.scram.ScramLoginModule required;\r
    {KAFKA}.plain.PlainLoginModule required\r
    user_bob="bob-s3cret";\r
}};"""


class Secured(NamedTuple):
    """The secured broker's address, and methods that write a client properties file for it and return the path."""

    address: str
    directory: Path

    def file(self, text: str) -> str:
        path = self.directory / "client.properties"
        path.write_text(f"security.protocol=SASL_SSL\n{text}", "utf-8")
        return str(path)

    def java(self, password: str = "alice,s3cret") -> str:
        """Log in as alice with SCRAM, in the Java client's format."""
        entry = f'{KAFKA}.scram.ScramLoginModule required \\\n  username="alice" \\\n  password="{password}";'
        return self.file(
            f"sasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config={entry}\nssl.truststore.location={self.directory.as_posix()}/ca.crt"
        )

    def librdkafka(self, more: str = "") -> str:
        """Log in as bob with PLAIN, in librdkafka's format. The lines in `more` are appended."""
        login = "sasl.mechanisms=PLAIN\nsasl.username=bob\nsasl.password=bob-s3cret"
        return self.file(f"{login}\nssl.ca.location={self.directory.as_posix()}/ca.crt\n{more}")


@pytest.fixture(scope="module")
def secured(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Secured]:
    directory = tmp_path_factory.mktemp("secured")
    (directory / "jaas.conf").write_text(JAAS, "utf-8")
    settings = CertificateAuthority(directory).issue("broker").settings | {
        "listener.security.protocol.map": "PLAINTEXT:SASL_SSL,CONTROLLER:PLAINTEXT",
        "sasl.enabled.mechanisms": "PLAIN,SCRAM-SHA-512",
        "offsets.topic.num.partitions": "1",
    }
    broker = BrokerProcess(settings, directory)
    user = 'SCRAM-SHA-512=[name="alice", password=alice,s3cret, iterations=4096]'
    assert cli.main(["format", "-t", "secured", "--override", f"log.dirs={broker.data}", "--add-scram", user]) == 0
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("KAFKA_OPTS", f"-Xss1m -Djava.security.auth.login.config={directory}/jaas.conf")
        # `BrokerProcess` normally withholds KAFKA_* variables from the broker.
        patch.setattr(process, "MEANT_FOR_OTHERS", ())
        broker.start()
    yield Secured(broker.bootstrap_servers, directory)
    broker.stop()
    assert "s3cret" not in broker.log_path.read_text()


@pytest.mark.ci
@pytest.mark.parametrize(
    "command",
    [
        "topics --list",
        "configs --describe --broker 1 --all",
        "consumer-groups --list",
        "features describe",
        "metadata-quorum describe --status",
        "migrate check",
        "transactions list",
    ],
)
def test_command_logs_in_with_its_command_config(run: Run, secured: Secured, command: str) -> None:
    name, *rest = command.split()
    done = run(name, "--command-config", secured.java(), *rest, server=secured.address)
    assert (done.status, done.err) == (0, "")


@pytest.mark.ci
def test_the_console_clients_take_kafkas_flags(run: Run, secured: Secured) -> None:
    sent = run("console-producer", "--producer.config", secured.java(), "--topic", "t", stdin=b"one\n", server=secured.address)
    assert sent.status == 0
    file = secured.librdkafka("acks=all\nuser_s3cret=x")
    arguments = ("--consumer.config", file, "--topic", "t", "--from-beginning", "--max-messages", "1")
    read = run("console-consumer", *arguments, server=secured.address)
    assert read.lines == ["one"]
    assert f"ignored in {file}: acks, a line that is no setting\n" in read.err


@pytest.mark.parametrize("command", ["topics --list", "console-producer --topic t", "console-consumer --topic t"])
def test_wrong_password_gives_one_error_and_no_retry(run: Run, secured: Secured, command: str) -> None:
    name, *rest = command.split()
    done = run(name, "--command-config", secured.java("wrong"), *rest, stdin=b"one\n", server=secured.address)
    assert done.status == 1
    assert done.err.startswith(f"tinykraft {name}: cannot log in at {secured.address}: Authentication failed during")
    assert done.err.count("cannot log in") == 1


def test_missing_login_and_untrusted_certificate_authority_are_reported(run: Run, secured: Secured) -> None:
    for more, words in (
        ("security.protocol=SSL", "is security.protocol that of its listener?"),
        ("ssl.ca.location=", "certificate"),
    ):
        done = run("topics", "--list", "--command-config", secured.librdkafka(more), server=secured.address)
        assert (done.status, words in done.err) == (1, True), done.err


def test_cluster_snapshot_logs_in(secured: Secured) -> None:
    seen = asyncio.run(take_snapshot(secured.address, 60, security=ClientSecurity.from_file(secured.librdkafka())))
    assert [broker.answers for broker in seen.brokers.values()] == [True]
    with pytest.raises(NoResponse, match="cannot log in") as raised:
        asyncio.run(take_snapshot(secured.address, 60, security=ClientSecurity.from_file(secured.java("wrong"))))
    assert raised.value.refused
