"""Tests of the channel through which brokers reach the active controller: normally, during a failover, and without one.

`machines.controller` is the id of the active controller. A broker forwards a request inside Kafka's Envelope request: `_envelope`
wraps it, and `_opened` unwraps the response.
"""

import pytest
from tinykraft.node.controller_channel import _envelope, _opened
from tinykraft_wire.client.exchange import Outcome
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.message import Request
from tinykraft_wire.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest, AllocateProducerIdsResponse
from tinykraft_wire.protocol.messages.broker_heartbeat import BrokerHeartbeatRequest
from tinykraft_wire.protocol.messages.create_partitions import CreatePartitionsRequest, CreatePartitionsTopic
from tinykraft_wire.protocol.messages.create_topics import CreatableTopic, CreateTopicsRequest, CreateTopicsResponse
from tinykraft_wire.protocol.messages.delete_topics import DeleteTopicsRequest, DeleteTopicState
from tinykraft_wire.protocol.messages.elect_leaders import ElectLeadersRequest
from tinykraft_wire.protocol.messages.envelope import EnvelopeResponse

from .machines import IDS, Machines


@pytest.fixture(scope="module")
def started() -> Machines:
    """A running cluster, shared by the tests that do not break it."""
    made = Machines()
    made.start()
    return made


@pytest.fixture
def machines() -> Machines:
    made = Machines()
    made.start()
    return made


def create(name: str, timeout_ms: int = 10_000) -> CreateTopicsRequest:
    return CreateTopicsRequest(topics=[CreatableTopic(name=name, num_partitions=1, replication_factor=3)], timeout_ms=timeout_ms)


def submit(machines: Machines, node_id: int, request: Request, version: int) -> list[Outcome]:
    """Submit a request through a broker's channel, and return the list that receives the response."""
    responses: list[Outcome] = []
    machines[node_id].broker.channel.submit(request, version, responses.append)
    return responses


def codes(answers: list[Outcome]) -> list[str]:
    return [
        ErrorCode(topic.error_code).name
        for response in answers
        if isinstance(response, CreateTopicsResponse)
        for topic in response.topics
    ]


@pytest.mark.parametrize("node_id", IDS)
def test_every_broker_finds_the_controller(started: Machines, node_id: int) -> None:
    responses = submit(started, node_id, create(f"t{node_id}"), 7)
    assert started.until(lambda: bool(responses)) < 200
    assert codes(responses) == ["NONE"]
    again = submit(started, node_id, create(f"t{node_id}"), 2)
    started.until(lambda: bool(again))
    assert codes(again) == ["TOPIC_ALREADY_EXISTS"], "a request of an old version must be answered too"


def test_each_broker_gets_its_own_block_of_producer_ids(started: Machines) -> None:
    starts = []
    for node_id in IDS:
        known = started[node_id].registration
        assert known is not None
        responses = submit(started, node_id, AllocateProducerIdsRequest(broker_id=node_id, broker_epoch=known.epoch), 0)
        started.until(lambda found=responses: bool(found))  # type: ignore[misc]
        assert isinstance(responses[0], AllocateProducerIdsResponse)
        starts.append(responses[0].producer_id_start)
    assert len(set(starts)) == 3


@pytest.mark.parametrize(
    "gone", ["the broker's way to it", "the controller itself"], ids=["a connection that is cut", "a controller that dies"]
)
def test_request_is_retried_after_a_lost_connection_or_a_failover(machines: Machines, gone: str) -> None:
    controller = machines.controller
    asking = next(node_id for node_id in IDS if node_id != controller)
    machines.create("first")
    responses = submit(machines, asking, create("second"), 7)
    if gone == "the controller itself":
        machines[controller].kill()
    else:
        machines.wires.cut_connections(machines[asking].host, machines[controller].host)
    machines.until(lambda: bool(responses))
    assert codes(responses) in (["NONE"], ["TOPIC_ALREADY_EXISTS"]), "the first attempt or its retry must have created the topic"
    machines.until(lambda: "second" in machines[asking].broker.metadata.image.topics)


@pytest.mark.full
@pytest.mark.parametrize(
    "request_",
    [
        create("t", 3000),
        DeleteTopicsRequest(topics=[DeleteTopicState(name="t")], timeout_ms=3000),
        CreatePartitionsRequest(topics=[CreatePartitionsTopic(name="t", count=3)], timeout_ms=3000),
        ElectLeadersRequest(election_type=0, topic_partitions=None, timeout_ms=3000),
    ],
    ids=lambda request: type(request).__name__,
)
def test_without_a_controller_a_request_fails_after_its_own_timeout(machines: Machines, request_: Request) -> None:
    machines[2].kill()
    machines[3].kill()
    machines.run(5000)
    began = machines.time.now_ms
    responses = submit(machines, 1, request_, type(request_).VERSIONS[1])  # The newest version.
    machines.until(lambda: bool(responses))
    assert 2500 <= machines.time.now_ms - began <= 3500
    (response,) = responses
    # Each response type keeps its per-topic results in another field; without any, the error is at the top level.
    parts = next(
        (getattr(response, name) for name in ("topics", "responses", "results") if getattr(response, name, None)), [response]
    )
    assert [part.error_code for part in parts] == [ErrorCode.REQUEST_TIMED_OUT]


@pytest.mark.ci
def test_brokers_own_request_gets_not_controller_without_a_controller(machines: Machines) -> None:
    machines[2].kill()
    machines[3].kill()
    machines.run(5000)
    responses = submit(machines, 1, AllocateProducerIdsRequest(broker_id=1, broker_epoch=1), 0)
    machines.run(5000)
    (response,) = responses
    assert isinstance(response, AllocateProducerIdsResponse)
    assert response.error_code == ErrorCode.NOT_CONTROLLER


def test_heartbeat_does_not_wait_behind_a_slow_client_request(machines: Machines) -> None:
    """Two of the three disks are slow, so requests that need a commit take seconds."""
    controller = machines.controller
    asking, other = (node_id for node_id in IDS if node_id != controller)
    for slow in (controller, other):
        machines[slow].storage.fsync_delay_ms = 3000
    made = submit(machines, asking, create("t"), 7)
    machines.run(200)
    known = machines[asking].registration
    assert known is not None
    heard = submit(machines, asking, BrokerHeartbeatRequest(broker_id=asking, broker_epoch=known.epoch), 2)
    assert machines.until(lambda: bool(heard)) < 500
    assert made == []
    machines.until(lambda: bool(made))
    assert codes(made) == ["NONE"]


def test_unknown_error_code_becomes_unknown_server_error() -> None:
    response = _opened(AllocateProducerIdsRequest(broker_id=1, broker_epoch=1), 0, EnvelopeResponse(error_code=30_000))
    assert isinstance(response, AllocateProducerIdsResponse)
    assert response.error_code == ErrorCode.UNKNOWN_SERVER_ERROR


def test_an_envelope_names_a_principal_as_kafkas_controllers_need_it() -> None:
    principal = _envelope(create("t"), 7, "broker").request_principal
    assert principal is not None
    # Version 0, then type and name, each after its length plus one (5 and 0x0a), a false flag, and no tagged fields.
    assert principal[:2] == b"\0\0" and principal[2:].split(b"\x0a") == [b"\x05User", b"ANONYMOUS\0\0"]
