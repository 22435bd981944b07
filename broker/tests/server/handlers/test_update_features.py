"""Tests the UpdateFeatures handler on both listeners: changing a feature level, and the timeout without a controller."""

import pytest
from tinykraft.controller.manager import refuse
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest
from tinykraft_wire.protocol.messages.update_features import FeatureUpdateKey, UpdateFeaturesRequest, UpgradeType

from ..world import Node

NAME = "transaction.version"
ASKED = ApiVersionsRequest(client_software_name="tests", client_software_version="1")


def request_for_level(level: int, kind: UpgradeType = UpgradeType.UPGRADE) -> UpdateFeaturesRequest:
    return UpdateFeaturesRequest(feature_updates=[FeatureUpdateKey(feature=NAME, max_version_level=level, upgrade_type=kind)])


def finalized(node: Node) -> int | None:
    return next((feature.max_version_level for feature in node.ask(ASKED, 4).finalized_features if feature.name == NAME), None)


@pytest.mark.parametrize("listener", ["PLAINTEXT", "CONTROLLER"])
@pytest.mark.parametrize("version", [0, 1, 2])
def test_api_versions_reports_the_new_level_with_a_later_epoch(node: Node, listener: str, version: int) -> None:
    assert node.ask(request_for_level(0, UpgradeType.SAFE_DOWNGRADE)).error_code == ErrorCode.NONE
    assert finalized(node) is None
    epoch = node.ask(ASKED, 4).finalized_features_epoch
    response = node.ask(request_for_level(1), version, listener=listener)
    assert (response.error_code, response.error_message) == (ErrorCode.NONE, None)
    # Only versions 0 and 1 have a result for each feature.
    assert [(result.feature, result.error_code, result.error_message) for result in response.results] == [(NAME, 0, None)] * (
        version < 2
    )
    assert finalized(node) == 1
    assert node.ask(ASKED, 4).finalized_features_epoch > epoch


def test_version_0_cannot_downgrade(node: Node) -> None:
    """Kafka's controller does not read `allow_downgrade`."""
    update = FeatureUpdateKey(feature=NAME, max_version_level=1, allow_downgrade=True)
    assert node.ask(UpdateFeaturesRequest(feature_updates=[update]), 0).error_code == ErrorCode.INVALID_UPDATE_VERSION
    assert finalized(node) == 2


def test_request_times_out_without_an_active_controller(node: Node) -> None:
    node.broker.controller.stop()
    request = request_for_level(1, UpgradeType.SAFE_DOWNGRADE)
    request.timeout_ms = 500
    assert node.ask(request).error_code == ErrorCode.REQUEST_TIMED_OUT
    assert finalized(node) == 2


def test_error_from_an_older_controller_advises_an_upgrade() -> None:
    """`refuse` builds the response that a broker gives when forwarding fails with this error."""
    assert "restart every node on this release" in refuse(request_for_level(2), ErrorCode.INVALID_REQUEST).error_message  # type: ignore[attr-defined]


def test_the_longest_name_gets_a_response(node: Node) -> None:
    update = FeatureUpdateKey(feature="x" * 32767, max_version_level=0)
    assert node.ask(UpdateFeaturesRequest(feature_updates=[update])).error_code == ErrorCode.INVALID_UPDATE_VERSION
