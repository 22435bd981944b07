"""Runs a simulated exactly-once application under random faults. A run raises if it violates an invariant of transactions.

In the event names, "version 2" is the transaction protocol of KIP-890, a "late" request is a delayed one, and "latest" is a
compacted topic.
"""

import pytest
from simulation.scenario import Outcome
from simulation.transactions.kinds import COMMITS_MIN, KINDS

from .seeds import never_occurred, outcome_of, seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
TIERS = {"transactions": "quick", "transactions-five": "soak"}
RUNS = [case for kind in KINDS for case in seeds(kind, kind, tier=TIERS.get(kind, "full"))]
# Runs on five nodes take three times as long. In the full tier, a fault script covers transactions on five nodes instead.
SHORT_KINDS = [kind for kind in KINDS if TIERS.get(kind) != "soak"]
SEEDS_MAX = 50
# Events that the runs must exercise, as counted in `Outcome.occurrences`. USUAL ones take a few runs, and RARE ones many.
USUAL = (
    *(f"{end} in {protocol}" for end in ("commit", "abort") for protocol in ("the older protocol", "version 2")),
    *("a reader is held back", "a reader drops an aborted record", "late Produce refused", "worker fenced"),
    *("transaction coordinator move", "latest compacted", "__consumer_offsets compacted", "__transaction_state compacted"),
)
RARE = (
    *("late EndTxn refused", "late TxnOffsetCommit", "late InitProducerId", "EndTxn unanswered", "a fenced producer goes on"),
    *("new producer id", "transaction.version=0", "INVALID_PRODUCER_ID_MAPPING", "UNSTABLE_OFFSET_COMMIT", "UNKNOWN_MEMBER_ID"),
    *("truncation by epoch", "election from the ELR"),
)


def checked_run(kind: str, seed: int) -> Outcome:
    outcome = outcome_of(kind, seed)
    assert outcome.occurrences["transaction committed"] >= COMMITS_MIN
    assert sum(outcome.struck.values()) >= 5
    assert (outcome.lost, outcome.beyond_budget) == (0, False)
    return outcome


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_transactions_keep_all_invariants_under_random_faults(kind: str, seed: int) -> None:
    checked_run(kind, seed)


@pytest.mark.timeout(900)  # on a busy machine
@pytest.mark.parametrize(
    "wanted", [pytest.param(USUAL, marks=pytest.mark.full, id="usual"), pytest.param(RARE, marks=pytest.mark.soak, id="rare")]
)
def test_every_dangerous_event_occurs_in_some_run(wanted: tuple[str, ...]) -> None:
    """Seeds are searched instead of listed, because each change of the broker changes what a seed does."""
    assert never_occurred(wanted, SHORT_KINDS, 2 if wanted == USUAL else SEEDS_MAX, checked_run) == []
