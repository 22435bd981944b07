"""Tests the manual's list of the settings that are accepted without effect, and the warnings about them."""

import re
from pathlib import Path

import pytest
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.definitions import BY_NAME, TOPIC_SETTINGS
from tinykraft.config.groups import GROUP_SETTINGS
from tinykraft.config.later import LATER, TUNING
from tinykraft.config.sources import SHIPPED
from tinykraft.config.unknown import show_ignored
from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE, MetadataImage
from tinykraft.node.ignored_settings import IgnoredSettings
from tinykraft.node.metadata_log import MetadataLogConfig

MANUAL = Path(__file__).parents[3] / "docs" / "ignored-settings.md"
# The internal broker settings of Kafka 4.3.1 (``AbstractKafkaConfig.CONFIG_DEF``). The conformance tests compare all the others.
INTERNAL = """
controller.performance.always.log.threshold.ms controller.performance.sample.period.ms group.consumer.regex.refresh.interval.ms
group.share.initialize.retry.interval.ms group.share.persister.class.name internal.metadata.delete.delay.millis
internal.metadata.log.segment.bytes internal.metadata.max.batch.size.in.bytes log.initial.task.delay.ms
producer.id.expiration.check.interval.ms remote.log.index.file.cache.ttl.ms remote.log.manager.task.retry.backoff.max.ms
remote.log.manager.task.retry.backoff.ms remote.log.manager.task.retry.jitter server.max.startup.time.ms
share.coordinator.cold.partition.snapshot.interval.ms share.coordinator.state.topic.prune.interval.ms
unclean.leader.election.interval.ms unstable.api.versions.enable unstable.feature.versions.enable
"""


def listed(heading: str) -> set[str]:
    section = MANUAL.read_text(encoding="utf-8").partition(f"## {heading}\n")[2].partition("\n## ")[0]
    return set(re.findall(r"[a-z0-9.]+", section.split("```")[1].removeprefix("text")))


def test_the_manual_lists_every_setting_without_effect() -> None:
    assert set(INTERNAL.split()) <= {*BY_NAME, *LATER}
    assert listed("Broker") == TUNING | {name for name, setting in BY_NAME.items() if setting.without_effect}
    assert listed("Refused at the start") == LATER - TUNING
    assert listed("Topic") == {name for name, setting in TOPIC_SETTINGS.items() if setting.without_effect}
    assert listed("Group") == {name for name, setting in GROUP_SETTINGS.items() if setting.without_effect}


def test_turning_compaction_off_is_refused_because_it_would_go_on() -> None:
    with pytest.raises(ConfigError, match=r"^log\.cleaner\.enable is a setting of Apache Kafka that is not supported"):
        BrokerConfig(SHIPPED | {"log.cleaner.enable": "false"})


def test_one_warning_names_them_all_at_the_start_and_in_the_fixtures() -> None:
    given = {"num.io.threads": "16", "log.cleaner.threads": "2", "background.threads": "2", "num.partitions": "2"}
    line = (
        "these settings have no effect: background.threads, log.cleaner.threads (only Apache Kafka has its feature); "
        "num.io.threads (one event loop does the work)"
    )
    assert BrokerConfig(SHIPPED | given).without_effect() == [line]
    with pytest.warns(UserWarning, match=re.escape(line)):
        show_ignored(given)


def test_a_setting_that_is_set_at_run_time_is_named_once(caplog: pytest.LogCaptureFixture) -> None:
    configs = {(TOPIC_RESOURCE, f"t{number}"): {"local.retention.ms": "5", "preallocate": "false"} for number in range(100)}
    configs[GROUP_RESOURCE, "g"] = {"streams.num.standby.replicas": "1", "share.isolation.level": "read_committed"}
    configs[BROKER_RESOURCE, ""], configs[BROKER_RESOURCE, "2"] = {"log.cleaner.threads": "2"}, {"num.io.threads": "9"}
    ignored = IgnoredSettings(1)
    for _ in range(2):
        ignored.follow(MetadataImage(), MetadataImage(configs=configs))
    assert caplog.messages == [
        "these settings have no effect: local.retention.ms of topic 't0' (as in Kafka, it applies only to tiered storage); "
        "log.cleaner.threads, streams.num.standby.replicas of group 'g' (only Apache Kafka has its feature)"
    ]


def test_the_delay_before_metadata_segments_are_deleted_can_be_shortened() -> None:
    config = BrokerConfig(SHIPPED | {"internal.metadata.delete.delay.millis": "5"})
    assert (MetadataLogConfig.of(config).file_delete_delay_ms, config.without_effect()) == (5, [])
