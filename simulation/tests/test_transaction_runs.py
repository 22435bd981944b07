"""An exactly-once application under faults, seed by seed: everything that was promised holds (`transactions.history`)."""

import pytest
from simulation.scenario import Outcome
from simulation.transactions.kinds import COMMITS_MIN, KINDS

from .seeds import never_occurred, outcome_of, seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
TIERS = {"transactions": "quick", "transactions-five": "soak"}
RUNS = [case for kind in KINDS for case in seeds(kind, kind, tier=TIERS.get(kind, "full"))]
# Runs on five nodes take three times as long. In the full tier a script has transactions on them.
SHORT_KINDS = [kind for kind in KINDS if TIERS.get(kind) != "soak"]
SEEDS_MAX = 50
# What a few runs have for certain, and what many have.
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
def test_what_was_promised_holds(kind: str, seed: int) -> None:
    checked_run(kind, seed)


@pytest.mark.timeout(900)  # on a busy machine
@pytest.mark.parametrize(
    "wanted", [pytest.param(USUAL, marks=pytest.mark.full, id="usual"), pytest.param(RARE, marks=pytest.mark.soak, id="rare")]
)
def test_the_runs_meet_what_is_dangerous(wanted: tuple[str, ...]) -> None:
    """Each change of the broker changes the runs, so no seed is named."""
    assert never_occurred(wanted, SHORT_KINDS, 2 if wanted == USUAL else SEEDS_MAX, checked_run) == []
