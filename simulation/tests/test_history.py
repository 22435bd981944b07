"""Tests that `History`, the simulation's record of Kafka transactions, raises InvariantBroken on contradictory observations.

In the simulation, workers read input records and write outputs in transactions. `history.begin({partition: input offsets})`
starts a transaction, and `transaction.add(place, key, text)` gives it an output. `ended` records the outcome that a `witness` (a
client or a disk) saw, `stored` the offset at which an output was found, and `identified` a (producer id, epoch) that a
coordinator gave out, which fences all earlier epochs.
"""

import pytest
from simulation.oracle import InvariantBroken
from simulation.transactions.history import History, Identity, Transaction

PLACE = ("outputs", 0)  # The topic and partition of the outputs.


def committed(history: History, offsets: range) -> Transaction:
    """Record a committed transaction that has processed these input offsets of partition 0."""
    transaction = history.begin({0: offsets})
    transaction.commit_asked = True
    history.ended(transaction, committed=True, witness="its coordinator")
    return transaction


def test_transaction_seen_as_both_committed_and_aborted_is_a_violation() -> None:
    history = History()
    transaction = committed(history, range(2))
    history.ended(transaction, committed=True, witness="a reader")
    # The commit counts once. The committed input offset is 2 in partition 0, and still 0 in partition 1.
    assert (history.event_counts["transaction committed"], history.committed_offset(0), history.committed_offset(1)) == (1, 2, 0)
    with pytest.raises(InvariantBroken, match="txn-0 is aborted for a replica, and committed for its coordinator"):
        history.ended(transaction, committed=False, witness="a replica")


def test_input_in_two_committed_transactions_is_a_violation_but_aborted_ones_do_not_count() -> None:
    history = History()
    history.ended(history.begin({0: range(3)}), committed=False, witness="its worker")
    committed(history, range(3))
    with pytest.raises(InvariantBroken, match="input 2 of partition 0 is processed twice: by txn-1 and txn-2"):
        committed(history, range(2, 4))


def test_output_stored_at_two_offsets_is_a_violation() -> None:
    history = History()
    transaction = history.begin({0: range(1)})
    value = transaction.add(PLACE, b"", "0@0").value
    assert history.stored(value, 5) is history.stored(value, 5) is transaction
    with pytest.raises(InvariantBroken, match="stands at 5 and again at 6"):
        history.stored(value, 6)


def test_write_by_a_fenced_producer_is_a_violation_even_if_its_epoch_was_reported_last() -> None:
    history = History()
    history.identified(Identity(7, 3))
    history.identified(Identity(7, 1))
    output = history.begin({0: range(1)}).add(PLACE, b"", "0@0")
    output.is_fenced = history.is_fenced(Identity(7, 1))
    assert not history.is_fenced(Identity(7, 3))
    with pytest.raises(InvariantBroken, match="a fenced producer has written"):
        history.stored(output.value, 0)
