"""A whole cluster with clients under faults, seed by seed: everything that was promised holds (`cluster_oracle`, `audit`)."""

from statistics import median

import pytest
from simulation.scenario import Outcome, run

from .seeds import seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
SEEDS = {
    "cluster": 80,
    "cluster-pipelined": 30,
    "cluster-compacted": 30,
    "cluster-disk": 80,
    "cluster-beyond": 20,
    "cluster-flushed": 40,
    "cluster-wiped": 20,
    "cluster-five": 20,
}
# The full tier has time for only one run of each of these.
SLOW = ("cluster-wiped", "cluster-five")
RUNS = [
    one for kind, count in SEEDS.items() for one in seeds(kind, kind, quick=int(kind == "cluster"), full=1, soak=count, fresh=8)
]
# Records with acks=all. Most runs have thousands; one whose ISRs were too small for most of the time goes on until it has enough.
ACKNOWLEDGED_MIN, ACKNOWLEDGED_MEDIAN_MIN = 500, 1500


def checked_run(kind: str, seed: int) -> Outcome:
    outcome = run(seed, kind)
    assert outcome.simulated_ms >= 60_000
    assert outcome.acknowledged + outcome.lost >= ACKNOWLEDGED_MIN
    assert outcome.beyond_budget or outcome.lost == 0
    assert kind == "cluster-beyond" or not outcome.beyond_budget
    return outcome


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_what_was_promised_holds(kind: str, seed: int) -> None:
    outcome = checked_run(kind, seed)
    # It was a run worth the name; a fresh seed may happen to be a quiet one.
    if seed < SEEDS[kind]:
        assert sum(outcome.struck.values()) >= 10
        assert outcome.written >= 500
        assert outcome.commits >= 20
        assert outcome.looks >= 10
        assert outcome.topics >= 3


@pytest.mark.timeout(900)  # on a busy machine
@pytest.mark.parametrize("each", [pytest.param(1, marks=pytest.mark.full), pytest.param(6, marks=pytest.mark.soak)])
def test_most_runs_have_many_records_that_must_not_be_lost(each: int) -> None:
    """With seeds that no other test runs."""
    firsts = {kind: first for kind, first in SEEDS.items() if kind not in SLOW}
    outcomes = [checked_run(kind, seed) for kind, first in firsts.items() for seed in range(first, first + each)]
    assert median(outcome.acknowledged for outcome in outcomes) >= ACKNOWLEDGED_MEDIAN_MIN


@pytest.mark.full
def test_a_run_goes_on_until_it_has_enough_records(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("simulation.cluster.Cluster.faults_until_ms", 0)
    monkeypatch.setattr("simulation.cluster.Cluster.run_ms", 0)
    assert run(0, "cluster").acknowledged >= ACKNOWLEDGED_MIN
