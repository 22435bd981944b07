"""Tests the InitProducerId handler, which gives each idempotent producer a unique id."""

import pytest
from tinykraft_wire.protocol.errors import ErrorCode
from tinykraft_wire.protocol.messages.init_producer_id import InitProducerIdRequest

from ..world import Node


def request(transactional_id: str | None = None, producer_id: int = -1, epoch: int = -1) -> InitProducerIdRequest:
    return InitProducerIdRequest(
        transactional_id=transactional_id, transaction_timeout_ms=1000, producer_id=producer_id, producer_epoch=epoch
    )


@pytest.mark.parametrize("version", range(6))
def test_every_producer_has_an_id_of_its_own(node: Node, version: int) -> None:
    responses = [node.ask(request(), version) for _ in range(3)]
    assert [(response.error_code, response.producer_epoch) for response in responses] == [(0, 0)] * 3
    assert len({response.producer_id for response in responses}) == 3


def test_returning_idempotent_producer_gets_a_new_id(node: Node) -> None:
    first = node.ask(request())
    again = node.ask(request(producer_id=first.producer_id, epoch=0))
    assert (again.error_code, again.producer_epoch) == (0, 0)
    assert again.producer_id != first.producer_id


@pytest.mark.parametrize(
    ("asked", "code"),
    [
        (request("tx"), ErrorCode.NOT_COORDINATOR),
        (request(""), ErrorCode.INVALID_REQUEST),
        (request(producer_id=5), ErrorCode.INVALID_REQUEST),
        (request(epoch=5), ErrorCode.INVALID_REQUEST),
    ],
)
def test_invalid_or_misdirected_request_is_rejected(node: Node, asked: InitProducerIdRequest, code: ErrorCode) -> None:
    response = node.ask(asked)
    assert (response.error_code, response.producer_id, response.producer_epoch) == (code, -1, -1)
