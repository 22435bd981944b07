"""Tests `AbortedBatches`, which finds the batches in a Kafka Fetch response that a `read_committed` consumer must skip."""

import pytest
from tinykraft_wire.client.aborted import AbortedBatches
from tinykraft_wire.protocol.messages.fetch import AbortedTransaction
from tinykraft_wire.record.batch import read_header
from tinykraft_wire.record.builder import build_batch
from tinykraft_wire.record.markers import build_marker


def batch_of(word: str, offset: int) -> bytes:
    """Build a batch from a letter and a producer id: t is transactional, p is plain, C and A are commit and abort markers."""
    kind, producer_id = word[0], int(word[1])
    if kind in "CA":
        return build_marker(producer_id, 0, committed=kind == "C", coordinator_epoch=0, timestamp=1, base_offset=offset)
    return build_batch([(None, b"v")], base_offset=offset, producer_id=producer_id, transactional=kind == "t")


@pytest.mark.parametrize(
    # `log` has one batch for each word, from offset 10 on. `starts` has the response's aborted transactions as (producer id,
    # first offset), and `expected` the offsets of the batches to skip.
    ("log", "starts", "expected"),
    [
        pytest.param("t1 t1 A1 t1 C1", [(1, 10)], [10, 11], id="the next transaction is committed"),
        pytest.param("t1 C1 t1 A1", [(1, 12)], [12], id="the one before was committed"),
        pytest.param("t1 t2 p1 t1 C2 A1", [(1, 10)], [10, 13], id="others in between"),
        pytest.param("t1 A1 t1 C1 t1 A1", [(1, 14), (1, 10)], [10, 14], id="two, in any order"),
        pytest.param("t1 A1 t1", [(1, 3)], [10], id="it began before the fetch"),
        pytest.param("t1 A1", [], [], id="none is listed"),
    ],
)
def test_only_batches_of_listed_aborted_transactions_are_aborted(
    log: str, starts: list[tuple[int, int]], expected: list[int]
) -> None:
    aborted = AbortedBatches(
        [AbortedTransaction(producer_id=producer_id, first_offset=offset) for producer_id, offset in starts] or None
    )
    batches = {offset: batch_of(word, offset) for offset, word in enumerate(log.split(), 10)}
    assert [offset for offset, batch in batches.items() if aborted.is_aborted(read_header(batch), batch)] == expected
