"""Tests that fault injection can build an error response for every client API, in every version.

`error_response(request, version, code)` builds a response that fails everything that the request names. `generate` makes a random
request of a type. The login APIs are left out.
"""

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
def test_error_survives_encoding_in_every_version(api) -> None:
    for version in range(api.first, api.last + 1):
        responses = [error_response(generate(api.request, version, random.Random(seed)), version, CODE) for seed in range(8)]
        received = [codec.decode(type(response), version, b"".join(codec.encode(response, version))) for response in responses]
        assert any(map(has_error, received)), f"version {version}"


def test_fetch_error_is_set_on_each_partition_and_not_at_the_top_level() -> None:
    topic = FetchTopic(topic="t", partitions=[FetchPartition(partition=4), FetchPartition(partition=7)])
    response = error_response(FetchRequest(topics=[topic]), 12, CODE)
    assert response.error_code == 0
    [result] = response.responses
    assert [(result.topic, partition.partition_index, partition.error_code) for partition in result.partitions] == [
        ("t", 4, CODE),
        ("t", 7, CODE),
    ]


def test_each_coordinator_key_of_the_request_gets_an_error_entry() -> None:
    response = error_response(FindCoordinatorRequest(coordinator_keys=["a", "b"]), 6, CODE)
    assert [(coordinator.key, coordinator.node_id, coordinator.error_code) for coordinator in response.coordinators] == [
        ("a", -1, CODE),
        ("b", -1, CODE),
    ]


def test_metadata_request_without_topics_gets_no_error_because_errors_are_per_topic() -> None:
    assert not has_error(error_response(MetadataRequest(topics=None), 13, CODE))
