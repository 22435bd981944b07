"""Tests ACL checks across several requests: revocation during a session or a wait, peers, envelopes and large requests.

The error of each single API is compared with Apache Kafka in tests/conformance/test_permissions.py.

`GUARDED` turns ACLs on and makes ANONYMOUS, who sends the node's own `ask`, a super user. `User(node)` is a connection of alice,
and `grant(node, acl(operation, resource type, name))` adds an ACL for her. A peer is a connection that counts as another node of
the cluster, and an envelope is a client's request that a broker forwards to the controller (KIP-590).
"""

from collections.abc import Iterator
from typing import Any

import pytest
from tinykraft.authorizer.port import CLUSTER_ACTION
from tinykraft.node.controller_channel import _envelope
from tinykraft.server.api_table import TABLE, UNSTATED, Api
from tinykraft_wire.protocol.acls import AclPermissionType, ResourceType
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from tinykraft_wire.protocol.messages.create_acls import CreateAclsRequest
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest
from tinykraft_wire.protocol.messages.delete_acls import DeleteAclsFilter, DeleteAclsRequest
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest
from tinykraft_wire.protocol.messages.describe_transactions import DescribeTransactionsRequest
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataRequestTopic

from ..guarded import GUARDED, User, acl, fetch, grant
from ..world import Node, batch, codes, produce_request, running

ALICE = b"\0\0\x05User\x06alice\0\0"  # the principal User:alice, serialised as in an envelope
DENIED = "TOPIC_AUTHORIZATION_FAILED"


@pytest.fixture
def node() -> Iterator[Node]:
    with running(**GUARDED) as made:
        made.topic("t")
        yield made


def fetched(response: Any) -> list[tuple[str, bool]]:
    """Of each partition: its error, and whether it has records."""
    return [(codes([data])[0], bool(data.records)) for topic in response.responses for data in topic.partitions]


def test_a_row_without_a_permission_is_for_nodes_only() -> None:
    """A row of the API table that states no permission defaults to CLUSTER_ACTION, and no real row relies on that default."""
    assert Api(ApiKey.HEARTBEAT, 0, 4, 4).permission == CLUSTER_ACTION
    assert not [api.title for api in TABLE if api.permission is UNSTATED]


def test_waiting_fetch_gets_no_records_after_its_permission_is_revoked(node: Node) -> None:
    grant(node, acl("READ", "TOPIC", "t"))
    alice, request = User(node), fetch("t", max_wait_ms=60_000, min_bytes=1)
    alice.send(request, 12)
    grant(node, acl("READ", "TOPIC", "t", "DENY"))
    assert not alice.transport.written
    node.produce("t", b"secret")
    assert fetched(alice.answer(request, 12)) == [(DENIED, False)]


def test_a_session_follows_the_permissions(node: Node) -> None:
    node.topic("u")
    node.produce("t", b"1")
    grant(node, acl("READ", "TOPIC", "t"), acl("READ", "TOPIC", "u"))
    alice = User(node)
    first = alice.ask(fetch("t", "u", session_epoch=0), 12)
    assert fetched(first) == [("NONE", True), ("NONE", False)]
    grant(node, acl("ALL", "TOPIC", "t", "DENY"))
    # A partition that is denied does not end the wait of the others, and counts once.
    began_ms = node.clock.now_ms
    assert fetched(alice.ask(fetch(session_id=first.session_id, session_epoch=1, max_wait_ms=500, min_bytes=1), 12)) == [
        (DENIED, False)
    ]
    assert node.clock.now_ms - began_ms >= 500
    assert node.services.authorizer.denials[ResourceType.TOPIC] == 1
    # Another user gains nothing by taking over the session.
    assert fetched(User(node, "bob").ask(fetch(session_id=first.session_id, session_epoch=2), 12)) == [(DENIED, False)] * 2
    names = dict.fromkeys(("resource_name_filter", "principal_filter", "host_filter"))
    # Delete all DENY rules. In a filter, 1 and None mean any.
    denials = DeleteAclsFilter(resource_type_filter=1, operation=1, permission_type=AclPermissionType.DENY, **names)
    node.ask(DeleteAclsRequest(filters=[denials]))
    assert fetched(alice.ask(fetch(session_id=first.session_id, session_epoch=3), 12)) == [("NONE", True), ("NONE", False)]


def test_a_batch_that_is_denied_is_not_appended_and_its_neighbour_is(node: Node) -> None:
    node.topic("u", cleanup_policy="compact")
    grant(node, acl("WRITE", "TOPIC", "t"))
    request = produce_request("u", batch())
    request.topic_data += produce_request("t", batch()).topic_data
    response = User(node).ask(request, 12)
    assert [codes(topic.partition_responses) for topic in response.responses] == [[DENIED], ["NONE"]]
    assert [node.partition(name).log.log_end_offset for name in "ut"] == [0, 1]
    silent = User(node)
    silent.send(produce_request("u", batch(), acks=0), 12)
    assert silent.transport.aborted


@pytest.mark.parametrize("right", [acl("WRITE", "TOPIC", "any"), acl("IDEMPOTENT_WRITE", "CLUSTER")], ids=["topic", "cluster"])
def test_producer_id_requires_topic_write_or_idempotent_write(node: Node, right: Any) -> None:
    request = InitProducerIdRequest(transactional_id=None)
    assert codes([User(node).ask(request, 5)]) == ["CLUSTER_AUTHORIZATION_FAILED"]
    grant(node, right)
    assert codes([User(node).ask(request, 5)]) == ["NONE"]


def test_a_missing_transactional_id_is_refused_before_the_topic(node: Node) -> None:
    request = produce_request("t", batch(producer_id=1, producer_epoch=0, base_sequence=0, transactional=True))
    assert codes(User(node).ask(request, 12).responses[0].partition_responses) == ["TRANSACTIONAL_ID_AUTHORIZATION_FAILED"]


def test_a_transaction_shows_only_topics_that_may_be_described(node: Node) -> None:
    node.topic("u")
    node.ask(FindCoordinatorRequest(key_type=1, coordinator_keys=["x"]))
    node.pass_time(1000)
    producer = node.ask(InitProducerIdRequest(transactional_id="x", transaction_timeout_ms=60_000))
    for name in "tu":
        records = batch(
            producer_id=producer.producer_id, producer_epoch=producer.producer_epoch, base_sequence=0, transactional=True
        )
        request = produce_request(name, records)
        request.transactional_id = "x"
        assert codes(node.ask(request, 12).responses[0].partition_responses) == ["NONE"]
    grant(node, acl("DESCRIBE", "TRANSACTIONAL_ID", "x"), acl("READ", "TOPIC", "u"))
    (state,) = User(node).ask(DescribeTransactionsRequest(transactional_ids=["x"]), 0).transaction_states
    assert [topic.topic for topic in state.topics] == ["u"]


@pytest.mark.parametrize(("right", "is_created"), [("DESCRIBE", False), ("ALL", True)])
def test_auto_creation_requires_the_create_permission(node: Node, right: str, is_created: bool) -> None:
    grant(node, acl(right, "TOPIC", "new"))
    User(node).ask(MetadataRequest(topics=[MetadataRequestTopic(name="new")], allow_auto_topic_creation=True), 12)
    node.pass_time(1000)
    assert ("new" in node.services.metadata.image.topics) == is_created


@pytest.mark.parametrize("is_allowed", [False, True])
def test_only_cluster_action_makes_a_peer(node: Node, is_allowed: bool) -> None:
    node.produce("t", b"1")
    grant(node, acl("ALL", "TOPIC", "t"), acl("CLUSTER_ACTION" if is_allowed else "ALTER", "CLUSTER"))
    follower, broker = User(node), User(node, listener="CONTROLLER")
    assert (fetched(follower.ask(fetch("t", replica_id=2), 12)) == [(DENIED, False)]) != is_allowed
    broker.ask(BrokerHeartbeatRequest(broker_id=2), 1)
    assert (follower.connection.is_peer, broker.connection.is_peer) == (is_allowed, is_allowed)


def test_envelope_checks_the_permissions_of_both_broker_and_client(node: Node) -> None:
    grant(node, acl("DELETE", "TOPIC", "t", host="10.0.0.7"))

    def forward(principal: bytes, address: bytes, sender: str = "ANONYMOUS") -> str:
        envelope = _envelope(DeleteTopicsRequest(topic_names=["t"], timeout_ms=1000), 4, "client", principal, address)
        return codes([User(node, sender, "CONTROLLER").ask(envelope, 0)])[0]

    there = bytes([10, 0, 0, 7])
    assert forward(ALICE, there, sender="alice") == "CLUSTER_AUTHORIZATION_FAILED"
    assert {forward(wrong, there) for wrong in (b"", ALICE[:-3], b"\0\1" + ALICE[2:])} == {"PRINCIPAL_DESERIALIZATION_FAILURE"}
    assert forward(ALICE, b"\x01") == "INVALID_REQUEST"
    # From another host the envelope is accepted, but the deletion inside it is denied.
    assert forward(ALICE, bytes([10, 0, 0, 8])) == "NONE"
    assert "t" in node.services.metadata.image.topics
    assert forward(ALICE, there) == "NONE"
    assert "t" not in node.services.metadata.image.topics
    # The permission of a whole request is checked inside an envelope too.
    User(node, "ANONYMOUS", "CONTROLLER").ask(
        _envelope(CreateAclsRequest(creations=[acl("ALL", "CLUSTER")]), 3, "c", ALICE, there), 0
    )
    assert len(node.services.metadata.image.acls) == 1


def test_split_request_is_authorized_in_every_part(node: Node) -> None:
    """A request for many topics is handled in several parts."""
    grant(node, acl("CREATE", "TOPIC", "n249"))
    topics = [CreatableTopic(name=f"n{number}", num_partitions=1, replication_factor=1) for number in range(250)]
    assert codes(User(node).ask(CreateTopicsRequest(topics=topics, timeout_ms=1000), 7).topics) == [DENIED] * 249 + ["NONE"]


def test_acl_with_an_unknown_element_fails_its_whole_request(node: Node) -> None:
    valid, unknown = acl("READ", "TOPIC", "t"), acl("READ", "TOPIC", "u")
    unknown.operation = 0
    assert codes(node.ask(CreateAclsRequest(creations=[valid, unknown])).results) == ["INVALID_REQUEST"] * 2
    assert not node.services.metadata.image.acls
    grant(node, valid)
    anything = {"resource_name_filter": None, "principal_filter": None, "host_filter": None}
    filters = [DeleteAclsFilter(resource_type_filter=1, operation=code, permission_type=1, **anything) for code in (1, 0)]
    assert codes(node.ask(DeleteAclsRequest(filters=filters)).filter_results) == ["INVALID_REQUEST"] * 2
    assert len(node.services.metadata.image.acls) == 1


def test_unauthorized_topic_is_refused_as_such_whatever_its_size_and_timeout(node: Node) -> None:
    topics = [CreatableTopic(name="t", num_partitions=2**30, replication_factor=1)]
    assert codes(User(node).ask(CreateTopicsRequest(topics=topics, timeout_ms=0), 7).topics) == [DENIED]


def test_many_acls_are_created_denials_first_and_answered_in_their_order(node: Node) -> None:
    acls = [acl("READ", "TOPIC", f"n{number}") for number in range(250)]
    acls += [acl("READ", "CLUSTER", "other"), acl("ANY", "TOPIC", "t"), acls[0], acl("ALL", "TOPIC", "last", "DENY")]
    response = node.ask(CreateAclsRequest(creations=acls))
    assert codes(response.results) == ["NONE"] * 250 + ["INVALID_REQUEST"] * 2 + ["NONE"] * 2
    assert [stored.resource_name for stored in node.services.metadata.image.acls.values()] == [
        "last",
        *(f"n{n}" for n in range(250)),
    ]
    names = [f"n{number}" for number in range(251)]
    filters = [
        DeleteAclsFilter(
            resource_type_filter=1,
            resource_name_filter=name,
            principal_filter=None,
            host_filter=None,
            operation=1,
            permission_type=1 + 2 * (number % 2),  # alternately ANY and ALLOW
        )
        for number, name in enumerate(names)
    ]
    results = node.ask(DeleteAclsRequest(filters=filters)).filter_results
    assert [[deleted.resource_name for deleted in result.matching_acls] for result in results] == [
        [name] for name in names[:-1]
    ] + [[]]
    assert len(node.services.metadata.image.acls) == 1
