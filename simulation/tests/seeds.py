"""The seeds that each tier of the tests runs."""

import os
import random
from typing import Any

import pytest

# `./board test --soak` sets it to a fresh number, and prints that.
TEST_SEED = os.environ.get("BOARD_SEED", "0")


def seeds(name: str, *, quick: int, full: int, soak: int, fresh: int) -> list[Any]:
    """Parameters (name, seed): each tier runs the seeds below its number, and the soak tier also `fresh` new ones."""
    rng = random.Random(f"{TEST_SEED} {name}")
    chosen = [*range(soak), *rng.sample(range(soak, 10**9), fresh)]
    return [
        pytest.param(
            name, seed, id=f"{name}-{seed}", marks=() if seed < quick else pytest.mark.full if seed < full else pytest.mark.soak
        )
        for seed in chosen
    ]
