"""A whole broker with clients under faults, seed by seed: everything that was promised holds (`oracle`)."""

import pytest
from simulation.faults import MACHINE_DEATHS
from simulation.scenario import run

from .seeds import FIXED_SEED, seeds

pytestmark = pytest.mark.usefixtures("as_in_a_worker")
# The faults of "machine" and "disk" are among those of "everything".
TIERS = {"process": "full", "pipelined": "full", "machine": "soak", "disk": "soak", "everything": "quick"}
RUNS = [case for kind, tier in TIERS.items() for case in seeds(kind, kind, tier=tier)]


@pytest.mark.parametrize(("kind", "seed"), RUNS)
def test_what_was_promised_holds(kind: str, seed: int) -> None:
    outcome = run(seed, kind)
    assert outcome.acknowledged + outcome.lost >= 200
    if not set(outcome.struck) & set(MACHINE_DEATHS):
        assert outcome.lost == 0
    # It was a run worth the name; a fresh seed may happen to be a quiet one.
    if seed == FIXED_SEED:
        assert sum(outcome.struck.values()) >= 4
        assert outcome.lives >= 3
        assert outcome.acknowledged >= 200
        assert outcome.commits >= 20
        assert outcome.looks >= 4
        assert outcome.topics >= 3
