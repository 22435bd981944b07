"""Tests of `StatePersister`, the client of the share coordinators: merging, limits and retries. The test acts as broker 2.

A share coordinator stores the delivery state of share partitions (topic partitions as one share group consumes them). The
persister, on broker 1, has one call in flight for each. `Stage` provides a simulated clock (`run(ms)`) and broker 1's own
coordinator; `log.leaders[0]` is the broker that coordinates. `KEY` and `OTHER_KEY` are share partitions that exist, and
`UNKNOWN_KEY` does not. `accepted(*offsets)` builds the stored ranges of acknowledged records.
"""

from typing import Any

import pytest
from tinykraft.share import persister
from tinykraft.share.persister import StatePersister
from tinykraft.share.ports import NO_STATE, UNSET, SharePartitionKey, ShareState
from tinykraft.share.state_requests import make_response, read_request
from tinykraft_wire.client.exchange import RequestFailed
from tinykraft_wire.protocol.errors import ErrorCode, KafkaError
from tinykraft_wire.protocol.messages.read_share_group_state import ReadShareGroupStateResponse

from .stage import KEY, OTHER_KEY, UNKNOWN_KEY, Stage, accepted

NONE, NOT_AVAILABLE = ErrorCode.NONE, ErrorCode.COORDINATOR_NOT_AVAILABLE


class Client(Stage):
    """`sent` has the requests that are in flight, and `ended` the error code of each call that has ended."""

    def __init__(self) -> None:
        super().__init__()
        self.log.leaders[0] = 2
        self.sent: list[Any] = []
        self.ended: list[ErrorCode] = []
        self.persister = StatePersister(1, self.clock, self.coordinator, lambda _, *request: self.sent.append(request))

    def read(self, key: SharePartitionKey = KEY, leader_epoch: int = 0) -> None:
        self.persister.read(key, leader_epoch, lambda code, _: self.ended.append(code))

    def write(self, *offsets: int, start: int = 0, leader_epoch: int = 0) -> None:
        self.persister.write(KEY, ShareState(1, leader_epoch, start, 0, accepted(*offsets)), self.ended.append)

    def respond(self, code: ErrorCode = NONE) -> dict[SharePartitionKey, ShareState]:
        """Respond to the only request, and return what it asked."""
        self.run()
        ((request, on_done),), self.sent = self.sent, []
        asked = dict(read_request(request))
        on_done(make_response(ReadShareGroupStateResponse, [(key, KafkaError(code) if code else NO_STATE) for key in asked]))
        self.run()
        return asked


@pytest.fixture
def client() -> Client:
    return Client()


def test_writes_of_one_epoch_are_merged_up_to_the_size_of_a_request(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(persister, "BATCHES_MAX", 2)
    client.write(11, start=5)
    client.write(12, start=4)
    client.write(13)
    client.write(14, leader_epoch=1)
    asked = [client.respond()[KEY] for _ in range(3)]
    assert [(state.start_offset, state.batches) for state in asked] == [
        (5, accepted(11, 12)),
        (0, accepted(13)),
        (0, accepted(14)),
    ]
    assert (client.ended, client.sent) == ([NONE] * 4, [])


def test_read_is_merged_only_with_an_equal_one_that_is_not_yet_sent(client: Client) -> None:
    client.read()
    client.run()
    for leader_epoch in (0, 0, 1):
        client.read(leader_epoch=leader_epoch)
    assert [client.respond()[KEY].leader_epoch for _ in range(3)] == [0, 0, 1]
    assert (client.ended, client.sent) == ([NONE] * 4, [])


def test_queues_and_requests_are_bounded(client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(persister, "QUEUE_MAX", 1)
    monkeypatch.setattr(persister, "KEYS_AT_ONCE", 2)
    for key in (KEY, OTHER_KEY, UNKNOWN_KEY):
        client.read(key)
    client.read(leader_epoch=1)
    assert [list(client.respond()) for _ in range(2)] == [[KEY, OTHER_KEY], [UNKNOWN_KEY]]
    assert client.ended == [NOT_AVAILABLE, NONE, NONE, NONE]


def test_retries_back_off_and_end_after_fifteen_seconds(client: Client) -> None:
    client.read()
    times: list[int] = []
    while not client.ended:
        while not client.sent:
            client.clock.step()
        times.append(client.clock.now_ms)
        client.respond(ErrorCode.NOT_COORDINATOR)
    assert times[:10] == [0, 5, 25, 70, 150, 275, 455, 700, 950, 1200]
    assert (times[-1], client.ended, client.persister.retries) == (14_950, [NOT_AVAILABLE], len(times) - 1)


@pytest.mark.parametrize(("waited_ms", "is_sent"), [(15_000, True), (15_001, False)])
def test_a_call_that_has_waited_beyond_its_deadline_is_not_sent(client: Client, waited_ms: int, is_sent: bool) -> None:
    client.read()
    client.write(1)
    client.run(waited_ms)
    client.respond()
    assert (bool(client.sent), client.ended) == (is_sent, [NONE] if is_sent else [NONE, NOT_AVAILABLE])


def test_an_unknown_partition_is_retried_only_if_this_node_knows_it(client: Client) -> None:
    client.read(KEY)
    client.read(UNKNOWN_KEY)
    client.respond(ErrorCode.UNKNOWN_TOPIC_OR_PARTITION)
    client.run(5)
    assert (list(client.respond()), client.ended) == ([KEY], [ErrorCode.UNKNOWN_TOPIC_OR_PARTITION, NONE])


def test_queued_calls_look_up_the_coordinator_again_after_a_failed_request(client: Client) -> None:
    for key in (KEY, OTHER_KEY):
        client.read(key)
        client.run()
    # Broker 1 becomes the coordinator. It has no state for these keys, so INVALID_REQUEST shows that the calls reached it.
    client.log.leaders[0] = 1
    client.sent.pop()[1](RequestFailed("no connection"))
    client.run(5)
    assert (client.sent, client.ended) == ([], [ErrorCode.INVALID_REQUEST] * 2)


def test_a_closed_persister_neither_sends_nor_calls_back(client: Client) -> None:
    client.read()
    client.run()
    client.read(OTHER_KEY)
    client.persister.close()
    client.respond()
    assert (client.sent, client.ended, client.clock.step()) == ([], [], False)


def test_find_missing_lists_deleted_states_and_an_empty_call_completes_asynchronously(client: Client) -> None:
    client.log.leaders[0] = 1
    found: list[Any] = []
    places = [key[1:] for key in (KEY, OTHER_KEY)]  # (topic id, partition)
    client.persister.delete("g", [], found.append)
    assert found == []
    client.persister.initialize("g", 1, dict.fromkeys(places, UNSET), found.append)
    client.persister.delete("g", places[1:], found.append)
    client.persister.find_missing("g", places, found.append)
    client.run()
    # The results of the four calls. `find_missing` lists a partition without a state with the code NONE.
    assert found == [{}, dict.fromkeys(places, NONE), {places[1]: NONE}, {places[1]: NONE}]
