"""Any request of a client can be answered with an error, in any version."""

import random

import pytest
from sample_messages import generate
from tinykraft.server.api_table import BROKER, served_on
from tinykraft.testing.faults.control import LOGIN_APIS
from tinykraft.testing.faults.errors import error_response, has_error
from tinykraft_wire.protocol import codec
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.fetch import FetchPartition, FetchRequest, FetchTopic
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.metadata import MetadataRequest

CODE = ErrorCode.REQUEST_TIMED_OUT


@pytest.mark.full
@pytest.mark.parametrize("api", [api for api in served_on(BROKER) if api.title not in LOGIN_APIS], ids=lambda api: api.title)
def test_the_error_reaches_the_client(api) -> None:
    for version in range(api.first, api.last + 1):
        responses = [error_response(generate(api.request, version, random.Random(seed)), version, CODE) for seed in range(8)]
        received = [codec.decode(type(one), version, b"".join(codec.encode(one, version))) for one in responses]
        assert any(map(has_error, received)), f"version {version}"


def test_each_partition_of_a_fetch_has_the_error_and_its_session_none() -> None:
    topic = FetchTopic(topic="t", partitions=[FetchPartition(partition=4), FetchPartition(partition=7)])
    response = error_response(FetchRequest(topics=[topic]), 12, CODE)
    assert response.error_code == 0
    [result] = response.responses
    assert [(result.topic, one.partition_index, one.error_code) for one in result.partitions] == [("t", 4, CODE), ("t", 7, CODE)]


def test_plain_values_name_their_elements() -> None:
    response = error_response(FindCoordinatorRequest(coordinator_keys=["a", "b"]), 6, CODE)
    assert [(one.key, one.node_id, one.error_code) for one in response.coordinators] == [("a", -1, CODE), ("b", -1, CODE)]


def test_a_request_that_names_nothing_has_no_place_for_an_error() -> None:
    assert not has_error(error_response(MetadataRequest(topics=None), 13, CODE))
