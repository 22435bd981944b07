"""Tests of how the controller handles brokers: registration, heartbeats, fencing, controlled shutdown and producer ids.

Each test calls a decision function on an in-memory `Cluster`. An incarnation is one run of a broker's process.

A broker's epoch identifies its registration, and its session lasts until it has been silent for a timeout. Activation is what a
controller does when it becomes the quorum's leader.
"""

from collections.abc import Sequence
from typing import Any

import pytest
from tinykraft.controller.brokers import (
    PRODUCER_ID_BLOCK,
    RESERVED_DIRECTORIES,
    activation_records,
    allocate_producer_ids,
    fence,
    heartbeat,
    register,
    unregister,
)
from tinykraft.controller.topics import create_topics
from tinykraft.metadata.image import BROKER_RESOURCE, NO_LEADER, EndpointImage, MetadataImage, PartitionImage
from tinykraft.metadata.records import ELR_VERSION, METADATA_VERSION
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest, BrokerHeartbeatResponse
from tinykraft_wire.protocol.messages.broker_registration import (
    BrokerRegistrationRequest,
    BrokerRegistrationResponse,
    Feature,
    Listener,
)
from tinykraft_wire.protocol.messages.metadata_records import (
    AbortTransactionRecord,
    BeginTransactionRecord,
    BrokerRegistrationChangeRecord,
    ConfigRecord,
    FeatureLevelRecord,
    UnregisterBrokerRecord,
)
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest
from tinykraft_wire.protocol.types import UUID

from .cluster import CLUSTER_ID, Cluster, codes, create, topic


def supported(name: str, lowest: int, highest: int) -> Feature:
    """A feature with the range of levels that a broker supports."""
    return Feature(name=name, min_supported_version=lowest, max_supported_version=highest)


METADATA_FEATURE = supported("metadata.version", 7, METADATA_VERSION)
ELR_FEATURE = supported("eligible.leader.replicas.version", 0, ELR_VERSION)
TRANSACTION_FEATURE = supported("transaction.version", 0, 2)
OTHER_FEATURES = [ELR_FEATURE, TRANSACTION_FEATURE, supported("group.version", 0, 1), supported("share.version", 0, 1)]


def registration(broker_id: int = 1, incarnation: int = 5, **changes: Any) -> BrokerRegistrationRequest:
    fields: dict[str, Any] = {
        "broker_id": broker_id,
        "cluster_id": CLUSTER_ID,
        "incarnation_id": UUID(int=incarnation),
        "listeners": [Listener(name="PLAINTEXT", host="h", port=9092)],
        "features": [METADATA_FEATURE, ELR_FEATURE, TRANSACTION_FEATURE],
        "rack": "r",
        "log_dirs": [UUID(int=1000 + broker_id)],
    }
    return BrokerRegistrationRequest(**fields | changes)


def register_broker(cluster: Cluster, broker_id: int = 1, incarnation: int = 5, **changes: Any) -> BrokerRegistrationResponse:
    """Register a broker and return the response."""
    response: BrokerRegistrationResponse = cluster.decide(register, registration(broker_id, incarnation, **changes))
    return response


def heartbeat_request(
    epoch: int, offset: int, broker_id: int = 1, *, want_fence: bool = False, want_shut_down: bool = False
) -> BrokerHeartbeatRequest:
    return BrokerHeartbeatRequest(
        broker_id=broker_id,
        broker_epoch=epoch,
        current_metadata_offset=offset,
        want_fence=want_fence,
        want_shut_down=want_shut_down,
    )


def send_heartbeat(cluster: Cluster, broker_id: int = 1, **wishes: bool) -> BrokerHeartbeatResponse:
    """Send a heartbeat of a registered broker that has caught up with the metadata."""
    known = cluster.image.brokers[broker_id]
    response: BrokerHeartbeatResponse = cluster.decide(
        heartbeat, heartbeat_request(known.epoch, cluster.image.offset, broker_id, **wishes)
    )
    return response


def running_cluster(*broker_ids: int, **settings: str) -> Cluster:
    """Return a cluster in which these brokers are registered and unfenced."""
    cluster = Cluster((), **settings)
    for broker_id in broker_ids:
        register_broker(cluster, broker_id)
        assert not send_heartbeat(cluster, broker_id).is_fenced
    return cluster


def add_topics(cluster: Cluster, *replicas: Sequence[int]) -> None:
    """Create topics t0, t1, … with one partition each, on the given replicas."""
    topics = [topic(f"t{number}", -1, -1, [(0, brokers)]) for number, brokers in enumerate(replicas)]
    assert {code for _, code in codes(cluster.decide(create_topics, create(*topics)).topics)} == {"NONE"}


def partition(cluster: Cluster, number: int = 0) -> PartitionImage:
    """Return the only partition of the topic t0, t1, … with this number."""
    return cluster.image.topics[f"t{number}"].partitions[0]


def test_activation_on_an_empty_log_writes_features_and_min_insync_replicas() -> None:
    cluster = Cluster((), min_insync_replicas="2")
    cluster.replay(activation_records(cluster.image, cluster.config))
    assert cluster.image.features == {
        "metadata.version": METADATA_VERSION,
        "eligible.leader.replicas.version": ELR_VERSION,
        "transaction.version": 2,
        "group.version": 1,
        "share.version": 1,
    }
    assert cluster.image.configs == {(BROKER_RESOURCE, ""): {"min.insync.replicas": "2"}}
    assert activation_records(cluster.image, Cluster((), min_insync_replicas="3").config) == [], (
        "a later controller's own setting changes nothing"
    )


def test_activation_aborts_an_unfinished_metadata_transaction() -> None:
    config = Cluster(()).config
    begun = MetadataImage().apply([BeginTransactionRecord(), FeatureLevelRecord(name="metadata.version", feature_level=30)], 1)
    first, *others = activation_records(begun, config)
    assert isinstance(first, AbortTransactionRecord)
    assert others == activation_records(MetadataImage(), config)


def test_activation_adds_a_missing_min_insync_replicas_only_with_elr() -> None:
    cluster = Cluster(())
    cluster.replay([FeatureLevelRecord(name="metadata.version", feature_level=METADATA_VERSION)])
    assert activation_records(cluster.image, cluster.config) == []
    cluster.replay([FeatureLevelRecord(name="eligible.leader.replicas.version", feature_level=ELR_VERSION)])
    (record,) = activation_records(cluster.image, cluster.config)
    assert isinstance(record, ConfigRecord)
    assert (record.resource_type, record.resource_name, record.name, record.value) == (4, "", "min.insync.replicas", "1")


# Registering.


def test_a_broker_registers_fenced_with_the_offset_as_its_epoch() -> None:
    cluster = Cluster((2,))
    offset = cluster.image.offset + 1
    response = register_broker(cluster)
    assert (response.error_code, response.broker_epoch) == (ErrorCode.NONE, offset)
    known = cluster.image.brokers[1]
    assert (known.epoch, known.registered_at, known.fenced, known.rack) == (offset, offset, True, "r")
    assert known.directories == (UUID(int=1001),)
    assert known.endpoint("PLAINTEXT") == EndpointImage("PLAINTEXT", "h", 9092)


def test_a_new_incarnation_has_a_new_epoch() -> None:
    cluster = Cluster(())
    first = register_broker(cluster).broker_epoch
    cluster.now_ms += cluster.config.broker_session_timeout_ms
    second = register_broker(cluster, incarnation=6)
    assert second.error_code == ErrorCode.NONE
    assert second.broker_epoch > first
    assert cluster.decide(heartbeat, heartbeat_request(first, 100)).error_code == ErrorCode.STALE_BROKER_EPOCH


def test_repeated_registration_of_the_same_incarnation_keeps_epoch_and_partitions() -> None:
    """A broker registers again when the response was lost."""
    cluster = running_cluster(1)
    add_topics(cluster, [1])
    before, epoch = partition(cluster), cluster.image.brokers[1].epoch
    again = register_broker(cluster, listeners=[Listener(name="PLAINTEXT", host="elsewhere", port=9092)])
    assert (again.error_code, again.broker_epoch) == (ErrorCode.NONE, epoch)
    known = cluster.image.brokers[1]
    assert (known.fenced, known.epoch, known.endpoints[0].host) == (False, epoch, "elsewhere")
    assert partition(cluster) == before


def test_duplicate_broker_id_is_rejected_until_the_session_expires() -> None:
    cluster = running_cluster(1)
    timeout_ms = cluster.config.broker_session_timeout_ms
    cluster.now_ms += timeout_ms - 1
    assert (register_broker(cluster, incarnation=6).error_code, cluster.records) == (ErrorCode.DUPLICATE_BROKER_REGISTRATION, [])
    assert not send_heartbeat(cluster).is_fenced, "the running incarnation is not affected"
    cluster.now_ms += timeout_ms - 1
    assert register_broker(cluster, incarnation=6).error_code == ErrorCode.DUPLICATE_BROKER_REGISTRATION
    cluster.now_ms += 1
    assert register_broker(cluster, incarnation=6).error_code == ErrorCode.NONE


def test_new_controller_accepts_a_new_incarnation_before_any_heartbeat() -> None:
    """The controller knows the previous incarnation only from the log."""
    cluster = Cluster((1,))
    cluster.sessions.begin(cluster.image.brokers.values(), cluster.now_ms)
    assert register_broker(cluster).error_code == ErrorCode.NONE


@pytest.mark.parametrize("cluster_id", ["", "MkU3OEVBNTcwNTJENDM2Qg"])
def test_broker_of_another_cluster_is_rejected(cluster_id: str) -> None:
    cluster = Cluster(())
    assert register_broker(cluster, cluster_id=cluster_id).error_code == ErrorCode.INCONSISTENT_CLUSTER_ID
    assert (cluster.records, cluster.image.brokers) == ([], {})


@pytest.mark.parametrize(
    # Directory ids as numbers. `Cluster` gives broker 1 the directory 101, and broker 2 the directory 102.
    ("directories", "code"),
    [
        ([], ErrorCode.INVALID_REGISTRATION),
        ([RESERVED_DIRECTORIES - 1], ErrorCode.INVALID_REGISTRATION),
        ([500, 500], ErrorCode.INVALID_REGISTRATION),
        ([102, 500], ErrorCode.INVALID_REGISTRATION),
        ([101], ErrorCode.NONE),
        ([RESERVED_DIRECTORIES, 500], ErrorCode.NONE),
    ],
    ids=["none", "reserved", "twice", "another broker's", "its own again", "new ones"],
)
def test_registration_needs_valid_directories_that_no_other_broker_has(directories: list[int], code: ErrorCode) -> None:
    cluster = Cluster((1, 2))
    response = register_broker(cluster, log_dirs=[UUID(int=number) for number in directories])
    assert response.error_code == code
    assert bool(cluster.records) == (code is ErrorCode.NONE)


@pytest.mark.parametrize(
    ("features", "code"),
    [
        ([], ErrorCode.INVALID_REGISTRATION),
        ([ELR_FEATURE], ErrorCode.INVALID_REGISTRATION),
        ([METADATA_FEATURE, TRANSACTION_FEATURE], ErrorCode.UNSUPPORTED_VERSION),
        ([METADATA_FEATURE, supported(ELR_FEATURE.name, 0, 0), TRANSACTION_FEATURE], ErrorCode.UNSUPPORTED_VERSION),
        (
            [supported("metadata.version", METADATA_VERSION + 1, METADATA_VERSION + 2), *OTHER_FEATURES],
            ErrorCode.UNSUPPORTED_VERSION,
        ),
        ([supported("metadata.version", 7, METADATA_VERSION - 1), *OTHER_FEATURES], ErrorCode.UNSUPPORTED_VERSION),
        ([METADATA_FEATURE, *OTHER_FEATURES, supported("new.version", 1, 2)], ErrorCode.UNSUPPORTED_VERSION),
        ([METADATA_FEATURE, ELR_FEATURE, TRANSACTION_FEATURE], ErrorCode.NONE),
    ],
    ids=["none", "no metadata.version", "no ELR", "ELR too old", "too new", "too old", "needs what is off", "right"],
)
def test_broker_must_support_the_finalized_feature_levels(features: list[Feature], code: ErrorCode) -> None:
    cluster = Cluster(())
    cluster.replay(activation_records(cluster.image, cluster.config))
    assert register_broker(cluster, features=features).error_code == code
    assert (1 in cluster.image.brokers) == (code is ErrorCode.NONE)


def test_broker_that_migrates_from_zookeeper_is_rejected() -> None:
    assert register_broker(Cluster(()), is_migrating_zk_broker=True).error_code == ErrorCode.BROKER_ID_NOT_REGISTERED


# Heartbeats and the fence.


def test_first_heartbeat_that_has_caught_up_unfences_the_broker() -> None:
    cluster = Cluster(())
    epoch = register_broker(cluster).broker_epoch
    late = cluster.decide(heartbeat, heartbeat_request(epoch, epoch - 1))
    assert (late.is_caught_up, late.is_fenced, cluster.records) == (False, True, [])
    done = cluster.decide(heartbeat, heartbeat_request(epoch, epoch))
    assert (done.error_code, done.is_caught_up, done.is_fenced) == (0, True, False)
    assert not cluster.image.brokers[1].fenced
    again = cluster.decide(heartbeat, heartbeat_request(epoch, epoch + 1))
    assert (again.is_fenced, cluster.records) == (False, [])


def test_broker_stays_fenced_until_it_has_replayed_its_registration_record() -> None:
    """The registration record can have a higher offset than the broker epoch."""
    cluster = running_cluster(1)
    add_topics(cluster, [1], [1])
    cluster.now_ms += cluster.config.broker_session_timeout_ms
    epoch = register_broker(cluster, incarnation=6).broker_epoch
    registered_at = cluster.image.brokers[1].registered_at
    assert registered_at == epoch + 2, "the changes of its two partitions come before the registration record"
    assert cluster.decide(heartbeat, heartbeat_request(epoch, registered_at - 1)).is_fenced
    assert not cluster.decide(heartbeat, heartbeat_request(epoch, registered_at)).is_fenced


def test_fenced_broker_stays_fenced_while_it_asks_for_it() -> None:
    cluster = Cluster(())
    register_broker(cluster)
    assert send_heartbeat(cluster, want_fence=True).is_fenced
    assert cluster.records == []


def test_broker_that_asks_to_be_fenced_is_fenced() -> None:
    cluster = running_cluster(1, 2)
    add_topics(cluster, [1, 2])
    assert send_heartbeat(cluster, want_fence=True).is_fenced
    assert cluster.image.brokers[1].fenced
    assert (partition(cluster).leader, partition(cluster).isr) == (2, (2,))
    assert not send_heartbeat(cluster).is_fenced, "it is unfenced as soon as it stops asking to be fenced"


@pytest.mark.parametrize(("broker_id", "epoch"), [(1, 99), (7, 0)])
def test_heartbeat_with_a_stale_epoch_is_rejected(broker_id: int, epoch: int) -> None:
    cluster = Cluster((1,))
    response = cluster.decide(heartbeat, heartbeat_request(epoch, 100, broker_id))
    assert (response.error_code, cluster.records) == (ErrorCode.STALE_BROKER_EPOCH, [])
    assert not cluster.sessions.is_valid(broker_id, epoch, cluster.now_ms)


def test_fenced_broker_loses_leadership_and_is_unfenced_by_its_next_heartbeat() -> None:
    cluster = running_cluster(1, 2, 3)
    add_topics(cluster, [1, 2, 3], [2, 1, 3], [1])
    cluster.replay(fence(cluster.image.brokers[1], cluster.context))
    assert cluster.image.brokers[1].fenced
    assert [(partition(cluster, number).leader, partition(cluster, number).isr) for number in range(3)] == [
        (2, (2, 3)),
        (2, (2, 3)),
        (NO_LEADER, ()),
    ]
    assert partition(cluster, 2).elr == (1,), "the last replica has all committed records"
    assert not send_heartbeat(cluster).is_fenced
    assert [(partition(cluster, number).leader, partition(cluster, number).isr) for number in range(3)] == [
        (2, (2, 3)),
        (2, (2, 3)),
        (1, (1,)),
    ]
    assert [partition(cluster, number).leader_epoch for number in range(3)] == [1, 0, 2]


# Another incarnation.


def test_restarted_broker_leads_again_in_a_new_leader_epoch() -> None:
    """The new epoch tells clients and followers that its log may have changed."""
    cluster = running_cluster(1, 2)
    add_topics(cluster, [1], [2], [2, 1])
    before = [partition(cluster, number) for number in range(3)]
    cluster.now_ms += cluster.config.broker_session_timeout_ms
    register_broker(cluster, incarnation=6, previous_broker_epoch=cluster.image.brokers[1].epoch)
    assert partition(cluster, 0).leader == NO_LEADER
    send_heartbeat(cluster)
    after = [partition(cluster, number) for number in range(3)]
    assert [state.leader for state in after] == [1, 2, 2]
    assert after[0].leader_epoch > before[0].leader_epoch
    assert [state.leader_epoch for state in after[1:]] == [state.leader_epoch for state in before[1:]]
    assert after[2].isr == (2,), "it has to catch up before it is in the ISR again"


@pytest.mark.parametrize(("clean", "elr", "recovers"), [(True, (1,), False), (False, (), True)], ids=["clean", "unclean"])
def test_broker_that_stopped_uncleanly_leaves_the_elr(clean: bool, elr: tuple[int, ...], recovers: bool) -> None:
    """An unclean stop may lose the end of the log. If no replica is eligible, the last leader still leads, as RECOVERING."""
    cluster = running_cluster(1)
    add_topics(cluster, [1])
    cluster.now_ms += cluster.config.broker_session_timeout_ms
    # A broker proves a clean shutdown by registering with its previous epoch.
    register_broker(cluster, incarnation=6, previous_broker_epoch=cluster.image.brokers[1].epoch if clean else -1)
    gone = partition(cluster)
    assert (gone.leader, gone.isr, gone.elr, gone.last_known_elr) == (NO_LEADER, (), elr, (1,))
    send_heartbeat(cluster)
    back = partition(cluster)
    assert (back.leader, back.isr, bool(back.leader_recovery_state)) == (1, (1,), recovers)


def test_unclean_shutdown_is_also_detected_for_a_fenced_broker() -> None:
    cluster = running_cluster(1, 2)
    add_topics(cluster, [1, 2])
    for broker_id in (2, 1):
        cluster.replay(fence(cluster.image.brokers[broker_id], cluster.context))
        cluster.sessions.close(broker_id)
    assert (partition(cluster).leader, partition(cluster).isr, partition(cluster).elr) == (NO_LEADER, (), (1,))
    register_broker(cluster, incarnation=6, previous_broker_epoch=-1)
    assert partition(cluster).elr == ()


# Controlled shutdown.


def test_leaders_move_away_before_a_broker_stops() -> None:
    cluster = running_cluster(1, 2)
    add_topics(cluster, [1, 2], [2, 1])
    asked = send_heartbeat(cluster, want_shut_down=True)
    assert (asked.is_fenced, asked.should_shut_down) == (False, False)
    assert cluster.image.brokers[1].in_controlled_shutdown
    moved = cluster.image.offset
    assert [(partition(cluster, number).leader, partition(cluster, number).isr) for number in (0, 1)] == [(2, (2,))] * 2
    # It may stop only after all active brokers have replayed the move.
    second = cluster.image.brokers[2]
    for offset in (moved - 1, moved):
        cluster.decide(heartbeat, heartbeat_request(second.epoch, offset, 2))
        again = send_heartbeat(cluster, want_shut_down=True)
        assert again.should_shut_down == (offset == moved)
    assert again.is_fenced
    assert cluster.image.brokers[1].fenced
    assert cluster.context.usable_brokers == [2]


def test_shutdown_waits_for_the_offset_at_which_leaders_were_really_moved() -> None:
    """The first decision is not written, as on a full disk, so other records come before the move."""
    cluster = running_cluster(1, 2)
    add_topics(cluster, [1, 2])
    first, second = cluster.image.brokers[1], cluster.image.brokers[2]
    assert heartbeat(heartbeat_request(first.epoch, cluster.image.offset, want_shut_down=True), cluster.context).records
    cluster.decide(create_topics, create(topic("other", 5)))
    send_heartbeat(cluster, want_shut_down=True)
    moved = cluster.image.offset
    cluster.decide(heartbeat, heartbeat_request(second.epoch, moved - 1, 2))
    assert not send_heartbeat(cluster, want_shut_down=True).should_shut_down
    send_heartbeat(cluster, 2)
    assert send_heartbeat(cluster, want_shut_down=True).should_shut_down


def test_a_broker_that_leads_nothing_stops_at_once() -> None:
    cluster = running_cluster(1, 2)
    add_topics(cluster, [2, 1])
    response = send_heartbeat(cluster, want_shut_down=True)
    assert (response.is_fenced, response.should_shut_down) == (True, True)
    assert (partition(cluster).leader, partition(cluster).isr) == (2, (2,))
    # It stopped voluntarily, so a new incarnation may register at once.
    assert register_broker(cluster, incarnation=6).error_code == ErrorCode.NONE
    assert not cluster.image.brokers[1].in_controlled_shutdown


def test_fenced_broker_may_shut_down_at_once() -> None:
    cluster = Cluster(())
    register_broker(cluster)
    response = send_heartbeat(cluster, want_shut_down=True)
    assert (response.is_fenced, response.should_shut_down, cluster.records) == (True, True, [])


def test_last_broker_may_shut_down_although_its_partitions_lose_their_leader() -> None:
    cluster = running_cluster(1)
    add_topics(cluster, [1])
    assert not send_heartbeat(cluster, want_shut_down=True).should_shut_down
    assert (partition(cluster).leader, partition(cluster).elr) == (NO_LEADER, (1,))
    assert send_heartbeat(cluster, want_shut_down=True).should_shut_down
    register_broker(cluster, incarnation=6, previous_broker_epoch=cluster.image.brokers[1].epoch)
    send_heartbeat(cluster)
    assert (partition(cluster).leader, partition(cluster).leader_recovery_state) == (1, 0)


def test_broker_in_controlled_shutdown_is_not_elected() -> None:
    cluster = running_cluster(1, 2)
    add_topics(cluster, [1, 2])
    send_heartbeat(cluster, want_shut_down=True)
    cluster.replay(fence(cluster.image.brokers[2], cluster.context))
    assert partition(cluster).leader == NO_LEADER
    send_heartbeat(cluster)
    assert cluster.image.brokers[1].in_controlled_shutdown, "a delayed ordinary heartbeat does not cancel the shutdown"


# Unregistering.


def test_unregistered_broker_is_removed_from_isr_and_elr() -> None:
    cluster = running_cluster(1, 2)
    add_topics(cluster, [1, 2], [1])
    epoch = cluster.image.brokers[1].epoch
    response = cluster.decide(unregister, UnregisterBrokerRequest(broker_id=1))
    assert (response.error_code, response.error_message) == (ErrorCode.NONE, None)
    assert cluster.records[-1] == UnregisterBrokerRecord(broker_id=1, broker_epoch=epoch)
    assert list(cluster.image.brokers) == [2]
    assert (partition(cluster, 0).leader, partition(cluster, 0).isr) == (2, (2,))
    assert (partition(cluster, 1).leader, partition(cluster, 1).isr, partition(cluster, 1).elr) == (NO_LEADER, (), ())
    assert cluster.decide(heartbeat, heartbeat_request(epoch, 100)).error_code == ErrorCode.STALE_BROKER_EPOCH
    assert register_broker(cluster).error_code == ErrorCode.NONE, "the same incarnation may register again, with a new epoch"
    assert cluster.image.brokers[1].epoch > epoch


def test_unregistering_an_unknown_broker_fails() -> None:
    cluster = Cluster((1,))
    response = cluster.decide(unregister, UnregisterBrokerRequest(broker_id=9))
    assert (response.error_code, cluster.records) == (ErrorCode.BROKER_ID_NOT_REGISTERED, [])
    assert response.error_message == "Broker ID 9 is not currently registered"


# Producer ids and other records.


def test_every_block_of_producer_ids_is_given_once() -> None:
    cluster = running_cluster(1, 2)
    epochs = {broker_id: known.epoch for broker_id, known in cluster.image.brokers.items()}
    starts = [
        cluster.decide(allocate_producer_ids, AllocateProducerIdsRequest(broker_id=broker_id, broker_epoch=epochs[broker_id]))
        for broker_id in (1, 2, 1)
    ]
    assert [(response.producer_id_start, response.producer_id_len) for response in starts] == [
        (number * PRODUCER_ID_BLOCK, PRODUCER_ID_BLOCK) for number in range(3)
    ]


@pytest.mark.parametrize(("broker_id", "epoch"), [(1, 99), (7, 0)])
def test_broker_with_a_stale_epoch_gets_no_producer_ids(broker_id: int, epoch: int) -> None:
    cluster = Cluster((1,))
    response = cluster.decide(allocate_producer_ids, AllocateProducerIdsRequest(broker_id=broker_id, broker_epoch=epoch))
    assert (response.error_code, cluster.records) == (ErrorCode.STALE_BROKER_EPOCH, [])
    assert cluster.image.next_producer_id == 0


def test_fence_record_names_the_broker_and_its_epoch() -> None:
    cluster = running_cluster(1)
    known = cluster.image.brokers[1]
    assert fence(known, cluster.context) == [BrokerRegistrationChangeRecord(broker_id=1, broker_epoch=known.epoch, fenced=1)]


def test_a_cordon_outlasts_a_restart_of_the_broker() -> None:
    cluster, directory = Cluster(()), UUID(int=1001)
    cluster.replay([FeatureLevelRecord(name="metadata.version", feature_level=METADATA_VERSION)])
    epoch = register_broker(cluster).broker_epoch
    cluster.replay([BrokerRegistrationChangeRecord(broker_id=1, broker_epoch=epoch, cordoned_log_dirs=[directory])])
    cluster.sessions.close(1)
    assert register_broker(cluster, incarnation=6).broker_epoch > epoch
    assert list(cluster.image.brokers[1].cordoned_directories) == [directory]
