"""Tests of finding an installation of Apache Kafka, and of the start command of brokers that were migrated to it.

The message board's brokers normally run tinykraft, its own Kafka-compatible broker. `ApacheKafka(java, home, broker ids)` says
which run Apache Kafka instead. `save` records that in the data directory, `chosen` reads the record, and `installed` searches the
machine.
"""

from dataclasses import replace
from pathlib import Path

import pytest
from board_cli.deployment.apache_kafka import ApacheKafka, chosen, installed
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.startup.preconditions import check_apache_kafka


@pytest.fixture
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A directory as the unpacked archive has it, and a `java` in PATH."""
    home = tmp_path / "kafka"
    programs = home / "bin"
    (home / "libs").mkdir(parents=True)
    programs.mkdir()
    (home / "libs" / "kafka_2.13-4.3.1.jar").touch()
    (programs / "java").write_text("#!/bin/sh\necho 'openjdk version \"21.0.4\" 2024-07-16' >&2\n")
    for name in ("java", "kafka-server-start.sh"):
        (programs / name).touch()
        (programs / name).chmod(0o755)
    for name in ("KAFKA_HOME", "JAVA_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("PATH", str(programs))
    return home


@pytest.mark.parametrize("named", [True, False])
def test_installation_is_found_by_kafka_home_or_by_its_start_script(
    home: Path, monkeypatch: pytest.MonkeyPatch, named: bool
) -> None:
    if named:
        monkeypatch.setenv("KAFKA_HOME", str(home))
        (home / "bin" / "kafka-server-start.sh").unlink()
    assert installed() == ApacheKafka(str(home / "bin" / "java"), str(home))


@pytest.mark.parametrize(
    ("missing", "words"),
    [
        ("bin/java", "needs Java 17 or newer"),
        ("bin/kafka-server-start.sh", "KAFKA_HOME"),
        ("libs/kafka_2.13-4.3.1.jar", "is not an unpacked Apache Kafka 4.3 or newer"),
    ],
)
def test_missing_java_script_or_jar_is_reported(home: Path, missing: str, words: str) -> None:
    (home / missing).unlink()
    with pytest.raises(CliError, match=words):
        installed()


def test_outdated_kafka_or_java_is_rejected(home: Path) -> None:
    jar = home / "libs" / "kafka_2.13-4.3.1.jar"
    jar.rename(jar.with_name("kafka_2.13-4.2.0.jar"))
    with pytest.raises(CliError, match="or older"):
        installed()
    java = home / "bin" / "java"
    java.write_text(java.read_text().replace("21.0.4", "11.0.2"))
    with pytest.raises(CliError, match="needs Java 17"):
        installed()


def test_missing_installation_or_damaged_record_is_reported_with_a_remedy(home: Path, tmp_path: Path) -> None:
    kafka = installed()
    kafka.save(tmp_path)
    check_apache_kafka(Layout(tmp_path))
    replace(kafka, home="/gone", brokers=(1,)).save(tmp_path)
    with pytest.raises(CliError, match=r"/gone is no longer there.*remove .*apache-kafka\.json"):
        check_apache_kafka(Layout(tmp_path))
    (tmp_path / "apache-kafka.json").write_text("{")
    with pytest.raises(CliError, match="is damaged: remove it"):
        check_apache_kafka(Layout(tmp_path))


def test_brokers_that_moved_keep_ports_settings_and_directories(tmp_path: Path) -> None:
    assert chosen(tmp_path) is None
    ApacheKafka("/usr/bin/java", "/opt/kafka", (2,)).save(tmp_path)
    brokers = {spec.name: spec for spec in Layout(tmp_path).processes() if spec.name.startswith("broker")}
    assert [spec.kind for spec in brokers.values()] == ["", "Apache Kafka", ""]
    ours, kafka = brokers["broker-1"], brokers["broker-2"]
    assert kafka.command[0] == "/usr/bin/java"
    # The names of the broker settings (name=value) on each command line.
    settings = [
        {part.partition("=")[0] for part in spec.command if "=" in part and not part.startswith("-")} for spec in (ours, kafka)
    ]
    assert settings[0] == settings[1]
    assert f"log.dir={tmp_path / 'broker-2'}" in kafka.command
