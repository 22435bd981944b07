"""Tests of the warnings that the controller logs when it accepts a risky change, such as a lower retention or min ISR.

A voter is a member of the controller quorum.
"""

from collections.abc import Sequence

import pytest
from tinykraft.controller import risks, topics
from tinykraft.controller.risk_log import risks_between, warn
from tinykraft.metadata.image import BROKER_RESOURCE, TOPIC_RESOURCE
from tinykraft_wire.protocol.acls import Acl, AclOperation, AclPermissionType, PatternType, ResourceType
from tinykraft_wire.protocol.message import Record
from tinykraft_wire.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest
from tinykraft_wire.protocol.messages.metadata_records import (
    AccessControlEntryRecord,
    ConfigRecord,
    FeatureLevelRecord,
    PartitionChangeRecord,
    RemoveAccessControlEntryRecord,
    RemoveUserScramCredentialRecord,
    UnregisterBrokerRecord,
    UserScramCredentialRecord,
)
from tinykraft_wire.protocol.types import UUID

from .cluster import Cluster, create, topic

OFFSETS = "__consumer_offsets"
COMPACT = {"cleanup_policy": "compact"}


class Watched(Cluster):
    """Three brokers, of which the first is a voter, and one topic. `warnings` are those about the latest change."""

    def __init__(self, name: str = "t", configs: dict[str, str] | None = None, **settings: str) -> None:
        super().__init__((1, 2, 3), **settings)
        self.decide(topics.create_topics, create(topic(name, -1, -1, [(0, (1, 2, 3))], **configs or {})))

    def replay(self, records: Sequence[Record]) -> None:
        before = self.image
        super().replay(records)
        self.warnings = risks.lines(risks_between(before, self.image, self.config, voters=[1]))

    def after(self, *records: Record) -> list[str]:
        """Apply these metadata records, and return the warnings about them."""
        self.replay(records)
        return self.warnings


def setting(name: str, value: object, resource: str = "t", kind: int = TOPIC_RESOURCE) -> ConfigRecord:
    """Return the metadata record that changes a setting, by default of the topic "t"."""
    return ConfigRecord(resource_type=kind, resource_name=resource, name=name, value=str(value))


@pytest.mark.parametrize(
    ("configs", "name", "safer", "riskier", "consequence"),
    [
        ({}, "min.insync.replicas", 2, 1, "acks=all is acknowledged with fewer copies"),
        ({}, "flush.messages", 1, 2, "a power cut may lose acknowledged records"),
        ({"flush.messages": "2"}, "flush.ms", 10, 11, "a power cut may lose more acknowledged records"),
        ({}, "retention.ms", 1, 0, "records beyond that are deleted"),
        ({}, "retention.ms", -1, 10**12, "records beyond that are deleted"),
        ({}, "retention.bytes", -1, 0, "records beyond that are deleted"),
        ({}, "cleanup.policy", "delete", "compact,delete", "records are deleted unless they are the latest of a key"),
        ({}, "cleanup.policy", "compact", "compact,delete", "records are deleted by retention, even the latest of a key"),
        (COMPACT, "delete.retention.ms", 10, 9, "a consumer that lags by more misses deletions"),
        (COMPACT, "min.compaction.lag.ms", 10, 9, "a consumer that lags by more misses values"),
    ],
)
def test_setting_warns_only_when_changed_in_the_risky_direction(
    configs: dict, name: str, safer: object, riskier: object, consequence: str
) -> None:
    cluster = Watched(configs=configs)
    cluster.after(setting(name, safer))
    assert cluster.after(setting(name, riskier)) == [f"t: {name} changes from {safer} to {riskier}, so {consequence}"]
    assert cluster.after(setting("segment.ms", 60_000)) == []
    assert cluster.after(setting(name, safer)) == []


def test_a_setting_without_an_effect_is_no_risk() -> None:
    assert Watched(configs=COMPACT).after(setting("retention.ms", 1), setting("max.message.bytes", 100)) == []
    assert Watched().after(setting("delete.retention.ms", 1)) == []
    assert Watched(configs=COMPACT | {"retention_ms": "-1"}).after(setting("cleanup.policy", "delete")) == []


def test_unclean_elections_are_a_risk_when_they_are_enabled() -> None:
    cluster = Watched()
    assert cluster.after(setting("unclean.leader.election.enable", "true")) == [
        "t: with unclean.leader.election.enable, a replica that lacks acknowledged records may be elected, and they are lost"
    ]
    assert cluster.after(setting("segment.ms", 60_000)) == []


@pytest.mark.parametrize("broker", ["", "2"], ids=["all brokers", "one broker"])
def test_changed_default_warns_for_new_topics_and_those_without_an_override(broker: str) -> None:
    cluster = Watched()
    cluster.decide(topics.create_topics, create(topic("own", retention_bytes="500")))
    assert cluster.after(setting("log.retention.bytes", 100, broker, BROKER_RESOURCE)) == [
        "t, new topics: retention.bytes changes from -1 to 100, so records beyond that are deleted"
    ]


@pytest.mark.parametrize(
    ("name", "content"),
    [
        (OFFSETS, "the offsets of consumer groups"),
        ("__transaction_state", "the states of transactions"),
        ("__share_group_state", "the positions of share groups"),
    ],
)
def test_changes_of_an_internal_topic_name_what_it_stores(name: str, content: str) -> None:
    cluster = Watched(name)
    assert cluster.warnings == [f"{name}: cleanup.policy=delete removes {content}; let the brokers create this topic"]
    assert cluster.after(setting("max.message.bytes", 100, name)) == [
        f"{name}: max.message.bytes changes from 1048588 to 100, so coordinators may fail to store {content}"
    ]
    assert grown(cluster, name) == [
        f"{name}: with more partitions, coordinators look for {content} in other partitions, so these are lost"
    ]
    cluster.decide(topics.delete_topics, DeleteTopicsRequest(topic_names=[name]))
    assert cluster.warnings == [f"{name}: deleting this topic loses {content}"]


def test_an_internal_topic_with_the_cleanup_that_its_coordinator_expects_is_no_risk() -> None:
    assert Watched(OFFSETS, COMPACT).warnings == Watched("__share_group_state", {"retention_ms": "-1"}).warnings == []
    assert len(Watched("__share_group_state", COMPACT).warnings) == 1


def grown(cluster: Watched, name: str = "t") -> list[str]:
    """Add a second partition to the topic, and return the warnings."""
    request = CreatePartitionsRequest(topics=[CreatePartitionsTopic(name=name, count=2, assignments=None)])
    cluster.decide(topics.create_partitions, request)
    return cluster.warnings


def test_more_partitions_are_a_risk_only_for_a_compacted_topic() -> None:
    assert grown(Watched()) == []
    assert grown(Watched(configs=COMPACT)) == [
        "t: with more partitions, keys go to other partitions, and compaction leaves their old values in place"
    ]


def test_unregistering_a_broker_names_its_replicas_and_its_vote() -> None:
    cluster = Watched()
    cluster.after(PartitionChangeRecord(topic_id=cluster.image.topics["t"].topic_id, partition_id=0, isr=[1]))
    assert cluster.after(UnregisterBrokerRecord(broker_id=2, broker_epoch=2)) == [
        "t-0: broker 2 is unregistered while it holds a replica, which nothing replaces"
    ]
    assert cluster.after(UnregisterBrokerRecord(broker_id=1, broker_epoch=1)) == [
        "t-0: broker 1 is unregistered while it holds the only complete copy",
        "node 1: it stays a voter, and counts as down once it stops; without a majority no leader is elected",
    ]


@pytest.mark.parametrize(
    ("name", "level", "consequence"),
    [
        (
            "eligible.leader.replicas.version",
            1,
            "after a crash of the last in-sync replica, one that lacks acknowledged records may be elected",
        ),
        ("group.version", 1, "consumers with group.protocol=consumer are refused, also those that are running"),
        ("share.version", 1, "share consumers are refused, also those that are running"),
        ("transaction.version", 2, "a late request of a producer can reach its next transaction"),
    ],
)
def test_a_feature_is_a_risk_when_it_is_lowered(name: str, level: int, consequence: str) -> None:
    cluster = Watched()
    assert cluster.after(FeatureLevelRecord(name=name, feature_level=level)) == []
    assert cluster.after(FeatureLevelRecord(name=name, feature_level=level - 1)) == [
        f"{name}: at level {level - 1}, {consequence}"
    ]
    assert cluster.after(FeatureLevelRecord(name=name, feature_level=0)) == []


@pytest.mark.parametrize("operation", [AclOperation.CLUSTER_ACTION, AclOperation.ALL, AclOperation.DESCRIBE])
@pytest.mark.parametrize("permission", [AclPermissionType.ALLOW, AclPermissionType.DENY])
def test_acl_change_warns_when_it_removes_the_cluster_action_permission(
    operation: AclOperation, permission: AclPermissionType
) -> None:
    cluster = Watched()
    acl = Acl(ResourceType.CLUSTER, "kafka-cluster", PatternType.LITERAL, "User:b", "*", operation, permission)
    warning = "User:b: without ClusterAction, a broker with this principal cannot replicate unless it is a super user"
    expected = [] if operation is AclOperation.DESCRIBE else [warning]
    added = cluster.after(AccessControlEntryRecord(id=UUID(int=1), **acl._asdict()))
    on_topic = acl._replace(resource_type=ResourceType.TOPIC)
    assert cluster.after(AccessControlEntryRecord(id=UUID(int=2), **on_topic._asdict())) == []
    removed = cluster.after(RemoveAccessControlEntryRecord(id=UUID(int=1)))
    assert (added, removed) == ((expected, []) if permission is AclPermissionType.DENY else ([], expected))


def test_password_change_warns_only_for_the_inter_broker_user() -> None:
    cluster = Watched(super_users="User:broker", sasl_mechanism_inter_broker_protocol="SCRAM-SHA-256")
    credentials = [("broker", 1), ("broker", 2), ("alice", 1)]  # (user, mechanism): 1 is SCRAM-SHA-256, and 2 is SCRAM-SHA-512.
    warning = "user broker: brokers that log in with the previous SCRAM-SHA-256 password of this user cannot replicate"
    for salt, expected in ((b"first", []), (b"second", [warning])):
        records = [UserScramCredentialRecord(name=name, mechanism=mechanism, salt=salt) for name, mechanism in credentials]
        assert cluster.after(*records) == expected
    assert cluster.after(RemoveUserScramCredentialRecord(name="alice", mechanism=1)) == []
    assert cluster.after(RemoveUserScramCredentialRecord(name="broker", mechanism=1)) == [warning]


def test_risks_are_logged_as_warnings(caplog: pytest.LogCaptureFixture) -> None:
    warn([risks.Risk("a", "100% lost"), risks.Risk("b", "100% lost")])
    assert [(line.name, line.levelname, line.message) for line in caplog.records] == [
        ("tinykraft.risks", "WARNING", "a, b: 100% lost")
    ]
