"""Helpers for the tests that monkeypatch ("plant") a bug into the broker, and expect the simulation's invariants to detect it."""

import re
from collections.abc import Callable, Iterable
from typing import Any

import pytest
from simulation.oracle import InvariantBroken
from simulation.scripted import run
from simulation.trace import replay_command

from .seeds import seeds

Plant = Callable[[pytest.MonkeyPatch], None]


def with_seeds(bugs: Iterable[tuple[Plant, str, str]]) -> list[Any]:
    """Return the pytest parameters (plant, script, invariant, seed) for each bug.

    A further seed would test the script and not the broker, so there is only the fixed one unless BOARD_FRESH_SEEDS is set.
    """
    return [case for plant, *expected in bugs for case in seeds(plant.__name__, plant, *expected, fresh_by_default=0)]


def assert_found(script: str, seed: int, invariant: str) -> None:
    """Assert that the script's run fails with a message that matches the pattern `invariant`, and gives its replay command."""
    with pytest.raises(InvariantBroken) as raised:
        run(seed, script)
    found = str(raised.value)
    assert re.search(invariant, found.partition("\n")[0]), found
    assert f"replay it: {replay_command(script, seed)}" in found
