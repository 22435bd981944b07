"""Tests of the settings of groups: a group's own values override the broker's, within bounds that the broker sets.

`check_group(broker, settings)` validates a group's settings when they are set. `GroupConfig(broker, settings)` resolves stored
ones, and never fails. `share.*` settings belong to share groups (KIP-932), whose state is in an internal topic.
"""

import pytest
from tinykraft.config import BrokerConfig, ConfigError
from tinykraft.config.groups import GroupConfig, check_group
from tinykraft.metadata.group_configs import GroupConfigs
from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, MetadataImage
from tinykraft.node.share_state import share_state_topic
from tinykraft_wire.protocol.messages.metadata_records import ConfigRecord

LOCK, RESET = "share.record.lock.duration.ms", "share.auto.offset.reset"


def broker(**settings: str) -> BrokerConfig:
    """Return a broker's configuration with these settings. Underscores in their names stand for dots."""
    return BrokerConfig({"node.id": "1"} | {name.replace("_", "."): text for name, text in settings.items()})


@pytest.mark.parametrize(
    ("name", "text", "message"),
    [
        (LOCK, "14999", "greater than or equal to group.share.min.record.lock.duration.ms, which is 15000"),
        (LOCK, "60001", "less than or equal to group.share.max.record.lock.duration.ms, which is 60000"),
        (LOCK, "soon", "a whole number"),
        ("share.delivery.count.limit", "11", "less than or equal to group.share.max.delivery.count.limit"),
        ("share.isolation.level", "committed", "read_committed or read_uncommitted"),
        ("share.record.lock.duration", "20000", f"did you mean {LOCK}"),
        *((RESET, text, "earliest, latest or by_duration") for text in ("none", "by_duration:", "by_duration:-PT1H")),
        (RESET, "by_duration:P" + "9" * 400 + "D", "earliest, latest or by_duration"),
    ],
)
def test_invalid_group_setting_is_rejected_with_the_allowed_values(name: str, text: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        check_group(broker(), {name: text})


def test_group_may_use_values_up_to_the_brokers_bounds() -> None:
    own = {"share.delivery.count.limit": "25", RESET: "by_duration:P1DT0.5S"}
    generous = broker(group_share_max_delivery_count_limit="25")
    check_group(generous, own)
    assert GroupConfig(generous, own).value("share.delivery.count.limit") == 25
    assert GroupConfig(generous, own).reset_duration_ms == 86_400_500


def test_stored_value_outside_the_bounds_is_clamped() -> None:
    config = GroupConfig(broker(), {LOCK: "1000", "share.delivery.count.limit": "25", RESET: "sideways", "of.a.later.kafka": "1"})
    assert [config.value(name) for name in (LOCK, "share.delivery.count.limit", RESET)] == [15_000, 10, "latest"]


def test_session_timeout_must_exceed_the_heartbeat_interval() -> None:
    with pytest.raises(ConfigError, match=r"group\.share\.session\.timeout\.ms must be greater than"):
        broker(group_share_session_timeout_ms="5000")
    with pytest.raises(ConfigError, match=r"^consumer\.session\.timeout\.ms must be greater than"):
        check_group(broker(group_consumer_min_session_timeout_ms="1000"), {"consumer.session.timeout.ms": "5000"})


def test_assignors_are_accepted_by_name_or_class_and_unknown_ones_are_reported() -> None:
    config = broker(group_consumer_assignors="org.example.Own, org.apache.kafka.coordinator.group.assignor.RangeAssignor,uniform")
    assert config.value("group.consumer.assignors") == ("range", "uniform")
    assert "is taken as range,uniform" in config.without_effect()[0]


def test_share_state_topic_is_replicated_like_the_offsets_topic() -> None:
    names = ("share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr")
    assert [*map(broker().value, names)] == [3, 2]
    assert [*map(broker(offsets_topic_replication_factor="1").value, names)] == [1, 1]


@pytest.mark.parametrize(("given", "used"), [(1, 2**20), (2**21, 2**21)])
def test_segment_size_of_the_share_state_topic_is_raised_to_the_minimum(given: int, used: int) -> None:
    topic = share_state_topic(broker(share_coordinator_state_topic_segment_bytes=str(given)))
    assert topic.settings["segment.bytes"] == str(used)


def test_dynamic_changes_apply_to_groups() -> None:
    configs, image = GroupConfigs(broker()), MetadataImage()
    # `image` is the cluster metadata. Groups without settings of their own share one configuration object.
    assert configs.of(image, "a") is configs.of(image, "b")
    changes = [
        ConfigRecord(resource_type=GROUP_RESOURCE, resource_name="a", name=LOCK, value="20000"),
        # The empty name stands for all brokers.
        ConfigRecord(resource_type=BROKER_RESOURCE, resource_name="", name="group.share.assignment.interval.ms", value="7"),
    ]
    image = image.apply(changes, 1)
    assert [configs.of(image, group).value(LOCK) for group in "ab"] == [20_000, 30_000]
    assert [configs.of(image, group).value("share.assignment.interval.ms") for group in "ab"] == [7, 7]
