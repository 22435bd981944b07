"""Tests the Metadata handler: listing brokers and topics by name and by id, and creating topics automatically."""

import uuid
from typing import Any

import pytest
from tinykraft.authorizer.port import SUPPORTED
from tinykraft.server.security.authorized_operations import NOT_ASKED
from tinykraft_wire.protocol.acls import ResourceType
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.create_topics import CreatableReplicaAssignment, CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.describe_topic_partitions import DescribeTopicPartitionsRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic

from ..world import Node, running
from .brokers import enter, heartbeat, register


def asked(*names: str | None, ids: list[uuid.UUID] | None = None, **options: Any) -> MetadataRequest:
    """Build a request for these topic names and ids, by default without automatic creation."""
    topics = [MetadataRequestTopic(name=name) for name in names]
    topics += [MetadataRequestTopic(name=None, topic_id=topic_id) for topic_id in ids or []]
    return MetadataRequest(**{"topics": topics, "allow_auto_topic_creation": False, **options})


def everything(**options: Any) -> MetadataRequest:
    """Build a request for all topics."""
    return MetadataRequest(**{"topics": None, "allow_auto_topic_creation": False, **options})


@pytest.mark.ci
@pytest.mark.parametrize("version", range(1, 14))
def test_null_means_all_and_empty_means_none(node: Node, version: int) -> None:
    node.topic("t", 2)
    node.topic("u")
    response = node.ask(everything(allow_auto_topic_creation=True), version)
    assert [(topic.name, len(topic.partitions)) for topic in response.topics] == [("t", 2), ("u", 1)]
    assert node.ask(asked(allow_auto_topic_creation=True), version).topics == []
    assert [(broker.node_id, broker.host, broker.port) for broker in response.brokers] == [(1, "broker.example", 9092)]
    assert response.controller_id == 1
    assert response.cluster_id == (node.broker.cluster_id if version >= 2 else None)
    partition = response.topics[0].partitions[0]
    assert (partition.leader_id, partition.replica_nodes, partition.isr_nodes, partition.error_code) == (1, [1], [1], 0)
    assert partition.leader_epoch == (0 if version >= 7 else -1)


def test_empty_list_means_all_topics_in_version_0(node: Node) -> None:
    node.topic("t")
    request = MetadataRequest(topics=[], allow_auto_topic_creation=True)
    assert [topic.name for topic in node.ask(request, 0).topics] == ["t"]


@pytest.mark.parametrize("version", [12, 13])
def test_topics_can_be_requested_by_id(node: Node, version: int) -> None:
    node.topic("t")
    known, unknown = node.topic_id("t"), uuid.UUID(int=3)
    first, second = node.ask(asked(ids=[known, unknown]), version).topics
    assert (first.name, first.topic_id, first.error_code) == ("t", known, ErrorCode.NONE)
    assert (second.name, second.topic_id, second.error_code) == (None, unknown, ErrorCode.UNKNOWN_TOPIC_ID)


@pytest.mark.parametrize("version", [10, 11])
def test_topic_ids_are_rejected_in_versions_10_and_11(node: Node, version: int) -> None:
    """As Kafka does: INVALID_REQUEST for all that was asked for."""
    node.topic("t")
    by_id = MetadataRequestTopic(name="t", topic_id=node.topic_id("t"))
    for wrong in (by_id, MetadataRequestTopic(name=None, topic_id=uuid.UUID(int=3)), MetadataRequestTopic(name=None)):
        response = node.ask(MetadataRequest(topics=[MetadataRequestTopic(name="t"), wrong]), version)
        assert [topic.error_code for topic in response.topics] == [ErrorCode.INVALID_REQUEST] * 2
        assert [(topic.name, topic.partitions) for topic in response.topics] == [("t", []), (wrong.name or "", [])]
        assert response.topics[1].topic_id == wrong.topic_id
    assert node.ask(MetadataRequest(topics=[MetadataRequestTopic(name="t")]), version).topics[0].error_code == ErrorCode.NONE


def test_missing_topic_is_created_if_the_request_allows_it(node: Node) -> None:
    missing = node.ask(asked("new")).topics[0]
    assert missing.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
    node.pass_time(1000)
    assert "new" not in node.services.metadata.image.topics
    # Three requests arrive while the topic is being created, and it is created once.
    for _ in range(3):
        first = node.ask(asked("new", allow_auto_topic_creation=True)).topics[0]
        assert (first.error_code, first.partitions) == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, [])
    node.until(lambda: "new" in node.services.metadata.image.topics)
    assert node.ask(asked("new")).topics[0].error_code == ErrorCode.NONE
    node.pass_time(1000)
    assert node.services.creating == {}  # the automatic creations in progress


def test_failed_auto_creation_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    with running(default_replication_factor="2") as node:
        for _ in range(3):
            node.ask(asked("new", allow_auto_topic_creation=True))
            node.pass_time(1000)
        (logged,) = [message for message in caplog.messages if "new" in message]
        assert logged.startswith("failed to create topic new automatically: Unable to replicate the partition 2 time(s)")


def test_old_versions_always_allow_auto_creation(node: Node) -> None:
    node.ask(MetadataRequest(topics=[MetadataRequestTopic(name="new")]), 3)
    node.until(lambda: "new" in node.services.metadata.image.topics)


def test_broker_setting_disables_auto_creation() -> None:
    with running(auto_create_topics_enable="false") as node:
        response = node.ask(asked("new", allow_auto_topic_creation=True)).topics[0]
        assert response.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        node.pass_time(1000)
        assert "new" not in node.services.metadata.image.topics


@pytest.mark.parametrize("name", ["", ".", "..", "a b", "ä", "x" * 250])
def test_invalid_topic_name_is_rejected(node: Node, name: str) -> None:
    response = node.ask(asked(name, allow_auto_topic_creation=True)).topics[0]
    assert (response.name, response.error_code) == (name, ErrorCode.INVALID_TOPIC_EXCEPTION)


def test_colliding_topic_name_is_not_created(node: Node) -> None:
    node.topic("a.b")
    for _ in range(2):
        response = node.ask(asked("a_b", allow_auto_topic_creation=True)).topics[0]
        assert response.error_code == ErrorCode.UNKNOWN_TOPIC_OR_PARTITION
        node.pass_time(1000)
    assert "a_b" not in node.services.metadata.image.topics
    assert node.services.creating == {}


def test_internal_topics_are_created_with_their_own_settings(node: Node) -> None:
    """The coordinators create them, so the broker's topic defaults do not apply."""
    response = node.ask(asked("__consumer_offsets", allow_auto_topic_creation=True)).topics[0]
    assert (response.error_code, response.is_internal) == (ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, True)
    node.until(lambda: "__consumer_offsets" in node.services.metadata.image.topics)
    response = node.ask(asked("__consumer_offsets")).topics[0]
    assert (len(response.partitions), response.is_internal) == (5, True)
    assert node.services.replicas.topic_configs["__consumer_offsets"].cleanup_policy == "compact"
    node.ask(asked("__transaction_state", allow_auto_topic_creation=True))
    node.pass_time(1000)
    assert node.services.replicas.topic_configs["__transaction_state"].cleanup_policy == "compact"


def test_leaderless_partition_returns_leader_not_available(node: Node) -> None:
    from dataclasses import replace

    node.topic("t")
    image = node.services.metadata.image
    topic = image.topics["t"]
    leaderless = {0: replace(topic.partitions[0], leader=-1)}
    node.services.metadata.image = replace(image, topics={"t": replace(topic, partitions=leaderless)})
    partition = node.ask(asked("t")).topics[0].partitions[0]
    assert (partition.error_code, partition.leader_id) == (ErrorCode.LEADER_NOT_AVAILABLE, -1)


@pytest.mark.parametrize("version", range(8, 14))
def test_authorized_operations_are_included_only_on_request(node: Node, version: int) -> None:
    node.topic("t")
    plain = node.ask(asked("t"), version)
    assert plain.topics[0].topic_authorized_operations == plain.cluster_authorized_operations == NOT_ASKED
    request = asked("t", "none", include_topic_authorized_operations=True)
    request.include_cluster_authorized_operations = version <= 10
    full = node.ask(request, version)
    # As in Kafka, the operations are also reported for a topic that does not exist.
    assert [topic.topic_authorized_operations for topic in full.topics] == [SUPPORTED[ResourceType.TOPIC]] * 2
    assert full.cluster_authorized_operations == (SUPPORTED[ResourceType.CLUSTER] if version <= 10 else NOT_ASKED)


def test_replicas_of_a_fenced_broker_are_offline(node: Node) -> None:
    def offline() -> list[list[int]]:
        requests = (asked("t"), DescribeTopicPartitionsRequest())
        return [node.ask(request).topics[0].partitions[0].offline_replicas for request in requests]

    epoch = register(node, 2)
    assignments = [CreatableReplicaAssignment(partition_index=0, broker_ids=[1, 2])]
    topic = CreatableTopic(name="t", num_partitions=-1, replication_factor=-1, assignments=assignments)
    node.ask(CreateTopicsRequest(topics=[topic], timeout_ms=1000))
    assert offline() == [[2], [2]]
    heartbeat(node, 2, epoch)
    assert offline() == [[], []]


def test_fenced_broker_lists_itself_if_no_other_is_alive(node: Node) -> None:
    """librdkafka never connects again after a response that has topics but no brokers."""
    node.topic("t")
    image = node.services.metadata.image
    assert heartbeat(node, 1, image.brokers[1].epoch, want_fence=True).is_fenced
    node.until(lambda: node.services.metadata.image.brokers[1].fenced)
    response = node.ask(asked("t"))
    assert [broker.node_id for broker in response.brokers] == [1]
    assert response.controller_id == -1
    assert node.ask(MetadataRequest(topics=[])).brokers == [], "tools wait with this request until a broker is unfenced"


def test_producers_of_transactions_see_a_fenced_broker_for_one_more_session() -> None:
    """librdkafka's transactional producer hangs if a dead coordinator vanishes from the metadata too soon (docs/adr/0010).

    So once the cluster uses transactions, a fenced broker stays listed for one session timeout, in responses to requests that
    look like a producer's.
    """

    def listed(request: MetadataRequest) -> list[int]:
        response = node.ask(request)
        assert response.controller_id == 1
        return [broker.node_id for broker in response.brokers]

    with running(**{"transaction.state.log.num.partitions": "1"}) as node:
        node.topic("t")
        of_a_producer = asked("t", allow_auto_topic_creation=True)
        # Broker 2 was never unfenced. Broker 0 was, and is now fenced again.
        register(node, 2)
        assert heartbeat(node, 0, enter(node, 0), want_fence=True).is_fenced
        assert listed(of_a_producer) == [1]
        node.ask(FindCoordinatorRequest(coordinator_keys=["id"], key_type=1))
        node.until(lambda: "__transaction_state" in node.services.metadata.image.topics)
        assert listed(of_a_producer) == [0, 1]
        assert listed(asked("t")) == listed(everything(allow_auto_topic_creation=True)) == [1]
        node.pass_time(node.services.config.broker_session_timeout_ms)
        assert listed(of_a_producer) == [1]


def test_names_are_ignored_beside_an_id_and_a_topic_needs_one_of_them(node: Node) -> None:
    node.topic("t")
    node.topic("u")
    assert [topic.name for topic in node.ask(asked("u", ids=[node.topic_id("t")])).topics] == ["t"]
    assert [topic.error_code for topic in node.ask(asked("u", None)).topics] == [ErrorCode.INVALID_REQUEST] * 2
