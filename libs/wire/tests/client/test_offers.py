"""Tests the check of whether a Kafka cluster supports the consumer groups of KIP-848.

`has_consumer_groups` judges an ApiVersions response. `offers_consumer_groups(servers, security, timeout_s)` asks the bootstrap
servers, and returns None if none of them answers. `BrokerThread` runs a real broker in this process.
"""

import socket

import pytest
from tinykraft.testing import BrokerThread
from tinykraft_wire.client.offers import has_consumer_groups, offers_consumer_groups
from tinykraft_wire.client.security import PLAINTEXT
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.messages.api_versions import ApiVersion, ApiVersionsResponse, FinalizedFeatureKey


@pytest.mark.parametrize(
    ("version", "level", "offered"), [(1, 1, True), (1, 0, False), (1, None, False), (0, 1, False), (None, 1, False)]
)
def test_consumer_groups_need_both_the_api_version_and_the_feature_level(
    version: int | None, level: int | None, offered: bool
) -> None:
    apis = [] if version is None else [ApiVersion(api_key=ApiKey.CONSUMER_GROUP_HEARTBEAT, max_version=version)]
    features = [] if level is None else [FinalizedFeatureKey(name="group.version", max_version_level=level)]
    assert has_consumer_groups(ApiVersionsResponse(api_keys=apis, finalized_features=features)) is offered


def test_hanging_broker_gives_none_and_does_not_block_a_responding_one() -> None:
    with socket.create_server(("127.0.0.1", 0)) as silent, BrokerThread() as broker:
        hanging = f"127.0.0.1:{silent.getsockname()[1]}"
        assert offers_consumer_groups(f"{hanging},127.0.0.1:port", PLAINTEXT, 0.1) is None
        assert offers_consumer_groups(f"{hanging}, PLAINTEXT://{broker.bootstrap_servers}", PLAINTEXT, 60) is True
