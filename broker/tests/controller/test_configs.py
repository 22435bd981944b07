"""Tests of the controller's IncrementalAlterConfigs.

The expected error codes and messages are those of Apache Kafka 4.3.1, except where Kafka would ignore a setting.

For a broker resource, the name "" means the default of all brokers.
"""

import pytest
from tinykraft.controller.brokers import fence
from tinykraft.controller.configs import Operation, alter_configs, refuse_alter
from tinykraft.controller.topics import create_topics
from tinykraft.metadata.image import BROKER_RESOURCE, GROUP_RESOURCE, TOPIC_RESOURCE
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.metadata_records import FeatureLevelRecord

from .cluster import Cluster, codes, create, topic

SET, DELETE, APPEND, SUBTRACT = Operation
Change = tuple[str, int, str | None]  # (setting, operation, value)


@pytest.fixture
def cluster() -> Cluster:
    cluster = Cluster()
    cluster.decide(create_topics, create(topic("t"), topic("u")))
    return cluster


def resource(name: str, *changes: Change, kind: int = TOPIC_RESOURCE) -> AlterConfigsResource:
    return AlterConfigsResource(
        resource_type=kind,
        resource_name=name,
        configs=[AlterableConfig(name=key, config_operation=int(operation), value=value) for key, operation, value in changes],
    )


def request_of(*resources: AlterConfigsResource, validate_only: bool = False) -> IncrementalAlterConfigsRequest:
    return IncrementalAlterConfigsRequest(resources=list(resources), validate_only=validate_only)


def alter(cluster: Cluster, *changes: Change, name: str = "t", kind: int = TOPIC_RESOURCE) -> tuple[str, str | None]:
    """Change the settings of one resource, by default the topic "t". Return the error's name and message."""
    (response,) = cluster.decide(alter_configs, request_of(resource(name, *changes, kind=kind))).responses
    assert (response.resource_type, response.resource_name) == (kind, name)
    return ErrorCode(response.error_code).name, response.error_message


def settings(cluster: Cluster, name: str = "t", kind: int = TOPIC_RESOURCE) -> dict[str, str]:
    """Return the settings that the metadata stores for a resource."""
    return dict(cluster.image.config(kind, name))


def test_topic_settings_are_set_and_deleted(cluster: Cluster) -> None:
    assert alter(cluster, ("retention.ms", SET, " 5 "), ("segment.bytes", SET, "2000000")) == ("NONE", None)
    assert settings(cluster) == {"retention.ms": "5", "segment.bytes": "2000000"}
    assert alter(cluster, ("retention.ms", DELETE, None)) == ("NONE", None)
    assert settings(cluster) == {"segment.bytes": "2000000"}


def test_change_without_effect_writes_no_record(cluster: Cluster) -> None:
    alter(cluster, ("retention.ms", SET, "5"))
    for change in (("retention.ms", SET, "5"), ("segment.ms", DELETE, None), ("no.such", DELETE, None)):
        assert alter(cluster, change) == ("NONE", None)
        assert cluster.records == []
    assert alter(cluster) == ("NONE", None)


def test_append_and_subtract_change_a_list_setting(cluster: Cluster) -> None:
    """If the topic has no value of its own, they start from the broker's."""
    alter(cluster, ("cleanup.policy", APPEND, "compact"))
    assert settings(cluster) == {"cleanup.policy": "delete,compact"}
    alter(cluster, ("cleanup.policy", APPEND, "compact,delete"))
    assert settings(cluster) == {"cleanup.policy": "delete,compact"}
    alter(cluster, ("cleanup.policy", SUBTRACT, "delete"))
    assert settings(cluster) == {"cleanup.policy": "compact"}
    alter(cluster, ("cleanup.policy", SUBTRACT, "compact"))
    assert settings(cluster) == {"cleanup.policy": ""}


@pytest.mark.parametrize(
    ("changes", "code", "message"),
    [
        (
            [("retention.ms", SET, None), ("segment.ms", SET, None)],
            "INVALID_REQUEST",
            "Null value not supported for : retention.ms, segment",
        ),
        ([("retention.ms", SET, "1"), ("retention.ms", SET, "2")], "INVALID_REQUEST", "Error due to duplicate config keys"),
        ([("no.such", SET, "1")], "INVALID_CONFIG", "Unknown topic config name: no.such"),
        ([("flush.messages", SET, "0")], "INVALID_CONFIG", "flush.messages=0 is not allowed"),
        ([("retention.ms", SET, "x")], "INVALID_CONFIG", "retention.ms=x is not allowed: it takes a whole number from -1"),
        ([("retention.ms", APPEND, "1")], "INVALID_CONFIG", "Can't APPEND to key retention.ms because its type is not LIST."),
        ([("retention.ms", SUBTRACT, "1")], "INVALID_CONFIG", "Can't SUBTRACT to key retention.ms because its type is not LIST."),
        ([("cleanup.policy", APPEND, "shrink")], "INVALID_CONFIG", "cleanup.policy=delete,shrink is not allowed"),
        ([("retention.ms", 9, "1")], "INVALID_REQUEST", "Unknown operation type 9"),
        ([("unclean.leader.election.enable", SET, "perhaps")], "INVALID_CONFIG", "unclean.leader.election.enable=perhaps"),
        ([("min.insync.replicas", SET, "0")], "INVALID_CONFIG", "min.insync.replicas=0 is not allowed"),
        (
            [("min.compaction.lag.ms", SET, "6"), ("max.compaction.lag.ms", SET, "5")],
            "INVALID_CONFIG",
            "min.compaction.lag.ms=6 is not allowed: it takes at most max.compaction.lag.ms=5",
        ),
    ],
)
def test_invalid_topic_change_is_rejected(cluster: Cluster, changes: list[Change], code: str, message: str) -> None:
    found = alter(cluster, *changes)
    assert found[0] == code
    assert message in (found[1] or "")
    assert settings(cluster) == {}


def test_one_invalid_change_rejects_all_changes_of_its_resource(cluster: Cluster) -> None:
    request = request_of(
        resource("t", ("retention.ms", SET, "5"), ("segment.ms", SET, "x")), resource("u", ("retention.ms", SET, "6"))
    )
    responses = cluster.decide(alter_configs, request).responses
    assert codes(responses, "resource_name") == [("t", "INVALID_CONFIG"), ("u", "NONE")]
    assert (settings(cluster), settings(cluster, "u")) == ({}, {"retention.ms": "6"})


def test_validate_only_changes_nothing(cluster: Cluster) -> None:
    request = request_of(
        resource("t", ("retention.ms", SET, "5")), resource("no", ("retention.ms", SET, "5")), validate_only=True
    )
    responses = cluster.decide(alter_configs, request).responses
    assert codes(responses, "resource_name") == [("no", "UNKNOWN_TOPIC_OR_PARTITION"), ("t", "NONE")]
    assert settings(cluster) == {}


def test_duplicate_resource_is_rejected(cluster: Cluster) -> None:
    request = request_of(*[resource("t", ("retention.ms", SET, value)) for value in ("5", "6")])
    responses = cluster.decide(alter_configs, request).responses
    assert [(ErrorCode(response.error_code).name, response.error_message) for response in responses] == [
        ("INVALID_REQUEST", "Each resource must appear at most once.")
    ] * 2
    assert settings(cluster) == {}


@pytest.mark.parametrize(
    ("kind", "name", "code", "message"),
    [
        (TOPIC_RESOURCE, "a b", "INVALID_TOPIC_EXCEPTION", "a b"),
        (TOPIC_RESOURCE, "", "INVALID_REQUEST", "Default topic resources are not allowed."),
        (BROKER_RESOURCE, "9", "INVALID_REQUEST", "No broker with id 9 is registered."),
        (BROKER_RESOURCE, "x", "INVALID_REQUEST", "Node id must be an integer, but it is: x"),
        (BROKER_RESOURCE, "²", "INVALID_REQUEST", "Node id must be an integer"),
        (0, "t", "INVALID_REQUEST", "resource type 0"),
        (8, "t", "INVALID_REQUEST", "resource type 8"),
    ],
)
def test_unknown_resource_is_rejected(cluster: Cluster, kind: int, name: str, code: str, message: str) -> None:
    found = alter(cluster, ("log.retention.ms", SET, "5"), name=name, kind=kind)
    assert found[0] == code
    assert message in (found[1] or "")


def test_invalid_setting_is_reported_before_an_unknown_topic(cluster: Cluster) -> None:
    assert alter(cluster, ("retention.ms", SET, "5"), name="no") == (
        "UNKNOWN_TOPIC_OR_PARTITION",
        "The topic 'no' does not exist.",
    )
    assert alter(cluster, ("retention.ms", SET, "x"), name="no")[0] == "INVALID_CONFIG"


def test_append_to_a_number_is_reported_before_a_read_only_setting(cluster: Cluster) -> None:
    changes = ("node.id", SET, "1"), ("num.io.threads", APPEND, "8")
    assert alter(cluster, *changes, name="", kind=BROKER_RESOURCE)[0] == "INVALID_CONFIG"


def test_per_broker_and_cluster_wide_settings_are_stored_separately(cluster: Cluster) -> None:
    assert alter(cluster, ("log.retention.ms", SET, "5"), name="1", kind=BROKER_RESOURCE) == ("NONE", None)
    assert alter(cluster, ("log.retention.ms", SET, "6"), name="", kind=BROKER_RESOURCE) == ("NONE", None)
    assert settings(cluster, "1", BROKER_RESOURCE) == {"log.retention.ms": "5"}
    assert settings(cluster, "", BROKER_RESOURCE) == {"log.retention.ms": "6"}
    assert cluster.context.dynamic == {"log.retention.ms": "6"}


@pytest.mark.parametrize(
    ("change", "code", "message"),
    [
        (("node.id", SET, "5"), "INVALID_REQUEST", "Cannot update these configs dynamically: [node.id]"),
        (("log.retention.ms", SET, "x"), "INVALID_REQUEST", "log.retention.ms=x is not allowed"),
        (("no.such", SET, "é" * 2**14), "INVALID_CONFIG", "longer than 32767 bytes"),
        (("two\nlines", SET, "5"), "INVALID_REQUEST", "1 to 255 printable characters"),
        (("super.users", SET, "User:a"), "INVALID_REQUEST", "Cannot update these configs dynamically"),
        (("leader.replication.throttled.rate", SET, "-5"), "INVALID_REQUEST", "it takes a whole number from 0"),
    ],
)
def test_invalid_broker_change_is_rejected(cluster: Cluster, change: Change, code: str, message: str) -> None:
    found = alter(cluster, change, name="1", kind=BROKER_RESOURCE)
    assert found[0] == code
    assert message in (found[1] or "")
    assert settings(cluster, "1", BROKER_RESOURCE) == {}


def test_an_empty_cordon_for_all_brokers_is_accepted(cluster: Cluster) -> None:
    """Cordoned directories get no new replicas. Only the empty list may be set for all brokers at once."""
    assert alter(cluster, ("cordoned.log.dirs", SET, ""), name="", kind=BROKER_RESOURCE) == ("NONE", None)


def test_the_number_of_stored_names_is_bounded(cluster: Cluster) -> None:
    changes = [(f"own.{number}", SET, "1") for number in range(400)]
    assert "One request sets at most 400" in alter(cluster, *changes, ("node.id", SET, "1"), name="1", kind=BROKER_RESOURCE)[1]
    assert alter(cluster, *changes, name="1", kind=BROKER_RESOURCE) == ("NONE", None)
    assert alter(cluster, ("one.more", SET, "1"), name="1", kind=BROKER_RESOURCE)[0] == "INVALID_CONFIG"


def test_unclean_election_can_be_enabled_per_topic_and_cluster_wide(cluster: Cluster) -> None:
    assert alter(cluster, ("unclean.leader.election.enable", SET, "true")) == ("NONE", None)
    assert alter(cluster, ("unclean.leader.election.enable", SET, "true"), name="", kind=BROKER_RESOURCE) == ("NONE", None)
    assert settings(cluster) == settings(cluster, "", BROKER_RESOURCE) == {"unclean.leader.election.enable": "true"}


# min.insync.replicas determines the eligible leader replicas (ELR, KIP-966).


def without_leaders() -> Cluster:
    """Return a cluster whose topics t and u have lost all brokers, so that they have an ELR and a last known ELR."""
    cluster = Cluster((1, 2))
    cluster.decide(create_topics, create(topic("t", -1, -1, [(0, [1, 2])]), topic("u", -1, -1, [(0, [1, 2])])))
    for broker_id in (1, 2):
        cluster.replay(fence(cluster.image.brokers[broker_id], cluster.context))
    assert eligible(cluster) == {"t": ((2,), (2,)), "u": ((2,), (2,))}
    return cluster


def eligible(cluster: Cluster) -> dict[str, tuple[tuple[int, ...], tuple[int, ...]]]:
    """(ELR, last known ELR) of each topic's only partition."""
    return {
        name: (image.partitions[0].elr, image.partitions[0].last_known_elr)
        for name, image in sorted(cluster.image.topics.items())
    }


@pytest.mark.parametrize(
    ("kind", "name", "gone"),
    [(TOPIC_RESOURCE, "t", ["t"]), (BROKER_RESOURCE, "", ["t", "u"])],
    ids=["one topic", "all topics"],
)
def test_changing_min_insync_replicas_clears_the_elr(kind: int, name: str, gone: list[str]) -> None:
    cluster = without_leaders()
    before = eligible(cluster)
    assert alter(cluster, ("min.insync.replicas", SET, "2"), name=name, kind=kind) == ("NONE", None)
    assert settings(cluster, name, kind) == {"min.insync.replicas": "2"}
    assert eligible(cluster) == before | dict.fromkeys(gone, ((), ()))
    assert alter(cluster, ("min.insync.replicas", SET, "2"), name=name, kind=kind) == ("NONE", None)
    assert cluster.records == [], "setting the same value again writes nothing"


def test_elr_is_kept_unless_min_insync_replicas_really_changes() -> None:
    cluster = without_leaders()
    before = eligible(cluster)
    change = ("min.insync.replicas", SET, "2")
    cluster.decide(alter_configs, request_of(resource("t", change), validate_only=True))
    assert alter(cluster, change, ("retention.ms", SET, "x"))[0] == "INVALID_CONFIG"
    assert alter(cluster, ("retention.ms", SET, "5")) == ("NONE", None)
    assert eligible(cluster) == before


@pytest.mark.parametrize(
    ("name", "change", "message"),
    [
        ("1", (SET, "2"), "Broker-level min.insync.replicas cannot be altered while ELR is enabled."),
        ("", (DELETE, None), "Cluster-level min.insync.replicas cannot be removed while ELR is enabled."),
    ],
)
def test_min_insync_replicas_cannot_be_set_per_broker_or_removed_with_elr(
    cluster: Cluster, name: str, change: tuple[Operation, str | None], message: str
) -> None:
    alter(cluster, ("min.insync.replicas", SET, "1"), name="", kind=BROKER_RESOURCE)
    operation, value = change
    assert alter(cluster, ("min.insync.replicas", operation, value), name=name, kind=BROKER_RESOURCE) == (
        "INVALID_CONFIG",
        message,
    )
    assert settings(cluster, "", BROKER_RESOURCE) == {"min.insync.replicas": "1"}
    assert settings(cluster, "1", BROKER_RESOURCE) == {}


def test_storage_error_is_reported_for_every_resource() -> None:
    error = KafkaError(ErrorCode.KAFKA_STORAGE_ERROR, "full")
    responses = refuse_alter(request_of(resource("t"), resource("u")), error).responses
    assert codes(responses, "resource_name") == [("t", "KAFKA_STORAGE_ERROR"), ("u", "KAFKA_STORAGE_ERROR")]


@pytest.mark.parametrize(
    ("kind", "name", "setting", "code", "message"),
    [
        (GROUP_RESOURCE, "", "share.record.lock.duration.ms", "INVALID_REQUEST", "Default group resources are not allowed."),
        (
            GROUP_RESOURCE,
            "g",
            "share.record.lock.duration.ms",
            "INVALID_CONFIG",
            "share.record.lock.duration.ms must be greater than or equal to group.share.min.record.lock.duration.ms, "
            "which is 15000",
        ),
        (
            BROKER_RESOURCE,
            "",
            "cordoned.log.dirs",
            "INVALID_REQUEST",
            "Cannot update these configs at default cluster level, broker id must be specified: [cordoned.log.dirs]",
        ),
        (
            BROKER_RESOURCE,
            "1",
            "cordoned.log.dirs",
            "INVALID_CONFIG",
            "cordoned.log.dirs needs metadata.version 4.3-IV0; raise it with `tinykraft features upgrade`.",
        ),
        (BROKER_RESOURCE, "1", "x" * 256, "INVALID_REQUEST", "The name of a setting has 1 to 255 printable characters."),
        (
            8,
            "1",
            "root",
            "INVALID_REQUEST",
            "Settings of resource type 8 cannot be changed; topics (2), brokers (4) and groups (32) can.",
        ),
    ],
)
def test_refused_settings_of_groups_and_brokers_say_why(
    cluster: Cluster, kind: int, name: str, setting: str, code: str, message: str
) -> None:
    cluster.replay([FeatureLevelRecord(name="metadata.version", feature_level=25)])
    value = "*" if kind == BROKER_RESOURCE else "1000"
    assert (alter(cluster, (setting, SET, value), name=name, kind=kind), cluster.records) == ((code, message), [])
