"""Tests the ApiVersions handler: the advertised APIs and features, and invalid versions and client names."""

import pytest
from tinykraft.server.api_table import BROKER, CONTROLLER, served_on
from tinykraft.server.handlers.api_versions import handle
from tinykraft.server.services import RequestContext
from tinykraft_wire.protocol.api_keys import ApiKey
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse

from ..world import Node

ASKED = ApiVersionsRequest(client_software_name="apache-kafka-java", client_software_version="4.3.1")


@pytest.mark.parametrize("version", range(5))
def test_advertised_apis_match_the_api_table(node: Node, version: int) -> None:
    response = node.ask(ASKED if version >= 3 else ApiVersionsRequest(), version)
    assert response.error_code == ErrorCode.NONE
    advertised = {api.api_key: (api.min_version, api.max_version) for api in response.api_keys}
    served = {api.key.value: (api.first, api.last) for api in served_on(BROKER)}
    # The telemetry APIs are in the table only to be refused, and are not advertised.
    del served[ApiKey.GET_TELEMETRY_SUBSCRIPTIONS], served[ApiKey.PUSH_TELEMETRY]
    # librdkafka wants to see Produce from 0 on (KAFKA-18659).
    assert advertised == served | {ApiKey.PRODUCE.value: (0, 13)}


def test_supported_and_finalized_features_are_reported(node: Node) -> None:
    """metadata.version is finalised at level 30 (4.3-IV0); unimplemented features are not advertised."""
    response = node.ask(ASKED, 4)
    supported = {feature.name: (feature.min_version, feature.max_version) for feature in response.supported_features}
    on_off_features = ("eligible.leader.replicas.version", "group.version", "share.version")
    assert supported == {
        "metadata.version": (7, 30),
        "kraft.version": (0, 1),
        "transaction.version": (0, 2),
        **dict.fromkeys(on_off_features, (0, 1)),
    }
    finalized = {feature.name: (feature.min_version_level, feature.max_version_level) for feature in response.finalized_features}
    assert finalized == {"metadata.version": (30, 30), "transaction.version": (2, 2), **dict.fromkeys(on_off_features, (1, 1))}
    assert response.finalized_features_epoch == node.services.metadata.image.offset > 0
    # Version 3 of the response cannot express a minimum level of 0, so it omits such features.
    assert [feature.name for feature in node.ask(ASKED, 3).supported_features] == ["metadata.version"]
    assert node.ask(ApiVersionsRequest(), 2).finalized_features == []


def test_unknown_version_gets_the_supported_range(node: Node) -> None:
    context = RequestContext(99, None, "127.0.0.1", "PLAINTEXT", print)
    response = handle(ApiVersionsRequest(), context, node.services)
    assert isinstance(response, ApiVersionsResponse)
    assert response.error_code == ErrorCode.UNSUPPORTED_VERSION
    assert [(api.api_key, api.min_version, api.max_version) for api in response.api_keys] == [(18, 0, 4)]  # ApiVersions itself


@pytest.mark.parametrize("version", [3, 4])
@pytest.mark.parametrize(("name", "release"), [("", "1"), ("a", ""), ("a b", "1"), ("-a", "1"), ("a.", "1"), ("a", "1\n")])
def test_invalid_client_software_name_or_version_is_rejected(node: Node, version: int, name: str, release: str) -> None:
    request = ApiVersionsRequest(client_software_name=name, client_software_version=release)
    assert node.ask(request, version).error_code == ErrorCode.INVALID_REQUEST


def test_controller_listener_advertises_its_own_apis(node: Node) -> None:
    keys = {api.api_key for api in node.ask(ASKED, 4, listener="CONTROLLER").api_keys}
    assert keys == {api.key.value for api in served_on(CONTROLLER)}
