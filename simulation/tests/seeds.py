"""The seeds that each tier of the tests runs."""

import os
import random
from typing import Any

import pytest

# `./board test --soak` sets it to a fresh number, and prints that.
TEST_SEED = os.environ.get("BOARD_SEED", "0")


def seeds(name: str, *values: object, quick: int, full: int, soak: int, fresh: int) -> list[Any]:
    """Parameters (*values, seed): each tier runs the seeds below its number, and the soak tier also `fresh` new ones."""

    def marks(seed: int) -> list[pytest.MarkDecorator]:
        return [] if seed < quick else [pytest.mark.full if seed < full else pytest.mark.soak]

    chosen = [*range(soak), *random.Random(f"{TEST_SEED} {name}").sample(range(soak, 10**9), fresh)]
    return [pytest.param(*values, seed, id=f"{name}-{seed}", marks=marks(seed)) for seed in chosen]
