"""A whole cluster with clients under faults, seed by seed: everything that was promised holds (`cluster_ledger`, `audit`)."""

import logging
from statistics import median

import pytest
from simulation.scenario import run

from .seeds import seeds

# It takes as long as the processor needs, which on a busy machine is minutes.
pytestmark = pytest.mark.timeout(900)
SEEDS = {"cluster": 80, "cluster-pipelined": 30, "cluster-compacted": 30, "cluster-disk": 80, "cluster-beyond": 20}
RUNS = [one for kind, count in SEEDS.items() for one in seeds(kind, quick=1, full=2, soak=count, fresh=8)]
# What a suite must have seen.
OCCURRENCES = (
    "truncation by epoch",
    "ISR shrink",
    "ISR expand",
    "NOT_ENOUGH_REPLICAS_AFTER_APPEND",
    "duplicate answered as one",
    "FetchSnapshot",
    "controller change while fencing",
    "the dead one was the controller",
    "election from the ELR",
    "coordinator move",
    "read error",
    "fsync behind a long queue",
    "no descriptor",
    "offsets pruned",
    "records deleted",
    "compacted topic read",
)
# These seeds show each of them. Only some of the runs beyond the budget do exceed it.
SEEN_IN = [
    *(("cluster", seed) for seed in range(8)),
    ("cluster-compacted", 0),
    *(("cluster-beyond", seed) for seed in range(SEEDS["cluster-beyond"])),
]
# Records with acks=all. Most runs have thousands; one whose ISRs are too small for most of the time has some hundreds.
ACKNOWLEDGED_MIN, ACKNOWLEDGED_MEDIAN_MIN = 100, 1500


@pytest.fixture(autouse=True)
def quiet(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.CRITICAL, "tinykraft")


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_what_was_promised_holds(kind: str, seed: int) -> None:
    outcome = run(seed, kind)
    # It was a run worth the name.
    assert outcome.simulated_ms >= 60_000
    assert sum(outcome.struck.values()) >= 10
    assert outcome.written >= 500
    assert outcome.acknowledged >= ACKNOWLEDGED_MIN
    assert outcome.commits >= 20
    assert outcome.looks >= 10
    assert outcome.topics >= 3
    if kind != "cluster-beyond":
        assert (outcome.beyond_budget, outcome.lost) == (False, 0)


@pytest.mark.soak
def test_the_runs_together_are_worth_the_name() -> None:
    """What is not seen is not tested. Power cuts of several replicas at a time lose what was acknowledged, and runs say so."""
    outcomes = [run(seed, kind) for kind, seed in SEEN_IN]
    assert [name for name in OCCURRENCES if not any(outcome.occurrences.get(name) for outcome in outcomes)] == []
    assert median(outcome.acknowledged for outcome in outcomes) >= ACKNOWLEDGED_MEDIAN_MIN
    assert any(outcome.beyond_budget for outcome in outcomes)
    assert all(outcome.beyond_budget for outcome in outcomes if outcome.lost)
