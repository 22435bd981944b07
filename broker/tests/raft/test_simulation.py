"""Runs the Raft simulation (`simulation.py`) with many seeds: its invariants must hold, and must detect planted bugs.

`Simulation(seed, size, bug)` runs a quorum under random crashes and network faults, and raises `Violation` if a safety invariant
of Raft breaks. `seen` counts the events of a run. Each of `BUGS` is a deliberate defect, to prove that the checks work.
"""

import re

import pytest

from .simulation import Simulation, Violation

RUN_MS = 20_000
# Within so many seeds every planted bug is found; most are within ten.
SEEDS_MAX = 1500


@pytest.mark.parametrize(
    ("size", "seeds"), [(3, 40), pytest.param(5, 40, marks=pytest.mark.full), pytest.param(3, 120, marks=pytest.mark.soak)]
)
@pytest.mark.ci
def test_invariants_hold_under_random_faults(size: int, seeds: int) -> None:
    seen: dict[str, int] = {}
    for seed in range(seeds):
        simulation = Simulation(seed, size)
        try:
            simulation.run(RUN_MS)
        except Violation as violation:
            raise AssertionError(f"seed {seed} of {size} nodes: {violation}") from violation
        for name, count in simulation.seen.items():
            seen[name] = seen.get(name, 0) + count
    # Check that the runs really exercised truncations, snapshots, elections and crashes.
    assert min(seen["truncation"], seen["snapshot"]) > 10, seen
    assert min(seen["leader"], seen["crash"], seen["committed"]) > seeds, seen


@pytest.mark.full
@pytest.mark.parametrize("bug", Simulation.BUGS)
@pytest.mark.timeout(300)
def test_invariants_detect_each_planted_bug(bug: str) -> None:
    found = next(filter(None, (violation_of(seed, bug) for seed in range(SEEDS_MAX))), "nothing")
    # The messages of the safety violations. A quorum that merely makes no progress does not count as a detection.
    assert re.search(r"voted for|without the committed|committed at|lead in epoch|went back", found), f"{bug}: found {found}"


def violation_of(seed: int, bug: str) -> str:
    """Return the message of the violation that this seed finds, or an empty string."""
    try:
        Simulation(seed, 3, bug).run(RUN_MS)
    except Violation as violation:
        return str(violation)
    return ""
