"""Tests of the steps before the services start, against real brokers: topics, the cluster id, migrations and keys.

Each step takes a callback that it calls while it waits, and that raises to cancel the start: here `go_on` or `stop`. TOPICS are
the event topics. Each has a dead letter topic (.dlt) for each of the consumer GROUPS.
"""

import base64
import socket
import sqlite3
import time
from concurrent.futures import Future
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.startup import prepare, stores
from board_cli.services import GROUPS, SERVICES, TOPICS
from confluent_kafka import KafkaError, KafkaException
from confluent_kafka.admin import AdminClient, AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic, ResourceType
from tinykraft.testing import BrokerProcess, BrokerThread, Cluster


class Stop(Exception):
    """Cancels a step, as the supervisor does when the board is asked to stop."""


def go_on() -> None:
    pass


def stop() -> None:
    raise Stop


def test_topic_creation_is_idempotent_and_event_topics_have_unlimited_retention() -> None:
    with BrokerThread() as broker:
        for _ in range(2):
            prepare.create_topics(broker.bootstrap_servers, go_on)
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        topics = {name: len(topic.partitions) for name, topic in admin.list_topics(timeout=30).topics.items() if name[0] != "_"}
        events = [f"{topic}{suffix}" for topic in TOPICS for suffix in ("", *(f".{group}.dlt" for group in GROUPS))]
        queues = ["popular-jobs", "read-view-jobs"]
        assert topics == dict.fromkeys(events, 3) | dict.fromkeys(queues, 1)
        resources = [ConfigResource(ResourceType.TOPIC, name) for name in topics]
        retention = {
            resource.name: future.result()["retention.ms"].value for resource, future in admin.describe_configs(resources).items()
        }
        # What waits in a queue for a day is out of date.
        assert retention == dict.fromkeys(events, "-1") | dict.fromkeys(queues, "86400000")


@pytest.mark.ci
def test_event_topics_are_fsynced_on_a_cluster_that_does_not_unless_it_refuses_that() -> None:
    warnings: list[str] = []
    with BrokerProcess() as broker, broker.faults() as faults:
        faults.fail("CreateTopics", "POLICY_VIOLATION", times=1, topic=TOPICS[0])
        prepare.create_topics(broker.bootstrap_servers, go_on, warnings.append)
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        names = [*TOPICS[:2], f"{TOPICS[0]}.{GROUPS[0]}.dlt"]
        configs = admin.describe_configs([ConfigResource(ResourceType.TOPIC, name) for name in names])
        found = {resource.name: future.result()["flush.messages"].value for resource, future in configs.items()}
    assert found == dict.fromkeys(names, "1") | {TOPICS[0]: str(2**63 - 1)}
    (warning,) = warnings
    assert warning.startswith(f"warning: {TOPICS[0]} lacks flush.messages=1")


@pytest.mark.ci
def test_existing_topics_with_kafkas_default_are_fsynced_as_soon_as_the_cluster_allows_it() -> None:
    never, letters = str(2**63 - 1), f"{TOPICS[0]}.{GROUPS[0]}.dlt"
    chosen = {TOPICS[1]: "100", TOPICS[2]: never}
    settings = {TOPICS[0]: {}, letters: {}} | {name: {"flush.messages": value} for name, value in chosen.items()}
    warnings: list[str] = []
    with BrokerProcess() as broker, broker.faults() as faults:
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        topics = [NewTopic(name, 3, config=prepare.RETENTION_SETTINGS | more) for name, more in settings.items()]
        for future in admin.create_topics(topics).values():
            future.result(30)

        def start() -> dict[str, str]:
            prepare.create_topics(broker.bootstrap_servers, go_on, warnings.append)
            configs = admin.describe_configs([ConfigResource(ResourceType.TOPIC, name) for name in settings])
            return {resource.name: future.result()["flush.messages"].value for resource, future in configs.items()}

        faults.fail("IncrementalAlterConfigs", "TOPIC_AUTHORIZATION_FAILED", times=1)
        assert start() == dict.fromkeys(settings, never) | chosen
        assert start() == dict.fromkeys(settings, "1") | chosen
    (warning,) = warnings
    assert "flush.messages=1" in warning and f"{TOPICS[0]}, {letters}" in warning


@pytest.mark.ci
@pytest.mark.parametrize(
    ("name", "value"), [("retention.ms", "604800000"), ("retention.bytes", "1000000"), ("cleanup.policy", "compact")]
)
def test_topic_that_loses_events_is_rejected_with_a_command_that_fixes_it(name: str, value: str) -> None:
    with BrokerThread() as broker:
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        admin.create_topics([NewTopic(TOPICS[0], 3, config={**prepare.RETENTION_SETTINGS, name: value})])[TOPICS[0]].result(30)
        with pytest.raises(CliError, match=rf"(?s)has {name}={value} .*{TOPICS[0]} --add-config {name}=") as refused:
            prepare.create_topics(broker.bootstrap_servers, go_on)
        # Apply the name=value at the end of the suggested command.
        setting = ConfigEntry(*str(refused.value).rpartition(" ")[2].split("="), incremental_operation=AlterConfigOpType.SET)
        resource = ConfigResource(ResourceType.TOPIC, TOPICS[0], incremental_configs=[setting])
        admin.incremental_alter_configs([resource])[resource].result()
        prepare.create_topics(broker.bootstrap_servers, go_on)


def test_a_topic_with_too_few_partitions_is_refused() -> None:
    count, remedy = 1, f"--alter --topic {TOPICS[1]} --partitions 3"
    with BrokerThread() as broker:
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        admin.create_topics([NewTopic(TOPICS[1], count, config=prepare.RETENTION_SETTINGS)])[TOPICS[1]].result(30)
        with pytest.raises(CliError, match=rf"(?s){TOPICS[1]} .* needs 3 partitions, and has {count}.*{remedy}"):
            prepare.create_topics(broker.bootstrap_servers, go_on)


def forbidden(names: list[Any]) -> dict[Any, "Future[None]"]:
    """Return an admin client's result in which every request was denied."""
    future: Future[None] = Future()
    future.set_exception(KafkaException(KafkaError(KafkaError.TOPIC_AUTHORIZATION_FAILED)))
    return dict.fromkeys(names, future)


@pytest.mark.ci
def test_account_without_admin_rights_works_if_the_topics_exist(monkeypatch: pytest.MonkeyPatch) -> None:
    with BrokerThread() as broker:
        prepare.create_topics(broker.bootstrap_servers, go_on)
        monkeypatch.setattr(AdminClient, "create_topics", lambda _, topics, **__: forbidden([topic.topic for topic in topics]))
        monkeypatch.setattr(AdminClient, "describe_configs", lambda _, resources, **__: forbidden(resources))
        warnings: list[str] = []
        prepare.create_topics(broker.bootstrap_servers, go_on, warnings.append)
        assert ["may not read the settings" in warning for warning in warnings] == [True] * len(TOPICS)
        admin = AdminClient({"bootstrap.servers": broker.bootstrap_servers})
        admin.delete_topics(["popular-jobs"])["popular-jobs"].result(30)
        with pytest.raises(CliError, match=r"may not create.*\n +--topic popular-jobs --partitions 1 --config retention.ms=\d+$"):
            prepare.create_topics(broker.bootstrap_servers, go_on)


@pytest.mark.full
def test_new_topics_get_three_replicas_and_an_existing_one_with_one_gets_a_warning() -> None:
    with Cluster(3, {"default.replication.factor": "1", "min.insync.replicas": "1"}) as cluster:
        admin = AdminClient({"bootstrap.servers": cluster.bootstrap_servers})
        admin.create_topics([NewTopic(TOPICS[0], 3, config=prepare.RETENTION_SETTINGS)])[TOPICS[0]].result(30)
        warnings: list[str] = []
        prepare.create_topics(cluster.bootstrap_servers, go_on, warnings.append)
        assert len(warnings) == 1
        assert f"one replica on a cluster of 3 brokers: {TOPICS[0]}. " in warnings[0]
        assert len(admin.list_topics(timeout=30).topics[TOPICS[1]].partitions[0].replicas) == 3


@pytest.mark.ci
def test_topic_creation_times_out_without_a_broker_and_can_be_cancelled(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(prepare, "REQUEST_TIMEOUT_SECONDS", 0.3)
    monkeypatch.setattr(prepare, "CREATE_TIMEOUT_SECONDS", 0.5)
    with pytest.raises(CliError, match=r"could not be created on the broker at 127.0.0.1:1: "):
        prepare.create_topics("127.0.0.1:1", go_on)
    with pytest.raises(Stop):
        prepare.create_topics("127.0.0.1:1", stop)


@pytest.mark.full
@pytest.mark.parametrize(
    ("api", "error", "topic"),
    [
        ("DescribeConfigs", "UNKNOWN_TOPIC_OR_PARTITION", None),
        ("CreateTopics", "REQUEST_TIMED_OUT", None),
        ("Metadata", "UNKNOWN_TOPIC_OR_PARTITION", "popular-jobs"),
    ],
)
def test_topic_creation_waits_longer_for_a_slow_cluster(
    monkeypatch: pytest.MonkeyPatch, api: str, error: str, topic: str | None
) -> None:
    monkeypatch.setattr(prepare, "CREATE_TIMEOUT_SECONDS", 0.3)
    with BrokerThread() as broker, broker.faults() as faults:
        fault = faults.fail(api, error, topic=topic, times=5)
        prepare.create_topics(broker.bootstrap_servers, go_on)
        assert fault.hits == 5


@pytest.mark.ci
def test_topic_creation_names_a_topic_that_never_appears(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(prepare, "CREATE_TIMEOUT_SECONDS", 0)
    monkeypatch.setattr(prepare, "_SLOW_CLUSTER_TIMEOUT_SECONDS", 0)
    with BrokerThread() as broker, broker.faults() as faults:
        faults.fail("Metadata", "UNKNOWN_TOPIC_OR_PARTITION", topic="popular-jobs", times=None)
        with pytest.raises(CliError, match=r"accepted .*, but does not list it"):
            prepare.create_topics(broker.bootstrap_servers, go_on)


def test_leader_election_on_hanging_brokers_times_out_and_can_be_cancelled(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setattr(Layout, "bootstrap_servers", f"127.0.0.1:{silent.getsockname()[1]}")
        with pytest.raises(Stop):
            prepare.spread_leaders(Layout(tmp_path), stop)
        monkeypatch.setattr(prepare, "REQUEST_TIMEOUT_SECONDS", 0.1)
        prepare.spread_leaders(Layout(tmp_path), go_on)


def test_other_cluster_is_rejected_unless_a_republish_is_pending(tmp_path: Path) -> None:
    """Another cluster lacks the board's events. A republish writes the services' whole state to it again."""
    layout = Layout(tmp_path)
    with BrokerThread() as first, BrokerThread() as second:
        for _ in range(2):
            prepare.check_cluster(replace(layout, external_broker=first.bootstrap_servers))
        cluster_id = (tmp_path / prepare.CLUSTER_FILE).read_text().strip()
        with pytest.raises(CliError, match=f"belongs to the cluster {cluster_id}, the broker at {second.bootstrap_servers}"):
            prepare.check_cluster(replace(layout, external_broker=second.bootstrap_servers))
        layout.paths.republish_marker.touch()
        prepare.check_cluster(replace(layout, external_broker=second.bootstrap_servers))
        assert (tmp_path / prepare.CLUSTER_FILE).read_text().strip() != cluster_id


def test_cluster_id_for_several_brokers_is_generated_once(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    stores.name_cluster(layout)
    name = layout.paths.cluster_id_file.read_text().strip()
    # As Kafka's random-uuid: 16 bytes, base64 without padding.
    assert len(base64.urlsafe_b64decode(name + "==")) == 16
    stores.name_cluster(layout)
    assert layout.paths.cluster_id_file.read_text().strip() == name
    brokers = [spec for spec in layout.processes() if spec.name.startswith("broker-")]
    assert [spec.env["CLUSTER_ID"] for spec in brokers] == [name] * 3


@pytest.mark.parametrize("layout", [{"brokers": 1}, {"external_broker": "kafka.example:9092"}])
def test_no_cluster_id_is_generated_for_a_single_or_external_broker(tmp_path: Path, layout: dict[str, Any]) -> None:
    stores.name_cluster(Layout(tmp_path, **layout))
    assert list(tmp_path.iterdir()) == []


@pytest.mark.full
def test_migration_creates_the_tables_and_can_be_repeated(tmp_path: Path) -> None:
    for _ in range(2):
        stores.migrate(Layout(tmp_path), SERVICES["article"], go_on)
    database = sqlite3.connect(tmp_path / "article" / "db.sqlite3")
    tables = {name for (name,) in database.execute("SELECT name FROM sqlite_master WHERE type = 'table'")}
    database.close()
    assert "django_migrations" in tables
    assert len(tables) > 3


@pytest.mark.full
def test_failed_migration_is_reported_with_its_output(tmp_path: Path) -> None:
    (tmp_path / "article" / "db.sqlite3").mkdir(parents=True)
    with pytest.raises(CliError, match=r"(?s)manage.py migrate of article failed:\n.*unable to open database file"):
        stores.migrate(Layout(tmp_path), SERVICES["article"], go_on)


def test_a_migration_ends_when_the_board_is_asked_to_stop(tmp_path: Path) -> None:
    began = time.monotonic()
    with pytest.raises(Stop):
        stores.migrate(Layout(tmp_path), SERVICES["article"], stop)
    assert time.monotonic() - began < 10


@pytest.mark.full
def test_keys_are_created_once_and_only_web_gets_the_private_ones(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    stores.make_keys(layout, go_on)
    files = [layout.paths.public_key_file, *layout.paths.private_key_files.values()]
    before = [path.read_bytes() for path in files]
    assert all(before)
    assert [path.stat().st_mode & 0o077 for path in layout.paths.private_key_files.values()] == [0, 0]
    stores.make_keys(layout, go_on)
    assert [path.read_bytes() for path in files] == before
    knowing = [
        name for name, service in SERVICES.items() if layout.paths.private_key_files.keys() & layout.service_env(service).keys()
    ]
    assert knowing == ["web"]
    assert {layout.service_env(service)["TOKEN_PUBLIC_KEY_FILE"] for service in SERVICES.values()} == {
        str(layout.paths.public_key_file)
    }
