"""Runs a single simulated broker with clients under random faults. A run raises if it violates an invariant of `oracle`.

Only power cuts (`MACHINE_DEATHS`) may lose any.
"""

import pytest
from simulation.faults import MACHINE_DEATHS
from simulation.scenario import run

from .seeds import FIXED_SEED, seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
# The faults of "machine" and "disk" are among those of "everything".
TIERS = {"process": "full", "pipelined": "full", "machine": "soak", "disk": "soak", "everything": "quick"}
RUNS = [case for kind, tier in TIERS.items() for case in seeds(kind, kind, tier=tier)]


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_single_broker_keeps_all_invariants_under_random_faults(kind: str, seed: int) -> None:
    outcome = run(seed, kind)
    assert outcome.acknowledged + outcome.lost >= 200
    if not set(outcome.struck) & set(MACHINE_DEATHS):
        assert outcome.lost == 0
    # Check that the run exercised enough. A fresh seed may happen to give a quiet run.
    if seed == FIXED_SEED:
        assert sum(outcome.struck.values()) >= 4
        assert outcome.incarnations >= 3  # Starts of the broker.
        assert outcome.acknowledged >= 200
        assert outcome.commits >= 20
        assert outcome.checks >= 4  # Rounds of the client that inspects the broker.
        assert outcome.topics >= 3
