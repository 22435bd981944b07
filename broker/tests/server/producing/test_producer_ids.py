"""Unit tests of `ProducerIds`, which hands out ids from blocks that a fake controller allocates."""

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

from tinykraft.server.producing.producer_ids import WAITING_MAX, ProducerIds
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest, AllocateProducerIdsResponse

Answer = tuple[str, int]


@dataclass
class Controller:
    """A fake controller that responds only when the test calls `give` or `refuse`."""

    asked: list[Callable[[Any], None]] = field(default_factory=list)

    def submit(self, request: Any, version: int, on_done: Callable[[Any], None]) -> None:
        assert isinstance(request, AllocateProducerIdsRequest)
        assert (request.broker_id, request.broker_epoch, version) == (1, 7, 0)
        self.asked.append(on_done)

    def give(self, start: int, length: int) -> None:
        self.asked.pop(0)(AllocateProducerIdsResponse(producer_id_start=start, producer_id_len=length))

    def refuse(self, code: ErrorCode) -> None:
        self.asked.pop(0)(AllocateProducerIdsResponse(error_code=code))


def request_ids(ids: ProducerIds, answers: list[Answer], count: int) -> None:
    """Ask for `count` ids. Each response is added to `answers` as (error name, producer id)."""
    for _ in range(count):
        ids.next_id(lambda code, producer_id: answers.append((code.name, producer_id)))


def test_block_serves_waiting_and_later_requests() -> None:
    controller = Controller()
    # The arguments after the controller are the broker's id and a function that returns its epoch.
    ids, responses = ProducerIds(controller, 1, lambda: 7), list[Answer]()
    request_ids(ids, responses, 2)
    assert (responses, len(controller.asked)) == ([], 1)
    controller.give(1000, 3)
    request_ids(ids, responses, 1)
    assert responses == [("NONE", 1000), ("NONE", 1001), ("NONE", 1002)]
    assert controller.asked == []


def test_further_blocks_are_requested_until_all_waiters_are_served() -> None:
    controller = Controller()
    ids, responses = ProducerIds(controller, 1, lambda: 7), list[Answer]()
    request_ids(ids, responses, 5)
    controller.give(0, 2)
    assert (len(responses), len(controller.asked)) == (2, 1)
    controller.give(500, 2)
    controller.give(900, 2)
    assert [producer_id for _, producer_id in responses] == [0, 1, 500, 501, 900]


def test_failed_allocation_returns_a_retriable_error() -> None:
    controller = Controller()
    ids, responses = ProducerIds(controller, 1, lambda: 7), list[Answer]()
    request_ids(ids, responses, 2)
    controller.refuse(ErrorCode.NOT_CONTROLLER)
    assert responses == [("COORDINATOR_LOAD_IN_PROGRESS", -1)] * 2
    request_ids(ids, responses, 1)
    controller.give(7, 1)
    assert responses[-1] == ("NONE", 7)


def test_request_beyond_the_waiting_limit_gets_a_retriable_error() -> None:
    controller = Controller()
    ids, responses = ProducerIds(controller, 1, lambda: 7), list[Answer]()
    request_ids(ids, responses, WAITING_MAX)
    assert responses == []
    request_ids(ids, responses, 1)
    assert responses == [("COORDINATOR_LOAD_IN_PROGRESS", -1)]
