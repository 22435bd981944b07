"""A whole cluster with clients under faults, seed by seed: everything that was promised holds (`cluster_oracle`, `audit`)."""

from statistics import median

import pytest
from simulation.cluster import KINDS
from simulation.scenario import Outcome, run

from .seeds import FIXED_SEED, outcome_of, seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
# These have all faults that stay within the disk budget. Scripts and the shorter runs of the full tier also use the other kinds.
FULL = ("cluster-pipelined", "cluster-disk", "cluster-five")
RUNS = [case for kind in KINDS for case in seeds(kind, kind, tier="full" if kind in FULL else "soak")]
# Records with acks=all. Most runs have thousands; one whose ISRs were too small for most of the time goes on until it has enough.
ACKNOWLEDGED_MIN, ACKNOWLEDGED_MEDIAN_MIN = 500, 1500


def checked_run(kind: str, seed: int) -> Outcome:
    outcome = outcome_of(kind, seed)
    assert outcome.simulated_ms >= 60_000
    assert outcome.acknowledged + outcome.lost >= ACKNOWLEDGED_MIN
    assert outcome.beyond_budget or outcome.lost == 0
    assert kind == "cluster-beyond" or not outcome.beyond_budget
    return outcome


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_what_was_promised_holds(kind: str, seed: int) -> None:
    outcome = checked_run(kind, seed)
    # It was a run worth the name; a fresh seed may happen to be a quiet one.
    if seed == FIXED_SEED:
        assert sum(outcome.struck.values()) >= 10
        assert outcome.written >= 500
        assert outcome.commits >= 20
        assert outcome.looks >= 10
        assert outcome.topics >= 3


@pytest.mark.timeout(900)  # on a busy machine
@pytest.mark.soak  # a median needs many runs
def test_most_runs_have_many_records_that_must_not_be_lost() -> None:
    outcomes = [checked_run(*case.values) for case in RUNS if case.values[1] == FIXED_SEED]
    assert median(outcome.acknowledged for outcome in outcomes) >= ACKNOWLEDGED_MEDIAN_MIN


@pytest.mark.full
def test_a_run_goes_on_until_it_has_enough_records(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simulation.cluster.Cluster.faults_until_ms", 0)
    monkeypatch.setattr("simulation.cluster.Cluster.run_ms", 0)
    assert run(0, "cluster").acknowledged >= ACKNOWLEDGED_MIN
