"""The broker's settings for consumer groups (KIP-848) and share groups (KIP-932), as data.

Names, defaults and bounds are those of Apache Kafka 4.3 (``GroupCoordinatorConfig``, ``ShareGroupConfig``,
``ShareCoordinatorConfig``). The settings of a single group are in `groups`.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from typing import Any

from tinykraft.config.setting import ConfigError, Setting

KINDS = ("consumer", "share")
# The supported assignors of each setting, each with its Java class name, which Kafka accepts as well.
ASSIGNORS = {
    "group.consumer.assignors": {"uniform": "UniformAssignor", "range": "RangeAssignor"},
    "group.share.assignors": {"simple": "SimpleAssignor"},
}
ASSIGNOR_PACKAGE = "org.apache.kafka.coordinator.group.assignor."


def bound_names(name: str) -> tuple[str, str]:
    """Return the names of the settings that hold the minimum and the maximum for a group's own value of `name`."""
    group, kind, rest = name.split(".", 2)
    return f"{group}.{kind}.min.{rest}", f"{group}.{kind}.max.{rest}"


def _bounded(setting: Setting, lowest: tuple[int, ...], highest: tuple[int, ...]) -> Iterator[Setting]:
    """Yield a setting and its `min` and `max` settings. Each bound is (default,), or (default, low, high) for its own range."""
    yield setting
    for name, word, (default, *limits) in zip(bound_names(setting.name), ("lowest", "highest"), (lowest, highest), strict=True):
        low, high = limits or (setting.low, setting.high)
        doc = f"The {word} {setting.name.removeprefix('group.')} that a group may set."
        yield replace(setting, name=name, default=default, doc=doc, low=low, high=high, dynamic=False)


def _membership(kind: str) -> Iterator[Setting]:
    session = Setting(f"group.{kind}.session.timeout.ms", "int", 45_000, "Time without a heartbeat that removes a member.", low=1)
    yield from _bounded(session, (45_000,), (60_000,))
    heartbeat = Setting(f"group.{kind}.heartbeat.interval.ms", "int", 5000, "Interval between a member's heartbeats.", low=1)
    yield from _bounded(heartbeat, (5000,), (15_000,))
    assignment = Setting(
        f"group.{kind}.assignment.interval.ms", "int", 1000, "Least time between two assignments of a group.", low=0, dynamic=True
    )
    yield from _bounded(assignment, (0,), (15_000,))
    name = f"group.{kind}.assignors"
    yield Setting(name, "list", tuple(ASSIGNORS[name]), "The assignors of these groups; the first one is the default.")


GROUP_COORDINATOR_SETTINGS = (
    Setting(
        "group.coordinator.rebalance.protocols",
        "list",
        ("classic", "consumer", "streams"),
        "Without consumer in this list, group.protocol=consumer is refused.",
        choices=("classic", "consumer", "share", "streams"),
        any_case=True,
    ),
    *_membership("consumer"),
    Setting("group.consumer.max.size", "int", 2**31 - 1, "Maximum number of members of a consumer group.", low=1),
    Setting(
        "group.consumer.migration.policy",
        "string",
        "bidirectional",
        "In which directions a group that has members converts between the classic and the consumer protocol.",
        choices=("bidirectional", "upgrade", "downgrade", "disabled"),
        any_case=True,
    ),
    Setting("group.consumer.regex.refresh.interval.ms", "int", 600_000, "How often patterns are matched anew.", low=10_000),
    *_membership("share"),
    Setting("group.share.max.size", "int", 200, "Maximum number of members of a share group.", low=1, high=1000),
    Setting("group.share.max.share.sessions", "int", 2000, "Maximum number of share sessions on this broker.", low=1),
    Setting("group.share.initialize.retry.interval.ms", "int", 30_000, "When a share partition is initialised again.", low=1),
    *_bounded(
        Setting("group.share.record.lock.duration.ms", "int", 30_000, "How long a member holds a record.", 1000, 3_600_000),
        (15_000, 1000, 30_000),  # The default, low and high of the `min` setting.
        (60_000, 30_000, 3_600_000),  # The same for the `max` setting.
    ),
    *_bounded(
        Setting("group.share.delivery.count.limit", "int", 5, "Deliveries after which a record is archived.", 2, 10),
        (2, 2, 5),
        (10, 5, 25),
    ),
    *_bounded(
        Setting("group.share.partition.max.record.locks", "int", 2000, "Records in flight in a share partition.", 100, 10_000),
        (100, 100, 2000),
        (4000, 2000, 10_000),
    ),
    Setting("share.coordinator.state.topic.num.partitions", "int", 50, "Partitions of __share_group_state.", low=1),
    Setting(
        "share.coordinator.state.topic.replication.factor",
        "int",
        3,
        "Replicas of __share_group_state. Unless it is given: as many as __consumer_offsets has.",
        low=1,
    ),
    Setting(
        "share.coordinator.state.topic.min.isr",
        "int",
        2,
        "min.insync.replicas of __share_group_state. Unless it is given: at most its replicas.",
        low=1,
    ),
    Setting(
        "share.coordinator.state.topic.segment.bytes",
        "int",
        100 * 2**20,
        "Segment size of __share_group_state; less than 1 MiB is taken as 1 MiB.",
        low=1,
    ),
    Setting("share.coordinator.state.topic.prune.interval.ms", "int", 300_000, "Interval at which its log is trimmed.", low=1),
    Setting("share.coordinator.snapshot.update.records.per.snapshot", "int", 500, "Updates between two snapshots.", 0, 500),
    Setting(
        "share.coordinator.cold.partition.snapshot.interval.ms",
        "int",
        300_000,
        "Interval between snapshots of share partitions that do not change, so that the log can be trimmed.",
        low=1,
    ),
    Setting("share.coordinator.write.timeout.ms", "int", 5000, "Maximum wait for the replicas of __share_group_state.", low=1),
)
# The broker settings that a group may override within bounds.
BOUNDED = tuple(
    setting.name.replace(".min.", ".") for setting in GROUP_COORDINATOR_SETTINGS if re.match(r"group\.\w+\.min\.", setting.name)
)


def known_assignors(name: str, given: tuple[str, ...]) -> tuple[str, ...]:
    """Return the short names of the given assignors that are supported, or of all supported ones if that leaves none."""
    names = {text: short for short, cls in ASSIGNORS[name].items() for text in (short, ASSIGNOR_PACKAGE + cls)}
    return tuple(dict.fromkeys(names[text] for text in given if text in names)) or tuple(ASSIGNORS[name])


def outside_bounds(value: Callable[[str], Any]) -> Iterator[str]:
    """Yield a message for each broker default outside its own min and max. It works here, but Apache Kafka would not start."""
    for name in BOUNDED:
        lowest, highest = bound_names(name)
        if not value(lowest) <= value(name) <= value(highest):
            yield f"{name}={value(name)} also needs {lowest if value(name) < value(lowest) else highest}={value(name)}"


def check_sessions(values: Mapping[str, Any], prefix: str = "") -> None:
    """Raises ConfigError if members would be removed between two of their heartbeats."""
    for kind in KINDS:
        session, heartbeat = f"{prefix}{kind}.session.timeout.ms", f"{prefix}{kind}.heartbeat.interval.ms"
        if values[session] <= values[heartbeat]:
            raise ConfigError(f"{session} must be greater than {heartbeat}, which is {values[heartbeat]}")
