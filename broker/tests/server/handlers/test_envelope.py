"""Tests the Envelope handler (KIP-590), through which a broker forwards a client's request to the controller."""

from typing import Any

import pytest
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.headers import RequestHeader, encode_request_header, response_header_size
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from tinykraft_wire.protocol.messages.describe_quorum import (
    DescribeQuorumRequest,
    DescribeQuorumResponse,
    PartitionData,
    TopicData,
)
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse
from tinykraft_wire.protocol.messages.envelope import EnvelopeRequest
from tinykraft_wire.protocol.messages.list_partition_reassignments import (
    ListPartitionReassignmentsRequest,
    ListPartitionReassignmentsResponse,
)
from tinykraft_wire.protocol.messages.metadata import MetadataRequest
from tinykraft_wire.protocol.messages.renew_delegation_token import RenewDelegationTokenRequest, RenewDelegationTokenResponse
from tinykraft_wire.protocol.messages.unregister_broker import UnregisterBrokerRequest, UnregisterBrokerResponse

from ..world import Node


def enveloped(request: Request, version: int) -> EnvelopeRequest:
    """Wrap a request, with the correlation id 77, as a broker forwards it for a client at 127.0.0.1."""
    cls = type(request)
    header = encode_request_header(RequestHeader(cls.API_KEY, version, 77, "client"), flexible=cls.is_flexible(version))
    body = b"".join(bytes(part) for part in codec.encode(request, version))
    return EnvelopeRequest(request_data=bytes(header) + body, request_principal=None, client_host_address=b"\x7f\0\0\1")


def ask(node: Node, envelope: EnvelopeRequest) -> Any:
    return node.ask(envelope, 0, listener="CONTROLLER")


def opened(answer: Any, request: type[Request], response: Any, version: int) -> Any:
    """Check an envelope's response, and decode the inner response from it."""
    assert answer.error_code == ErrorCode.NONE
    assert int.from_bytes(answer.response_data[:4], "big") == 77, "the correlation id of the client's request"
    start = response_header_size(request.API_KEY, flexible=request.is_flexible(version))
    return codec.decode(response, version, answer.response_data, start)


@pytest.mark.parametrize("version", [2, 4, 5, 7])
def test_a_forwarded_request_is_decided_in_its_version(node: Node, version: int) -> None:
    topic = CreatableTopic(name="t", num_partitions=2, replication_factor=1)
    result = ask(node, enveloped(CreateTopicsRequest(topics=[topic], timeout_ms=1000), version))
    response = opened(result, CreateTopicsRequest, CreateTopicsResponse, version)
    assert [(created.name, created.error_code) for created in response.topics] == [("t", ErrorCode.NONE)]
    assert len(node.services.metadata.image.topics["t"].partitions) == 2


def test_the_client_of_a_kafka_broker_learns_that_delegation_tokens_are_off(node: Node) -> None:
    result = ask(node, enveloped(RenewDelegationTokenRequest(), 2))
    response = opened(result, RenewDelegationTokenRequest, RenewDelegationTokenResponse, 2)
    assert response.error_code == ErrorCode.DELEGATION_TOKEN_AUTH_DISABLED


def test_error_of_the_inner_request_is_inside_the_envelope(node: Node) -> None:
    result = ask(node, enveloped(UnregisterBrokerRequest(broker_id=9), 0))
    response = opened(result, UnregisterBrokerRequest, UnregisterBrokerResponse, 0)
    assert response.error_code == ErrorCode.BROKER_ID_NOT_REGISTERED
    result = ask(node, enveloped(ElectLeadersRequest(election_type=0, topic_partitions=None), 2))
    assert opened(result, ElectLeadersRequest, ElectLeadersResponse, 2).error_code == ErrorCode.NONE


def test_forwarded_read_only_requests_are_answered(node: Node) -> None:
    """`kafka-topics --describe` and `kafka-metadata-quorum` ask a broker, and an Apache Kafka broker forwards their requests."""
    response = ask(node, enveloped(ListPartitionReassignmentsRequest(topics=None), 0))
    assert opened(response, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, 0).topics == []
    topic = TopicData(topic_name="__cluster_metadata", partitions=[PartitionData(partition_index=0)])
    response = ask(node, enveloped(DescribeQuorumRequest(topics=[topic]), 2))
    (found,) = opened(response, DescribeQuorumRequest, DescribeQuorumResponse, 2).topics
    assert found.partitions[0].leader_id == node.services.node_id


CREATE = enveloped(CreateTopicsRequest(topics=[CreatableTopic(name="t", num_partitions=2, replication_factor=1)]), 7)
DESCRIBE = enveloped(DescribeQuorumRequest(topics=[]), 2)


@pytest.mark.parametrize("envelope", [CREATE, DESCRIBE], ids=["decided", "read"])
def test_inactive_controller_returns_not_controller_on_the_envelope(node: Node, envelope: EnvelopeRequest) -> None:
    """Apache Kafka's brokers then look for the active controller. They would pass an inner error on to the client."""
    node.broker.controller.stop()
    assert ask(node, envelope).error_code == ErrorCode.NOT_CONTROLLER


def test_controller_that_stops_before_the_commit_returns_not_controller(node: Node) -> None:
    asked = node.send(CREATE, 0, listener="CONTROLLER")
    assert asked.answers == []
    node.services.quorum.stop()
    assert [response.error_code for response in asked.answers] == [ErrorCode.NOT_CONTROLLER]


def test_request_that_is_not_for_the_controller_is_rejected(node: Node) -> None:
    assert ask(node, enveloped(MetadataRequest(topics=None), 12)).error_code == ErrorCode.INVALID_REQUEST


def test_unsupported_inner_version_is_rejected(node: Node) -> None:
    envelope = enveloped(CreateTopicsRequest(), 7)
    data = bytearray(envelope.request_data)
    data[2:4] = (99).to_bytes(2, "big")  # the API version in the inner header
    envelope.request_data = bytes(data)
    assert ask(node, envelope).error_code == ErrorCode.UNSUPPORTED_VERSION


@pytest.mark.parametrize("length", [0, 3, 8, 9, 12, 20])
def test_truncated_inner_request_is_rejected(node: Node, length: int) -> None:
    topic = CreatableTopic(name="t", num_partitions=2, replication_factor=1)
    envelope = enveloped(CreateTopicsRequest(topics=[topic]), 7)
    envelope.request_data = envelope.request_data[:length]
    assert ask(node, envelope).error_code == ErrorCode.UNSUPPORTED_VERSION
    assert node.services.metadata.image.topics == {}
