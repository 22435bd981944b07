"""Tests `Exchange`, the state machine of a Kafka client connection, by feeding it a broker's bytes without a socket.

Each request must get exactly one outcome, a response or an error, whatever the broker sends.

`broker_side` plays the broker: `read_requests` parses frames into `Received(header, request)`, `answer` builds the frame of a
response, and `refusal_of_version(request, newest)` rejects an ApiVersions request as too new. `versions()` builds an ApiVersions
response with all APIs; `Heartbeat=(0, 2)` overrides one range, and (0, -1) omits that API. Times are in milliseconds.
"""

import random
from collections.abc import Callable

import pytest
from broker_side import REQUESTS, Received, answer, frame, joined, read_requests, refusal_of_version, versions
from tinykraft_wire.client.exchange import (
    HANDSHAKE_MS,
    SOFTWARE_NAME,
    WAITING_MAX,
    ConnectionFailed,
    Exchange,
    Outcome,
    RequestFailed,
    RequestUnsupported,
    response_class,
)
from tinykraft_wire.protocol.message import Response
from tinykraft_wire.protocol.messages.api_versions import ApiVersionsRequest, ApiVersionsResponse
from tinykraft_wire.protocol.messages.find_coordinator import FindCoordinatorRequest
from tinykraft_wire.protocol.messages.heartbeat import HeartbeatRequest, HeartbeatResponse
from tinykraft_wire.protocol.messages.metadata import MetadataRequest, MetadataResponse
from tinykraft_wire.protocol.messages.produce import ProduceRequest, ProduceResponse

FAR_MS = 1_000_000  # A deadline that no test reaches.


class Driver:
    """Drives an `Exchange` with Heartbeat requests, and records each outcome under the request's group id."""

    def __init__(self, in_flight_max: int = 5) -> None:
        self.exchange = Exchange("tests", in_flight_max=in_flight_max)
        self.outcomes: list[tuple[str, Outcome]] = []

    def ask(self, name: str, deadline_ms: int = FAR_MS) -> None:
        """Submit a Heartbeat request with this name as its group id."""
        request = HeartbeatRequest(group_id=name, generation_id=1, member_id="m")
        self.exchange.submit(request, deadline_ms, self.noting(name))

    def noting(self, name: str) -> Callable[[Outcome], None]:
        return lambda outcome: self.outcomes.append((name, outcome))

    def sent(self) -> list[Received]:
        """Return the requests that the client has written since the last call."""
        return read_requests(joined(self.exchange.take_output()))

    def shake_hands(self, **ranges: tuple[int, int]) -> None:
        self.exchange.start(0)
        (hello,) = self.sent()
        self.exchange.receive(answer(hello, versions(**ranges)))
        assert self.exchange.ready

    @property
    def names(self) -> list[str]:
        """The names of the requests that have an outcome, in the order of their completion."""
        return [name for name, _ in self.outcomes]


def heartbeat_response(received: Received, code: int = 0) -> bytes:
    return answer(received, HeartbeatResponse(error_code=code))


# The handshake.


def test_first_request_is_api_versions_with_the_client_name() -> None:
    driver = Driver()
    driver.ask("early")
    assert driver.sent() == []
    driver.exchange.start(0)
    ((header, request),) = driver.sent()
    assert isinstance(request, ApiVersionsRequest)
    assert header.api_version == ApiVersionsRequest.VERSIONS[1]
    assert header.client_id == "tests"
    assert request.client_software_name == SOFTWARE_NAME
    assert not driver.exchange.ready


def test_requests_submitted_before_the_handshake_are_sent_after_it() -> None:
    driver = Driver()
    driver.ask("first")
    driver.ask("second")
    driver.shake_hands()
    assert [received.request.group_id for received in driver.sent()] == ["first", "second"]  # type: ignore[attr-defined]


def test_api_versions_is_retried_in_the_version_that_the_broker_supports() -> None:
    driver = Driver()
    driver.exchange.start(0)
    (hello,) = driver.sent()
    driver.exchange.receive(refusal_of_version(hello, 2))
    (again,) = driver.sent()
    assert again.header.api_version == 2
    driver.exchange.receive(answer(again, versions()))
    assert driver.exchange.ready


def test_connection_fails_if_the_broker_rejects_every_api_versions_version() -> None:
    driver = Driver()
    driver.ask("waits")
    driver.exchange.start(0)
    for _ in range(ApiVersionsRequest.VERSIONS[1] + 2):
        sent = driver.sent()
        if not sent:
            break
        driver.exchange.receive(refusal_of_version(sent[0], 10))
    assert driver.exchange.failure is not None
    assert [type(outcome) for _, outcome in driver.outcomes] == [ConnectionFailed]


def test_connection_fails_if_api_versions_returns_an_error() -> None:
    driver = Driver()
    driver.exchange.start(0)
    driver.exchange.receive(answer(driver.sent()[0], ApiVersionsResponse(error_code=-1)))
    assert "error -1" in str(driver.exchange.failure)


def test_connection_fails_if_the_handshake_times_out() -> None:
    driver = Driver()
    driver.ask("waits")
    driver.exchange.start(5)
    assert driver.exchange.next_deadline() == 5 + HANDSHAKE_MS
    driver.exchange.on_deadline(5 + HANDSHAKE_MS)
    assert "no response in time" in str(driver.exchange.failure)
    assert driver.names == ["waits"]


# Versions.


@pytest.mark.parametrize(("broker_versions", "expected"), [((0, 4), 4), ((0, 2), 2), ((3, 9), 4), ((4, 4), 4)])
def test_request_uses_the_newest_version_that_both_sides_support(broker_versions: tuple[int, int], expected: int) -> None:
    driver = Driver()
    driver.shake_hands(Heartbeat=broker_versions)
    driver.ask("one")
    (received,) = driver.sent()
    assert received.header.api_version == expected
    driver.exchange.receive(heartbeat_response(received))
    assert driver.names == ["one"]


def test_version_max_caps_the_request_version() -> None:
    driver = Driver()
    driver.shake_hands()
    driver.exchange.submit(MetadataRequest(topics=[]), FAR_MS, driver.noting("old"), version_max=4)
    assert driver.sent()[0].header.api_version == 4


@pytest.mark.parametrize(("broker_versions", "words"), [((0, -1), "does not support Heartbeat"), ((7, 9), "from version 7 to 9")])
def test_unsupported_api_fails_its_requests_but_not_the_connection(broker_versions: tuple[int, int], words: str) -> None:
    driver = Driver()
    driver.ask("early")
    driver.shake_hands(Heartbeat=broker_versions)
    driver.ask("late")
    assert driver.sent() == []
    assert driver.names == ["early", "late"]
    for _, outcome in driver.outcomes:
        assert isinstance(outcome, RequestUnsupported)
        assert words in str(outcome)
    assert driver.exchange.failure is None


def test_request_fails_if_the_negotiated_version_lacks_a_field_that_is_set() -> None:
    driver = Driver()
    driver.shake_hands(FindCoordinator=(0, 3))
    driver.exchange.submit(FindCoordinatorRequest(coordinator_keys=["g"]), FAR_MS, driver.noting("keys"))
    ((_, outcome),) = driver.outcomes
    assert isinstance(outcome, RequestUnsupported)
    assert "coordinator_keys" in str(outcome)


def test_supports_reports_the_versions_of_the_broker_after_the_handshake() -> None:
    driver = Driver()
    assert not driver.exchange.supports(HeartbeatRequest)
    driver.shake_hands(Heartbeat=(0, 2), Produce=(0, -1))
    assert driver.exchange.supports(HeartbeatRequest, 2)
    assert not driver.exchange.supports(HeartbeatRequest, 3)
    assert not driver.exchange.supports(ProduceRequest)


def test_every_request_class_has_a_response_class_with_the_same_api_key() -> None:
    for cls in REQUESTS.values():
        assert issubclass(response_class(cls), Response)
        assert response_class(cls).API_KEY == cls.API_KEY


# Order, bounds, outcomes.


def test_responses_reach_their_callbacks_in_order_when_received_byte_by_byte() -> None:
    driver = Driver()
    driver.shake_hands()
    for name in "abc":
        driver.ask(name)
    data = b"".join(heartbeat_response(received, code) for code, received in enumerate(driver.sent()))
    for start in range(len(data)):
        driver.exchange.receive(data[start : start + 1])
    assert [(name, outcome.error_code) for name, outcome in driver.outcomes] == [("a", 0), ("b", 1), ("c", 2)]  # type: ignore[union-attr]


def test_requests_in_flight_are_limited() -> None:
    driver = Driver(in_flight_max=2)
    driver.shake_hands()
    for name in "abcd":
        driver.ask(name)
    first = driver.sent()
    assert [received.request.group_id for received in first] == ["a", "b"]  # type: ignore[attr-defined]
    driver.exchange.receive(heartbeat_response(first[0]))
    assert [received.request.group_id for received in driver.sent()] == ["c"]  # type: ignore[attr-defined]


def test_request_beyond_the_queue_limit_fails_at_once() -> None:
    driver = Driver()
    for number in range(WAITING_MAX + 1):
        driver.ask(str(number))
    ((name, outcome),) = driver.outcomes
    assert name == str(WAITING_MAX)
    assert isinstance(outcome, RequestFailed)
    assert not isinstance(outcome, ConnectionFailed)


def test_callback_may_submit_another_request() -> None:
    driver = Driver()
    driver.shake_hands()
    request = HeartbeatRequest(group_id="g", generation_id=1, member_id="m")
    driver.exchange.submit(request, FAR_MS, lambda outcome: driver.ask("again"))
    (received,) = driver.sent()
    driver.exchange.receive(heartbeat_response(received))
    (again,) = driver.sent()
    driver.exchange.receive(heartbeat_response(again))
    assert driver.names == ["again"]


def test_exception_in_a_callback_propagates_and_leaves_the_connection_usable() -> None:
    driver = Driver()
    driver.shake_hands()

    def bad(outcome: Outcome) -> None:
        driver.outcomes.append(("bad", outcome))
        raise KeyError("mine")

    driver.exchange.submit(HeartbeatRequest(group_id="g", generation_id=1, member_id="m"), FAR_MS, bad)
    (received,) = driver.sent()
    with pytest.raises(KeyError, match="mine"):
        driver.exchange.receive(heartbeat_response(received))
    assert driver.exchange.failure is None
    driver.ask("next")
    driver.exchange.receive(heartbeat_response(driver.sent()[0]))
    assert driver.names == ["bad", "next"]


def test_produce_with_acks_0_completes_when_it_is_written() -> None:
    driver = Driver()
    produce = ProduceRequest(transactional_id=None, acks=0, timeout_ms=1, topic_data=[])
    driver.exchange.submit(produce, FAR_MS, driver.noting("unanswered"), answered=False)
    assert driver.outcomes == []
    driver.shake_hands()
    ((_, outcome),) = driver.outcomes
    assert isinstance(outcome, ProduceResponse)
    driver.ask("answered")
    sent = driver.sent()
    assert [type(received.request) for received in sent] == [ProduceRequest, HeartbeatRequest]
    driver.exchange.receive(heartbeat_response(sent[1]))
    assert driver.names == ["unanswered", "answered"]


# Failures and deadlines.


@pytest.mark.parametrize("when", ["before the start", "in the handshake", "with open requests"])
def test_connection_failure_completes_every_request_exactly_once(when: str) -> None:
    driver = Driver(in_flight_max=1)
    driver.ask("a")
    driver.ask("b")
    if when == "in the handshake":
        driver.exchange.start(0)
    if when == "with open requests":
        driver.shake_hands()
    driver.exchange.fail("cut")
    driver.exchange.fail("cut again")
    driver.ask("late")
    assert driver.names == ["a", "b", "late"]
    assert {str(outcome) for _, outcome in driver.outcomes} == {"cut"}
    assert driver.exchange.take_output() == []
    assert driver.exchange.next_deadline() is None


def test_responses_are_ignored_after_the_connection_has_failed() -> None:
    driver = Driver()
    driver.shake_hands()
    driver.ask("a")
    (received,) = driver.sent()
    driver.exchange.fail("cut")
    driver.exchange.receive(heartbeat_response(received))
    assert driver.names == ["a"]


def test_timeout_of_a_request_in_flight_fails_the_connection() -> None:
    driver = Driver()
    driver.shake_hands()
    driver.ask("patient", 500)
    driver.ask("hasty", 100)
    driver.sent()
    assert driver.exchange.next_deadline() == 100
    driver.exchange.on_deadline(99)
    assert driver.outcomes == []
    driver.exchange.on_deadline(100)
    assert driver.names == ["patient", "hasty"]
    assert isinstance(driver.exchange.failure, ConnectionFailed)


def test_timeout_of_a_queued_request_fails_only_that_request() -> None:
    driver = Driver(in_flight_max=1)
    driver.shake_hands()
    driver.ask("on the wire", 500)
    driver.ask("waits", 100)
    driver.ask("waits longer", 400)
    (received,) = driver.sent()
    driver.exchange.on_deadline(200)
    assert driver.names == ["waits"]
    assert driver.exchange.failure is None
    driver.exchange.receive(heartbeat_response(received))
    assert driver.names == ["waits", "on the wire"]
    assert [request_sent.request.group_id for request_sent in driver.sent()] == ["waits longer"]  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    "garbage",
    [
        frame(b"\0\0\0\x63"),  # an unknown correlation id
        b"\xff\xff\xff\xff",
        b"HTTP/1.1 400 Bad Request\r\n\r\n",
        frame(b"\0\0\0\x02"),  # the right id and no body
        frame(b"\0\0\0\x02\0\0\0\0\0\0\0\0" + b"more than the message has"),
    ],
)
def test_malformed_response_fails_the_connection(garbage: bytes) -> None:
    driver = Driver()
    driver.shake_hands()
    driver.ask("a")
    driver.exchange.receive(garbage)
    assert driver.names == ["a"]
    assert "does not follow Kafka's protocol" in str(driver.exchange.failure)


def test_responses_out_of_order_fail_the_connection() -> None:
    driver = Driver()
    driver.shake_hands()
    driver.ask("a")
    driver.ask("b")
    first, second = driver.sent()
    driver.exchange.receive(heartbeat_response(second) + heartbeat_response(first))
    assert [type(outcome) for _, outcome in driver.outcomes] == [ConnectionFailed] * 2


@pytest.mark.parametrize("seed", range(25))
def test_every_request_gets_exactly_one_outcome_under_random_faults(seed: int) -> None:
    """The responses are randomly damaged and split, and deadlines pass at random."""
    rng = random.Random(seed)
    driver = Driver(in_flight_max=rng.randint(1, 4))
    driver.exchange.start(0)
    asked, now = [], 0
    for number in range(60):
        now += rng.randint(0, 30)
        if rng.random() < 0.5:
            asked.append(str(number))
            driver.ask(str(number), now + rng.randint(50, 2000))
        for received in driver.sent():
            data = bytearray(
                answer(received, versions()) if isinstance(received.request, ApiVersionsRequest) else heartbeat_response(received)
            )
            if rng.random() < 0.03:
                data[rng.randrange(len(data))] ^= 1 << rng.randrange(8)
            cut = rng.randrange(len(data))
            driver.exchange.receive(data[:cut])
            driver.exchange.receive(data[cut:])
        if rng.random() < 0.05:
            driver.exchange.on_deadline(now)
    driver.exchange.fail("the end")
    assert sorted(driver.names) == sorted(asked)


def test_metadata_response_is_decoded_with_its_fields() -> None:
    driver = Driver()
    driver.shake_hands()
    driver.exchange.submit(MetadataRequest(topics=None), FAR_MS, driver.noting("metadata"))
    (received,) = driver.sent()
    driver.exchange.receive(answer(received, MetadataResponse(cluster_id="하나", controller_id=3)))
    ((_, outcome),) = driver.outcomes
    assert isinstance(outcome, MetadataResponse)
    assert (outcome.cluster_id, outcome.controller_id) == ("하나", 3)
