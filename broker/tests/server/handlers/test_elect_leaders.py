"""Tests the ElectLeaders handler on both listeners: versions, election types, and the timeout without a controller."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest, ElectLeadersResponse, TopicPartitions

from ..world import Node, codes

PREFERRED, UNCLEAN = 0, 1


def request(*partitions: tuple[str, int], election_type: int = PREFERRED, timeout_ms: int = 1000) -> ElectLeadersRequest:
    named = [TopicPartitions(topic=topic, partitions=[index]) for topic, index in partitions]
    return ElectLeadersRequest(election_type=election_type, topic_partitions=named, timeout_ms=timeout_ms)


def results(response: ElectLeadersResponse) -> list[tuple[str, int, str]]:
    return [
        (topic.topic, result.partition_id, ErrorCode(result.error_code).name)
        for topic in response.replica_election_results
        for result in topic.partition_result
    ]


@pytest.mark.parametrize("listener", ["PLAINTEXT", "CONTROLLER"])
@pytest.mark.parametrize("version", range(3))
def test_every_version_reports_a_result_for_each_partition(node: Node, version: int, listener: str) -> None:
    node.topic("t")
    response = node.ask(request(("t", 0), ("t", 1), ("none", 0)), version, listener=listener)
    assert response.error_code == ErrorCode.NONE
    assert results(response) == [
        ("t", 0, "ELECTION_NOT_NEEDED"),
        ("t", 1, "UNKNOWN_TOPIC_OR_PARTITION"),
        ("none", 0, "UNKNOWN_TOPIC_OR_PARTITION"),
    ]
    assert all(result.error_message for topic in response.replica_election_results for result in topic.partition_result)


@pytest.mark.parametrize("version", range(3))
def test_null_partitions_omit_those_that_need_no_election(node: Node, version: int) -> None:
    node.topic("t", 3)
    response = node.ask(ElectLeadersRequest(topic_partitions=None, timeout_ms=1000), version)
    assert (response.error_code, results(response)) == (ErrorCode.NONE, [])
    assert [topic.topic for topic in response.replica_election_results] == ["t"]


def test_repeated_partition_gets_a_result_each_time(node: Node) -> None:
    node.topic("t")
    assert results(node.ask(request(("t", 0), ("t", 0)))) == [("t", 0, "ELECTION_NOT_NEEDED")] * 2


@pytest.mark.parametrize("version", [1, 2])
def test_unknown_election_type_is_rejected(node: Node, version: int) -> None:
    node.topic("t")
    response = node.ask(request(("t", 0), election_type=2), version)
    assert (codes([response]), results(response)) == (["INVALID_REQUEST"], [("t", 0, "INVALID_REQUEST")])
    assert results(node.ask(request(("t", 0), election_type=UNCLEAN), version)) == [("t", 0, "ELECTION_NOT_NEEDED")]


@pytest.mark.parametrize("version", range(3))
def test_request_times_out_without_an_active_controller(node: Node, version: int) -> None:
    """Version 0 has no top-level error, so each partition carries it."""
    node.topic("t")
    node.broker.controller.stop()
    asked = node.send(request(("t", 0)), version)
    node.pass_time(900)
    assert asked.answers == []
    node.pass_time(200)
    (response,) = asked.answers
    assert isinstance(response, ElectLeadersResponse)
    assert response.error_code == (ErrorCode.REQUEST_TIMED_OUT if version else ErrorCode.NONE)
    assert results(response) == [("t", 0, "REQUEST_TIMED_OUT")]
