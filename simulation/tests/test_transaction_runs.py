"""An exactly-once application under faults, seed by seed: everything that was promised holds (`transactions.history`)."""

from collections import Counter
from itertools import product

import pytest
from simulation.scenario import run
from simulation.transactions.kinds import COMMITS_MIN, KINDS

from .seeds import seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
SEEDS = 50
RUNS = [one for kind in KINDS for one in seeds(kind, kind, quick=int(kind == "transactions"), full=1, soak=SEEDS, fresh=8)]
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


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_what_was_promised_holds(kind: str, seed: int) -> None:
    outcome = run(seed, kind)
    assert outcome.occurrences["transaction committed"] >= COMMITS_MIN
    assert sum(outcome.struck.values()) >= 5
    assert (outcome.lost, outcome.beyond_budget) == (0, False)


@pytest.mark.timeout(900)  # on a busy machine
@pytest.mark.parametrize(
    ("each", "wanted"),
    [
        pytest.param(1, USUAL, marks=pytest.mark.full, id="usual"),
        pytest.param(SEEDS, USUAL + RARE, marks=pytest.mark.soak, id="rare"),
    ],
)
def test_the_runs_meet_what_is_dangerous(each: int, wanted: tuple[str, ...]) -> None:
    """With seeds that no other test runs, and no more of them than the tier runs. Each change of the broker changes the runs."""
    occurred: Counter[str] = Counter()
    for seed, kind in product(range(SEEDS, SEEDS + each), KINDS):
        occurred.update(run(seed, kind).occurrences)
        if all(occurred[name] for name in wanted):
            break
    assert [name for name in wanted if not occurred[name]] == []
