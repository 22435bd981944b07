"""Tests the AllocateProducerIds handler, which gives blocks of producer ids to registered brokers."""

from typing import Any

import pytest
from tinykraft.log.disk_reserve import RESERVE_FILE
from tinykraft_wire.protocol.messages.allocate_producer_ids import AllocateProducerIdsRequest

from ..world import Node, codes
from .brokers import enter

BLOCK = 1000


def ask(node: Node, broker_id: int, epoch: int) -> Any:
    request = AllocateProducerIdsRequest(broker_id=broker_id, broker_epoch=epoch)
    return node.ask(request, 0, listener="CONTROLLER")


def test_blocks_are_distinct_and_returned_after_the_commit(node: Node) -> None:
    epoch = enter(node, 2)
    first = node.send(AllocateProducerIdsRequest(broker_id=2, broker_epoch=epoch), listener="CONTROLLER")
    second = node.send(AllocateProducerIdsRequest(broker_id=2, broker_epoch=epoch), listener="CONTROLLER")
    assert first.answers == second.answers == []
    node.until(lambda: bool(second.answers))
    blocks = [(asked.answers[0].producer_id_start, asked.answers[0].producer_id_len) for asked in (first, second)]  # type: ignore[attr-defined]
    assert blocks == [(0, BLOCK), (BLOCK, BLOCK)]
    assert node.services.metadata.image.next_producer_id == 2 * BLOCK


@pytest.mark.parametrize(("broker_id", "difference"), [(2, -1), (2, 1), (3, 0)])
def test_stale_or_unknown_broker_gets_no_block(node: Node, broker_id: int, difference: int) -> None:
    response = ask(node, broker_id, enter(node, 2) + difference)
    assert (codes([response]), response.producer_id_len) == (["STALE_BROKER_EPOCH"], 0)
    assert node.services.metadata.image.next_producer_id == 0


def test_inactive_controller_returns_not_controller(node: Node) -> None:
    epoch = enter(node, 2)
    node.broker.controller.stop()
    assert codes([ask(node, 2, epoch)]) == ["NOT_CONTROLLER"]


def test_full_disk_returns_a_storage_error_and_allocates_nothing(node: Node) -> None:
    epoch = enter(node, 2)
    storage = node.broker.world.storage
    storage.remove(f"/data/{RESERVE_FILE}")  # the spare space that the broker would free on a full disk
    storage.capacity_bytes = storage.used_bytes
    assert codes([ask(node, 2, epoch)]) == ["KAFKA_STORAGE_ERROR"]
    storage.capacity_bytes = None
    assert ask(node, 2, epoch).producer_id_start == 0, "the failed request must not have used up a block"
