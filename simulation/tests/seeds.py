"""Chooses the simulation seeds that each tier of the tests runs, and caches the runs that several tests share."""

import os
import random
from collections.abc import Callable, Iterable
from functools import cache
from itertools import product
from typing import Any

import pytest
from simulation.scenario import Outcome
from simulation.scripted import run

# `./board test --soak` sets it to a fresh number, and prints that.
TEST_SEED = os.environ.get("BOARD_SEED", "0")
FRESH_SEEDS = os.environ.get("BOARD_FRESH_SEEDS")
FIXED_SEED = 0


def seeds(name: str, *values: object, tier: str = "full", fresh_by_default: int = 1) -> list[Any]:
    """Return the pytest parameters (*values, seed): the fixed seed from `tier` on, and fresh seeds in the soak tier."""
    fresh = random.Random(f"{TEST_SEED} {name}").sample(range(FIXED_SEED + 1, 10**9), int(FRESH_SEEDS or fresh_by_default))
    tiers = {FIXED_SEED: tier, **dict.fromkeys(fresh, "soak")}
    return [pytest.param(*values, seed, id=f"{name}-{seed}", marks=getattr(pytest.mark, mark)) for seed, mark in tiers.items()]


@cache
def outcome_of(kind: str, seed: int) -> Outcome:
    """Run a seed once per process, since runs are deterministic. Not for tests that patch the broker or the simulation."""
    return run(seed, kind)


def never_occurred(
    wanted: Iterable[str], kinds: Iterable[str], seeds_max: int, checked_run: Callable[[str, int], Outcome]
) -> list[str]:
    """Run seed after seed of all kinds until every wanted event has occurred, and return those that have not."""
    missing = list(wanted)
    for seed, kind in product(range(seeds_max), kinds):
        occurrences = checked_run(kind, seed).occurrences
        missing = [name for name in missing if not occurrences.get(name)]
        if not missing:
            break
    return missing
