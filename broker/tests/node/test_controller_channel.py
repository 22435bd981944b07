"""The way to the active controller: from every broker, while it moves, and when there is none."""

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
    """Where the response to what a broker's handler asks comes."""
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
    assert codes(again) == ["TOPIC_ALREADY_EXISTS"], "an old version of the request is answered in it"


def test_what_a_broker_asks_for_itself(started: Machines) -> None:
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
def test_a_request_outlives_the_move_of_the_controller(machines: Machines, gone: str) -> None:
    controller = machines.controller
    asking = next(one for one in IDS if one != controller)
    machines.create("first")
    responses = submit(machines, asking, create("second"), 7)
    if gone == "the controller itself":
        machines[controller].kill()
    else:
        machines.wires.cut_connections(machines[asking].host, machines[controller].host)
    machines.until(lambda: bool(responses))
    assert codes(responses) in (["NONE"], ["TOPIC_ALREADY_EXISTS"]), "decided, once or twice, by somebody"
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
def test_without_a_controller_the_requests_own_time_counts(machines: Machines, request_: Request) -> None:
    machines[2].kill()
    machines[3].kill()
    machines.run(5000)
    began = machines.time.now_ms
    responses = submit(machines, 1, request_, type(request_).VERSIONS[1])
    machines.until(lambda: bool(responses))
    assert 2500 <= machines.time.now_ms - began <= 3500
    (response,) = responses
    parts = next(
        (getattr(response, name) for name in ("topics", "responses", "results") if getattr(response, name, None)), [response]
    )
    assert [one.error_code for one in parts] == [ErrorCode.REQUEST_TIMED_OUT]


@pytest.mark.full
def test_a_broker_hears_at_once_that_nobody_decides(machines: Machines) -> None:
    machines[2].kill()
    machines[3].kill()
    machines.run(5000)
    responses = submit(machines, 1, AllocateProducerIdsRequest(broker_id=1, broker_epoch=1), 0)
    machines.run(5000)
    (response,) = responses
    assert isinstance(response, AllocateProducerIdsResponse)
    assert response.error_code == ErrorCode.NOT_CONTROLLER


def test_a_heartbeat_waits_for_nobody_elses_answer(machines: Machines) -> None:
    """The controller's disk is slow, and so is one of the others': what clients ask for takes its time."""
    controller = machines.controller
    asking, other = (one for one in IDS if one != controller)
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


def test_a_refusal_of_a_later_release_is_a_response() -> None:
    response = _opened(AllocateProducerIdsRequest(broker_id=1, broker_epoch=1), 0, EnvelopeResponse(error_code=30_000))
    assert isinstance(response, AllocateProducerIdsResponse)
    assert response.error_code == ErrorCode.UNKNOWN_SERVER_ERROR


def test_an_envelope_names_a_principal_as_kafkas_controllers_need_it() -> None:
    principal = _envelope(create("t"), 7, "broker").request_principal
    assert principal is not None
    # The version, and three fields: lengths are one more than they count.
    assert principal[:2] == b"\0\0" and principal[2:].split(b"\x0a") == [b"\x05User", b"ANONYMOUS\0\0"]
