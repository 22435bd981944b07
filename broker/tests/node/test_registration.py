"""Tests of the registration requests of brokers and controllers: advertised endpoints, features, directory and retries.

A controller registers once per incarnation (one run of its process). `ControllerRegistration.follow(before, after)` is called
with each new metadata image, and sends a request unless the image has this incarnation.
"""

import uuid
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from tinykraft.clock.simulated import SimulatedClock
from tinykraft.config import BrokerConfig
from tinykraft.config.sources import SHIPPED
from tinykraft.log.properties import MetaProperties
from tinykraft.metadata.image import ControllerImage, MetadataImage
from tinykraft.metadata.records import ELR_VERSION, METADATA_VERSION, SUPPORTED_FEATURES
from tinykraft.node.registration import (
    RETRY_MS,
    ControllerRegistration,
    controller_registration_request,
    registration_request,
)
from tinykraft_wire.protocol.codec import decode, encode
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.broker_registration import BrokerRegistrationRequest
from tinykraft_wire.protocol.messages.controller_registration import ControllerRegistrationRequest, ControllerRegistrationResponse

INCARNATION = uuid.UUID(int=5)
META = MetaProperties("5L6g3nShT-eMCtK--X86sw", 1, uuid.UUID(int=9))  # Cluster id, node id and directory id.
PORTS = {"PLAINTEXT": 40_001, "INTERNAL": 40_002, "CONTROLLER": 40_003}  # The ports that the listeners are really bound to.


def register(previous_broker_epoch: int = -1, **settings: str) -> BrokerRegistrationRequest:
    """Return node 1's broker registration request. Underscores in the names of settings stand for dots."""
    config = BrokerConfig(SHIPPED | {name.replace("_", "."): value for name, value in settings.items()})
    return registration_request(config, PORTS, META, INCARNATION, previous_broker_epoch)


def endpoints(request: BrokerRegistrationRequest) -> list[tuple[str, str, int]]:
    return [(listener.name, listener.host, listener.port) for listener in request.listeners]


def test_controller_listeners_are_not_advertised() -> None:
    request = register(listeners="PLAINTEXT://10.0.0.1:9092,CONTROLLER://10.0.0.1:9093")
    assert endpoints(request) == [("PLAINTEXT", "10.0.0.1", 9092)]


@pytest.mark.parametrize("host", ["", "0.0.0.0", "[::]"])
def test_wildcard_address_is_advertised_as_localhost(host: str) -> None:
    assert endpoints(register(listeners=f"PLAINTEXT://{host}:9092,CONTROLLER://:9093")) == [("PLAINTEXT", "localhost", 9092)]


def test_in_a_cluster_a_wildcard_address_is_advertised_as_the_voters_host() -> None:
    """Bitnami's Compose files advertise no host, and rely on the container's name."""
    request = register(advertised_listeners="PLAINTEXT://:9092", controller_quorum_voters="0@kafka-0:9093,1@kafka-1:9093")
    assert endpoints(request) == [("PLAINTEXT", "kafka-1", 9092)]


def test_port_zero_is_advertised_as_the_bound_port() -> None:
    request = register(listeners="PLAINTEXT://127.0.0.1:0,CONTROLLER://:0")
    assert endpoints(request) == [("PLAINTEXT", "127.0.0.1", 40_001)]


def test_advertised_listeners_override_the_bound_addresses() -> None:
    request = register(
        listeners="PLAINTEXT://:9092,INTERNAL://127.0.0.1:0,CONTROLLER://:9093",
        listener_security_protocol_map="PLAINTEXT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT",
        advertised_listeners="PLAINTEXT://broker.example:19092,INTERNAL://inside.example:0",
    )
    assert endpoints(request) == [("PLAINTEXT", "broker.example", 19_092), ("INTERNAL", "inside.example", 40_002)]


def test_registration_has_the_brokers_ids_rack_directory_and_features() -> None:
    request = register(listeners="PLAINTEXT://h:9092,CONTROLLER://:9093", broker_rack="r1")
    assert (request.broker_id, request.cluster_id, request.incarnation_id) == (1, META.cluster_id, INCARNATION)
    assert (request.rack, request.log_dirs) == ("r1", [META.directory_id])
    ranges = {feature.name: (feature.min_supported_version, feature.max_supported_version) for feature in request.features}
    assert ranges == SUPPORTED_FEATURES
    assert ranges["metadata.version"] == (7, METADATA_VERSION)
    assert ranges["eligible.leader.replicas.version"] == (0, ELR_VERSION)
    assert register(listeners="PLAINTEXT://h:9092,CONTROLLER://:9093").rack is None


def test_registration_has_the_epoch_of_the_last_clean_shutdown() -> None:
    assert register(listeners="PLAINTEXT://h:9092,CONTROLLER://:9093").previous_broker_epoch == -1
    assert register(77, listeners="PLAINTEXT://h:9092,CONTROLLER://:9093").previous_broker_epoch == 77


def test_registration_survives_encoding_in_every_version_from_2() -> None:
    request = register(listeners="PLAINTEXT://h:9092,CONTROLLER://:9093")
    for version in range(2, BrokerRegistrationRequest.VERSIONS[1] + 1):
        assert decode(BrokerRegistrationRequest, version, b"".join(encode(request, version))) == request


# Controllers.


def controller(**settings: str) -> ControllerRegistrationRequest:
    """Return node 1's controller registration request."""
    config = BrokerConfig(SHIPPED | {name.replace("_", "."): value for name, value in settings.items()})
    return controller_registration_request(config, PORTS, INCARNATION)


def test_controller_registers_only_its_controller_listeners() -> None:
    request = controller(listeners="PLAINTEXT://10.0.0.1:9092,CONTROLLER://10.0.0.1:9093")
    assert (request.controller_id, request.incarnation_id) == (1, INCARNATION)
    assert [(listener.name, listener.host, listener.port) for listener in request.listeners] == [("CONTROLLER", "10.0.0.1", 9093)]
    assert {
        feature.name: (feature.min_supported_version, feature.max_supported_version) for feature in request.features
    } == SUPPORTED_FEATURES


def test_controller_on_a_wildcard_address_registers_its_voter_host() -> None:
    request = controller(
        controller_quorum_voters="1@broker-1:29093,2@broker-2:29093", listeners="PLAINTEXT://:9092,CONTROLLER://:0"
    )
    assert [(listener.host, listener.port) for listener in request.listeners] == [("broker-1", 40_003)]
    named = controller(advertised_listeners="PLAINTEXT://b.example:9092,CONTROLLER://c.example:19093")
    assert [(listener.host, listener.port) for listener in named.listeners] == [("c.example", 19_093)]


class FakeController:
    """A fake active controller that holds requests until the test answers them."""

    def __init__(self) -> None:
        self.clock = SimulatedClock()
        self.asked: list[tuple[Any, Callable[[Any], None]]] = []
        self.registration = ControllerRegistration(self.clock, self, controller)

    def submit(self, request: Request, version: int, on_done: Callable[[Any], None]) -> None:
        self.asked.append((request, on_done))

    def answer(self, code: ErrorCode = ErrorCode.NONE, message: str | None = None) -> None:
        ((_, on_done),) = self.asked
        self.asked.clear()
        on_done(ControllerRegistrationResponse(error_code=code, error_message=message))


def image(incarnation: uuid.UUID) -> MetadataImage:
    """Return a metadata image in which controller 1 is registered with this incarnation."""
    return MetadataImage(controllers={1: ControllerImage(1, incarnation, ())})


def test_a_controller_registers_once_in_its_incarnation() -> None:
    world = FakeController()
    former = image(uuid.UUID(int=99))
    world.registration.follow(MetadataImage(), former)
    world.registration.follow(former, replace(former, offset=5))
    world.answer()
    world.registration.follow(former, image(INCARNATION))
    world.clock.run_until(60_000)
    assert world.asked == []


def test_a_controller_that_is_refused_asks_again_until_it_stops() -> None:
    world = FakeController()
    world.registration.follow(MetadataImage(), MetadataImage())
    world.answer(ErrorCode.NOT_CONTROLLER)
    world.clock.run_until(RETRY_MS)
    world.answer(ErrorCode.NOT_CONTROLLER)
    world.registration.stop()
    world.clock.run_until(60_000)
    assert world.asked == []


def test_controller_with_other_voters_logs_once_and_retries_slowly(caplog: pytest.LogCaptureFixture) -> None:
    world = FakeController()
    world.registration.follow(MetadataImage(), MetadataImage())
    world.answer(ErrorCode.INCONSISTENT_VOTER_SET, "node 1 is not among the voters")
    world.clock.run_until(4000)
    assert world.asked == []
    world.clock.run_until(60_000)
    world.answer(ErrorCode.INCONSISTENT_VOTER_SET, "node 1 is not among the voters")
    assert caplog.messages == ["the registration of this node's controller was rejected: node 1 is not among the voters"]


def test_registered_controller_does_not_register_again() -> None:
    world = FakeController()
    world.registration.follow(MetadataImage(), image(INCARNATION))
    assert world.asked == []
