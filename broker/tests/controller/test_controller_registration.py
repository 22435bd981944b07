"""Tests of ControllerRegistration: which controllers may register, and what the metadata then records about them.

The voters are the controllers that form the Raft quorum.
"""

from tinykraft.controller.brokers import register_controller
from tinykraft.metadata.image import EndpointImage, FeatureRange
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.controller_registration import ControllerRegistrationRequest
from tinykraft_wire.protocol.messages.controller_registration import Feature as ControllerAbility
from tinykraft_wire.protocol.messages.controller_registration import Listener as ControllerListener
from tinykraft_wire.protocol.messages.metadata_records import RegisterControllerRecord
from tinykraft_wire.protocol.types import UUID

from .cluster import Cluster

VOTERS = "1@a:9093,2@b:9093,3@c:9093"


def test_controller_that_is_not_a_voter_is_rejected_with_advice() -> None:
    cluster = Cluster((), controller_quorum_voters=VOTERS)
    response = cluster.decide(register_controller, ControllerRegistrationRequest(controller_id=4))
    assert (response.error_code, cluster.records) == (ErrorCode.INCONSISTENT_VOTER_SET, [])
    message = "node 4 is not among the voters 1, 2, 3 of node 1; make controller.quorum.voters the same on all nodes"
    message += ", or raise kraft.version to 1 to add controllers"
    assert response.error_message == message


def test_registration_records_the_controllers_endpoints_and_features() -> None:
    cluster = Cluster((), controller_quorum_voters=VOTERS)
    request = ControllerRegistrationRequest(
        controller_id=3,
        incarnation_id=UUID(int=4),
        listeners=[ControllerListener(name="CONTROLLER", host="h", port=9093)],
        features=[ControllerAbility(name="metadata.version", min_supported_version=7, max_supported_version=30)],
    )
    assert cluster.decide(register_controller, request).error_code == ErrorCode.NONE
    (record,) = cluster.records
    assert isinstance(record, RegisterControllerRecord)
    assert (record.controller_id, record.incarnation_id) == (3, UUID(int=4))
    assert [(endpoint.name, endpoint.host, endpoint.port) for endpoint in record.end_points] == [("CONTROLLER", "h", 9093)]
    assert [(feature.name, feature.min_supported_version, feature.max_supported_version) for feature in record.features] == [
        ("metadata.version", 7, 30)
    ]
    known = cluster.image.controllers[3]
    assert known.endpoint("CONTROLLER") == EndpointImage("CONTROLLER", "h", 9093)
    assert known.features == (FeatureRange("metadata.version", 7, 30),)
