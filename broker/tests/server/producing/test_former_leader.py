"""Tests that a new leader lets no batch overtake a first one that is still on its way to the former leader.

Java's producer sends its later batches to the new leader at once, and repeats the first only when the former one has refused it.
"""

from tinykraft_wire.protocol.errors import ErrorCode

from ..world import Node, batch

STORED, RETRY = ErrorCode.NONE, ErrorCode.NOT_ENOUGH_REPLICAS


def send(node: Node, *sequences: int) -> list[ErrorCode]:
    """Produce one record for each sequence number, and return the error codes."""
    batches = [batch(b"v", producer_id=7, producer_epoch=0, base_sequence=sequence) for sequence in sequences]
    return [ErrorCode(node.produce_batch("t", records).error_code) for records in batches]


def lead(node: Node, leader_epoch: int) -> None:
    node.topic("t")
    node.partition("t").leader_epoch = leader_epoch


def test_later_batches_wait_for_the_first(node: Node) -> None:
    lead(node, leader_epoch=1)
    assert send(node, 1, 2, 3, 4) == [RETRY] * 4
    assert send(node, 0, 1, 2, 3, 4) == [STORED] * 5
    assert node.partition("t").log.log_end_offset == 5


def test_a_forgotten_producer_continues_after_one_retry(node: Node) -> None:
    lead(node, leader_epoch=1)
    assert send(node, 40, 41) == [RETRY] * 2
    assert send(node, 40, 41, 42) == [STORED] * 3


def test_a_first_batch_is_stored_at_once(node: Node) -> None:
    lead(node, leader_epoch=1)
    assert send(node, 0, 1) == [STORED] * 2


def test_a_first_leader_lets_a_forgotten_producer_continue_at_once(node: Node) -> None:
    lead(node, leader_epoch=0)
    assert send(node, 40, 41) == [STORED] * 2
