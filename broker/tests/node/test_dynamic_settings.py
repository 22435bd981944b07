"""Tests that broker settings changed at run time take effect on the intended brokers, also after a restart."""

import pytest
from tinykraft.client import ClientConnection
from tinykraft.config.broker import _warn_once
from tinykraft.config.entries import ConfigSource
from tinykraft.log.cleaner import LogCleaner
from tinykraft.log.log_manager import LogManager
from tinykraft.metadata.image import BROKER_RESOURCE
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.describe_configs import DescribeConfigsRequest, DescribeConfigsResource
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest

from .machines import IDS, Machines

SET, DELETE = 0, 1
BACKOFF = "log.cleaner.backoff.ms"


def alter(machines: Machines, broker: str, settings: dict[str, str | None]) -> ErrorCode:
    """Change settings of one broker, or of all if `broker` is empty, and wait until they apply. None deletes a setting."""
    changes = [AlterableConfig(name=key, config_operation=SET if text else DELETE, value=text) for key, text in settings.items()]
    resource = AlterConfigsResource(resource_type=BROKER_RESOURCE, resource_name=broker, configs=changes)
    code = ErrorCode(machines.ask(1, IncrementalAlterConfigsRequest(resources=[resource])).responses[0].error_code)
    machines.run(1000)
    return code


def described(machines: Machines, node_id: int, name: str) -> tuple[str, int]:
    """Return a setting's value and source, as DescribeConfigs reports them for this broker."""
    resource = DescribeConfigsResource(resource_type=BROKER_RESOURCE, resource_name=str(node_id), configuration_keys=[name])
    (entry,) = machines.ask(node_id, DescribeConfigsRequest(resources=[resource])).results[0].configs
    assert not entry.read_only
    return entry.value, entry.config_source


@pytest.mark.ci
def test_cleaner_backoff_changes_per_broker_and_cluster_wide(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    cleaned: list[LogManager] = []
    monkeypatch.setattr(LogCleaner, "clean", lambda self, high_watermark_of: cleaned.append(self._logs))

    def rounds() -> list[int]:
        """Return how often each broker's log cleaner runs in one second."""
        cleaned.clear()
        machines.run(1000)
        return [cleaned.count(machines[node_id].broker.logs) for node_id in IDS]

    assert alter(machines, "", {BACKOFF: "500"}) is alter(machines, "2", {BACKOFF: "100"}) is ErrorCode.NONE
    assert rounds() == [2, 10, 2]
    machines[2].stop()
    machines.start(2)
    assert rounds() == [2, 10, 2]
    assert described(machines, 1, BACKOFF) == ("500", ConfigSource.DYNAMIC_DEFAULT_BROKER)
    assert described(machines, 2, BACKOFF) == ("100", ConfigSource.DYNAMIC_BROKER)
    alter(machines, "", {BACKOFF: None})
    assert rounds() == [0, 10, 0]


def test_lowering_max_connections_closes_the_excess_connections(machines: Machines) -> None:
    lost: list[str] = []
    for _ in range(5):
        connection = ClientConnection(machines.client, machines.time, machines[3].host, 9092, "client", on_lost=lost.append)
        connection.submit(MetadataRequest(topics=[]), 30_000, lambda answer: None)
    alter(machines, "3", {"max.connections": "2"})
    machines.run(3000)
    assert len(lost) == 3


def test_changed_producer_id_expiration_is_used(machines: Machines, monkeypatch: pytest.MonkeyPatch) -> None:
    ages: list[int] = []
    monkeypatch.setattr(LogManager, "expire_producers", lambda self, expiration_ms: ages.append(expiration_ms))
    alter(machines, "", {"producer.id.expiration.ms": "1234"})
    machines[2].stop()
    machines[2].settings = {"producer.id.expiration.check.interval.ms": "600"}
    machines.start(2)
    machines.until(lambda: bool(ages))
    assert ages == [1234]


def test_settings_without_effect_are_logged_and_survive_a_restart(machines: Machines, caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level("DEBUG")
    _warn_once.cache_clear()  # Forget the warnings that earlier tests have caused.
    shown = {"sasl.kerberos.min.time.before.relogin": "58000", "sasl.login.refresh.buffer.seconds": "7"}
    # These values must never be logged. The misspelling in the last name is deliberate.
    secret = dict.fromkeys(["listener.name.other.plugin.password", "log.retenton.ms"], "s3cret")
    assert alter(machines, "2", {**shown, **secret}) is ErrorCode.NONE
    machines[2].stop()
    machines.start(2)
    assert {name: described(machines, 2, name)[0] for name in shown} == shown
    lacking = ("sasl.kerberos.min.time.before.relogin", "sasl.login.refresh.buffer.seconds")
    assert caplog.text.count(f"these settings have no effect: {', '.join(lacking)} (") == 2, "once for each start"
    assert tuple(name for name in shown | secret if f"has no effect on this broker: {name}" not in caplog.text) == lacking
    assert ("did you mean log.retention.ms?" in caplog.text, "s3cret" in caplog.text) == (True, False)
    # A stored value does not change the effective configuration.
    assert machines[2].broker.config.changed_by({"ssl.client.auth": "required"}).value("ssl.client.auth") == "none"


@pytest.mark.full
@pytest.mark.parametrize(
    ("settings", "code"),
    [
        ({"log.cleaner.threads": "2", "num.io.threads": "16", "log.cleaner.io.max.bytes.per.second": "1.5"}, "NONE"),
        ({"compression.type": "zstd", "compression.zstd.level": "9", "log.roll.jitter.ms": "5"}, "NONE"),
        # Apache Kafka refuses each value of the next two rows (docs/adr/0108).
        ({"num.io.threads": "17", "background.threads": "4", "log.cleaner.dedupe.buffer.size": "1000"}, "NONE"),
        ({"log.retention.ms": "0", "log.local.retention.ms": "-1", "group.consumer.assignment.interval.ms": "100000"}, "NONE"),
        ({"log.cleaner.threads": "many"}, "INVALID_REQUEST"),
        ({"log.cleaner.enable": "false"}, "INVALID_REQUEST"),
        ({"log.preallocate": "true", "max.connection.creation.rate": "5"}, "NONE"),
        ({"log.cleaner.min.compaction.lag.ms": "9", "log.cleaner.max.compaction.lag.ms": "8"}, "INVALID_CONFIG"),
    ],
)
def test_accepted_settings_are_described_and_rejected_ones_are_not_stored(
    machines: Machines, settings: dict[str, str], code: str
) -> None:
    assert alter(machines, "1", {**settings}).name == code
    if code == "NONE":
        assert {name: described(machines, 1, name)[0] for name in settings} == settings
    else:
        assert machines[1].broker.metadata.image.config(BROKER_RESOURCE, "1") == {}


@pytest.mark.full
def test_a_strict_broker_applies_kafkas_further_limits_to_changes() -> None:
    machines = Machines(request_strict_enable="true")
    machines.start()
    refused = {
        "num.io.threads": "17",
        "background.threads": "4",
        "log.cleaner.dedupe.buffer.size": "1000",
        "log.retention.ms": "0",
        "log.local.retention.ms": "-1",
        "max.connection.creation.rate": "-1",
        "group.consumer.assignment.interval.ms": "100000",
    }
    for broker in ("", "1"):
        codes = {name: alter(machines, broker, {name: text}) for name, text in refused.items()}
        assert codes == dict.fromkeys(refused, ErrorCode.INVALID_REQUEST)
    assert alter(machines, "1", {"log.retention.ms": "-2"}) is ErrorCode.NONE
    assert alter(machines, "", {"num.io.threads": "16"}) is alter(machines, "1", {"num.io.threads": "32"}) is ErrorCode.NONE
    assert alter(machines, "", {"num.io.threads": None}) is ErrorCode.NONE, "the broker's own value stays in force"
    assert alter(machines, "1", {"num.io.threads": None}) is ErrorCode.INVALID_REQUEST, "from 32 to the default of 8"
