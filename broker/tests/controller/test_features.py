"""Tests of UpdateFeatures: which changes of feature levels are accepted, the errors for the others, and their side effects.

A feature level is a number in the metadata that switches a format or protocol on for the whole cluster. Each node registers the
range of levels that it supports. Voters are the controllers of the quorum.
"""

from collections.abc import Mapping

import pytest
from tinykraft.controller.brokers import activation_records, fence, heartbeat, register, register_controller, unregister
from tinykraft.controller.configs import alter_configs
from tinykraft.controller.directories import assign_replicas
from tinykraft.controller.features import UPDATE_FAILED_PREFIX, update_features
from tinykraft.controller.topics import create_topics
from tinykraft.metadata.features import NEWEST_LEVELS, why_no_transactions
from tinykraft.metadata.image import BROKER_RESOURCE, NO_LEADER, PartitionImage
from tinykraft.metadata.records import ELR_FEATURE as ELR
from tinykraft.metadata.records import METADATA_VERSION_FEATURE as METADATA
from tinykraft.metadata.records import SUPPORTED_FEATURES
from tinykraft.metadata.records import TRANSACTION_FEATURE as TRANSACTIONS
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages import controller_registration
from tinykraft_wire.protocol.messages.assign_replicas_to_dirs import AssignReplicasToDirsRequest
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest, Feature
from tinykraft_wire.protocol.messages.incremental_alter_configs import (
    AlterableConfig,
    AlterConfigsResource,
    IncrementalAlterConfigsRequest,
)
from tinykraft_wire.protocol.messages.metadata_records import ClearElrRecord, TopicRecord
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest, UpgradeType
from tinykraft_wire.protocol.types import UUID

from .cluster import CLUSTER_ID, Cluster, create, topic

Ranges = Mapping[str, tuple[int, int]]
UP, DOWN, UNSAFE = UpgradeType
GROUPS = {"group.version": 1, "share.version": 1}
WITHOUT_GROUPS = {name: levels for name, levels in SUPPORTED_FEATURES.items() if name not in GROUPS}
# The supported ranges, and below the levels, of a release without transactions, consumer groups (KIP-848) and share groups.
OLDER_RELEASE = {name: levels for name, levels in WITHOUT_GROUPS.items() if name != TRANSACTIONS}
OLDER_LEVELS = {METADATA: 30, ELR: 1}


def activated(levels: Mapping[str, int] = NEWEST_LEVELS) -> Cluster:
    """Return a newly activated cluster with node 1 as the controller, in which no node has registered yet."""
    cluster = Cluster((), controller_quorum_voters="1@a:9093,2@b:9093,3@c:9093", min_insync_replicas="2")
    cluster.replay(activation_records(cluster.image, cluster.config, levels))
    return cluster


def running(levels: Mapping[str, int] = NEWEST_LEVELS, ranges: Ranges = SUPPORTED_FEATURES) -> Cluster:
    """Return a cluster at these levels, whose nodes 1 to 3 are registered as brokers and controllers that support `ranges`."""
    cluster = activated(levels)
    for node_id in (1, 2, 3):
        assert start_broker(cluster, node_id, ranges) is ErrorCode.NONE
        start_controller(cluster, node_id, ranges)
    return cluster


def start_broker(cluster: Cluster, node_id: int, ranges: Ranges = SUPPORTED_FEATURES) -> ErrorCode:
    """Register and unfence a new incarnation of a broker; returns the error code of the registration."""
    cluster.sessions.close(node_id)
    request = BrokerRegistrationRequest(
        broker_id=node_id,
        cluster_id=CLUSTER_ID,
        incarnation_id=UUID(int=cluster.image.offset + 1),
        features=[
            Feature(name=name, min_supported_version=low, max_supported_version=top) for name, (low, top) in ranges.items()
        ],
        log_dirs=[UUID(int=1000 + node_id)],
    )
    response = cluster.decide(register, request)
    beat = BrokerHeartbeatRequest(
        broker_id=node_id, broker_epoch=response.broker_epoch, current_metadata_offset=cluster.image.offset
    )
    cluster.decide(heartbeat, beat)
    return ErrorCode(response.error_code)


def start_controller(cluster: Cluster, node_id: int, ranges: Ranges = SUPPORTED_FEATURES) -> ErrorCode:
    features = [
        controller_registration.Feature(name=name, min_supported_version=low, max_supported_version=top)
        for name, (low, top) in ranges.items()
    ]
    request = controller_registration.ControllerRegistrationRequest(controller_id=node_id, features=features)
    return ErrorCode(cluster.decide(register_controller, request).error_code)


def change(cluster: Cluster, kind: int, levels: Mapping[str, int], *, validate_only: bool = False) -> str | None:
    """Send UpdateFeatures; returns None on success, else the error message, after checking that nothing was written."""
    updates = [FeatureUpdateKey(feature=name, max_version_level=level, upgrade_type=kind) for name, level in levels.items()]
    response = cluster.decide(update_features, UpdateFeaturesRequest(feature_updates=updates, validate_only=validate_only))
    if response.error_code == ErrorCode.NONE:
        assert [(result.feature, result.error_code) for result in response.results] == [(name, 0) for name in levels]
        return None
    assert (response.error_code, response.results, cluster.records) == (ErrorCode.INVALID_UPDATE_VERSION, [], [])
    assert response.error_message.startswith(UPDATE_FAILED_PREFIX)
    return str(response.error_message).removeprefix(UPDATE_FAILED_PREFIX)


def test_level_can_be_raised_only_when_all_brokers_and_voters_support_it() -> None:
    cluster = running(OLDER_LEVELS, OLDER_RELEASE)
    refused = "Invalid update version 2 for feature transaction.version. {} does not support this feature."
    start_broker(cluster, 1)
    assert "broker 2, 3 has no transactions" in str(why_no_transactions(cluster.image))
    start_broker(cluster, 2)
    cluster.replay(fence(cluster.image.brokers[3], cluster.context))
    assert change(cluster, UP, {TRANSACTIONS: 2}) == refused.format("Broker 3"), "a broker that is down may come back"
    start_broker(cluster, 3)
    assert why_no_transactions(cluster.image) is None
    assert cluster.image.features == OLDER_LEVELS, "levels are never raised automatically"
    start_controller(cluster, 2)
    assert change(cluster, UP, {TRANSACTIONS: 2}) == refused.format("Controller 3")
    start_controller(cluster, 3)
    assert change(cluster, UP, {TRANSACTIONS: 2}, validate_only=True) is None
    assert cluster.records == []
    assert change(cluster, UP, {TRANSACTIONS: 2, **GROUPS}) is None
    assert cluster.image.features == NEWEST_LEVELS


def test_broker_of_an_older_release_can_register_only_after_a_downgrade() -> None:
    cluster = running()
    assert start_broker(cluster, 2, OLDER_RELEASE) is ErrorCode.UNSUPPORTED_VERSION
    cluster.decide(unregister, UnregisterBrokerRequest(broker_id=2))
    assert start_broker(cluster, 2, OLDER_RELEASE) is ErrorCode.UNSUPPORTED_VERSION
    assert change(cluster, DOWN, {TRANSACTIONS: 0}) is None
    assert start_broker(cluster, 2, OLDER_RELEASE) is ErrorCode.UNSUPPORTED_VERSION
    assert change(cluster, DOWN, dict.fromkeys(GROUPS, 0)) is None
    assert start_broker(cluster, 2, OLDER_RELEASE) is ErrorCode.NONE
    assert "broker 2 has no transactions" in str(why_no_transactions(cluster.image))


def test_unregistered_voter_blocks_an_upgrade() -> None:
    cluster = activated(OLDER_LEVELS)
    start_controller(cluster, 2)
    assert str(change(cluster, UP, {TRANSACTIONS: 1})).endswith(
        "controller 3 has not registered, and may not support this feature"
    )


def test_new_cluster_lowers_its_levels_for_a_voter_of_an_older_release() -> None:
    cluster = activated()
    assert start_broker(cluster, 4, OLDER_RELEASE) is ErrorCode.UNSUPPORTED_VERSION, "node 4 is not a voter"
    assert start_broker(cluster, 2, {METADATA: (7, 30)}) is ErrorCode.UNSUPPORTED_VERSION, "this voter also lacks the ELR feature"
    assert cluster.image.features == NEWEST_LEVELS
    assert start_broker(cluster, 2, OLDER_RELEASE) is ErrorCode.NONE
    assert (cluster.image.features, cluster.image.brokers[2].fenced) == (OLDER_LEVELS, False)


def test_only_features_that_the_older_voter_lacks_are_lowered() -> None:
    cluster = activated()
    assert start_broker(cluster, 2, WITHOUT_GROUPS) is ErrorCode.NONE
    assert cluster.image.features == OLDER_LEVELS | {TRANSACTIONS: 2}


@pytest.mark.parametrize("name", ["__transaction_state", "__consumer_offsets", "__share_group_state"])
def test_cluster_that_may_have_used_a_feature_does_not_lower_it(name: str) -> None:
    cluster = activated()
    cluster.replay([TopicRecord(name=name, topic_id=UUID(int=9))])
    assert start_broker(cluster, 2, OLDER_RELEASE) is ErrorCode.UNSUPPORTED_VERSION
    assert cluster.image.features == NEWEST_LEVELS


@pytest.mark.parametrize(
    ("kind", "name", "level", "reason"),
    [
        (0, TRANSACTIONS, 1, "The controller does not support the given upgrade type."),
        (4, TRANSACTIONS, 1, "The controller does not support the given upgrade type."),
        (DOWN, TRANSACTIONS, -1, "A feature version cannot be less than 0."),
        (UP, TRANSACTIONS, 3, "Local controller 1 only supports versions 0-2"),
        (UP, METADATA, 31, "Local controller 1 only supports versions 7-30"),
        (DOWN, METADATA, 0, "Local controller 1 only supports versions 7-30"),
        (UP, "group.version", 2, "Local controller 1 only supports versions 0-1"),
        (UP, "streams.version", 1, "Local controller 1 does not support this feature."),
        (UP, "kraft.version", 2, "Local controller 1 only supports versions 0-1"),
        (UP, "other", 1, "Local controller 1 does not support this feature."),
        (DOWN, "other", 0, "Feature other not found."),
        (DOWN, TRANSACTIONS, 2, "Can't downgrade to a newer version."),
        (UP, TRANSACTIONS, 0, "Can't downgrade the version of this feature without setting the upgrade type to either safe or"),
        (UP, ELR, 1, f"{ELR} could not be set to 1 because it depends on metadata.version level 23"),
    ],
)
def test_one_invalid_update_rejects_the_whole_request(kind: int, name: str, level: int, reason: str) -> None:
    cluster = running({METADATA: 22, TRANSACTIONS: 1})
    found = change(cluster, kind, {name: level, "share.version": 0})
    assert str(found).startswith(f"Invalid update version {level} for feature {name}. {reason}")


@pytest.mark.parametrize("kind", UpgradeType)
def test_update_to_the_current_levels_is_accepted(kind: UpgradeType) -> None:
    cluster = running()
    assert change(cluster, kind, {**NEWEST_LEVELS, "kraft.version": 0, "streams.version": 0}) is None
    assert change(cluster, kind, {}) is None
    assert cluster.image.features == NEWEST_LEVELS


def test_the_metadata_version_goes_down_only_where_its_records_are_the_same() -> None:
    cluster = running({METADATA: 29})
    assert change(cluster, DOWN, {METADATA: 23}) is None
    refused = "Unsupported metadata.version downgrade from 23 to 22. "
    assert str(change(cluster, DOWN, {METADATA: 22})).startswith(refused + "Refusing to perform the requested downgrade")
    assert change(cluster, UNSAFE, {METADATA: 22}) == refused + "Unsafe metadata downgrade is not supported in this version."
    assert change(cluster, UP, {METADATA: 30}) is None
    assert "from 30 to 29" in str(change(cluster, DOWN, {METADATA: 29}))


def set_minimum(cluster: Cluster, broker: str, value: str) -> ErrorCode:
    """Set min.insync.replicas for one broker, and return the error code."""
    setting = AlterableConfig(name="min.insync.replicas", value=value)
    resource = AlterConfigsResource(resource_type=BROKER_RESOURCE, resource_name=broker, configs=[setting])
    return ErrorCode(cluster.decide(alter_configs, IncrementalAlterConfigsRequest(resources=[resource])).responses[0].error_code)


def test_enabling_elr_replaces_per_broker_min_isr_with_a_cluster_wide_one() -> None:
    cluster = running({METADATA: 22})
    assert cluster.image.configs == {}
    assert set_minimum(cluster, "2", "3") is ErrorCode.NONE
    assert not any(isinstance(record, ClearElrRecord) for record in cluster.records), "this level has no such record"
    assert change(cluster, UP, {ELR: 1, METADATA: 23}) is None
    assert (cluster.image.config(BROKER_RESOURCE, ""), cluster.image.config(BROKER_RESOURCE, "2")) == (
        {"min.insync.replicas": "2"},
        {},
    )
    assert set_minimum(cluster, "2", "3") is ErrorCode.INVALID_CONFIG


def lose_all(cluster: Cluster) -> PartitionImage:
    """Create a partition on three brokers, fence one after the other, and return the partition."""
    cluster.decide(create_topics, create(topic("t", -1, -1, [(0, [1, 2, 3])])))
    for node_id in (1, 2, 3):
        cluster.replay(fence(cluster.image.brokers[node_id], cluster.context))
    return cluster.image.topics["t"].partitions[0]


def test_without_elr_the_last_replica_stays_in_the_isr_and_only_it_can_lead() -> None:
    cluster = running()
    assert change(cluster, DOWN, {ELR: 0}) is None
    lost = lose_all(cluster)
    assert (lost.leader, lost.isr, lost.elr, lost.last_known_elr) == (NO_LEADER, (3,), (), ())
    start_broker(cluster, 2)
    assert cluster.image.topics["t"].partitions[0].leader == NO_LEADER
    start_broker(cluster, 3)
    assert cluster.image.topics["t"].partitions[0].leader == 3


def test_leaderless_partition_keeps_its_elr_when_elr_is_disabled() -> None:
    cluster = running()
    lost = lose_all(cluster)
    assert (lost.isr, lost.elr) == ((), (2, 3))
    assert change(cluster, DOWN, {ELR: 0}) is None
    start_broker(cluster, 3)
    assert cluster.image.topics["t"].partitions[0].elr == (2,), "broker 3 stopped uncleanly"
    back = BrokerHeartbeatRequest(
        broker_id=2, broker_epoch=cluster.image.brokers[2].epoch, current_metadata_offset=cluster.image.offset
    )
    cluster.decide(heartbeat, back)
    assert cluster.image.topics["t"].partitions[0].leader == 2


def test_old_metadata_version_stores_no_controllers_or_directories() -> None:
    cluster = running({METADATA: 14})
    assert start_controller(cluster, 2) is ErrorCode.UNSUPPORTED_VERSION
    assert (cluster.image.controllers, cluster.image.brokers[1].directories, lose_all(cluster).directories) == ({}, (), ())
    assert cluster.decide(assign_replicas, AssignReplicasToDirsRequest(broker_id=1)).error_code == ErrorCode.UNSUPPORTED_VERSION
    assert change(cluster, UP, {METADATA: 30}) is None, "voters cannot register at this level, so they are not checked"


def test_repeated_feature_gets_a_result_each_time() -> None:
    update = FeatureUpdateKey(feature="share.version", max_version_level=0, upgrade_type=2)
    response = running(OLDER_LEVELS, OLDER_RELEASE).decide(
        update_features, UpdateFeaturesRequest(feature_updates=[update] * 2, validate_only=True)
    )
    assert [result.feature for result in response.results] == ["share.version"] * 2
