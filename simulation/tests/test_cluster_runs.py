"""Runs simulated clusters under random faults. A run raises if an invariant (`cluster_oracle`, `audit`) is violated.

Only the kind "cluster-beyond" may do that.
"""

from statistics import median

import pytest
from simulation.cluster import KINDS
from simulation.scenario import Outcome, run

from .seeds import FIXED_SEED, outcome_of, seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
# These kinds include every fault that replication must survive. Scripts and shorter runs cover the others in the full tier.
TIERS = {"cluster-pipelined": "ci", "cluster-disk": "full", "cluster-five": "full"}
RUNS = [case for kind in KINDS for case in seeds(kind, kind, tier=TIERS.get(kind, "soak"))]
# Counts of records acknowledged with acks=all. Most runs have thousands. A run with too few is extended until it has enough.
ACKNOWLEDGED_MIN, ACKNOWLEDGED_MEDIAN_MIN = 500, 1500


def checked_run(kind: str, seed: int) -> Outcome:
    outcome = outcome_of(kind, seed)
    assert outcome.simulated_ms >= 60_000
    assert outcome.acknowledged + outcome.lost >= ACKNOWLEDGED_MIN
    assert outcome.beyond_budget or outcome.lost == 0
    assert kind == "cluster-beyond" or not outcome.beyond_budget
    return outcome


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_cluster_keeps_all_invariants_under_random_faults(kind: str, seed: int) -> None:
    outcome = checked_run(kind, seed)
    # Check that the run exercised enough. A fresh seed may happen to give a quiet run.
    if seed == FIXED_SEED:
        assert sum(outcome.struck.values()) >= 10
        assert outcome.written >= 500  # Also counts records that only the leader acknowledged.
        assert outcome.commits >= 20
        assert outcome.checks >= 10  # Rounds of the client that inspects the cluster.
        assert outcome.topics >= 3


@pytest.mark.timeout(900)  # on a busy machine
@pytest.mark.soak  # a median needs many runs
def test_median_run_has_enough_records_acknowledged_by_all_replicas() -> None:
    outcomes = [checked_run(*case.values) for case in RUNS if case.values[1] == FIXED_SEED]  # `values` is (kind, seed).
    assert median(outcome.acknowledged for outcome in outcomes) >= ACKNOWLEDGED_MEDIAN_MIN


@pytest.mark.full
def test_run_continues_after_the_faults_until_enough_records_are_acknowledged(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simulation.cluster.Cluster.faults_until_ms", 0)
    monkeypatch.setattr("simulation.cluster.Cluster.run_ms", 0)
    assert run(0, "cluster").acknowledged >= ACKNOWLEDGED_MIN
