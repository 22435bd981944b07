"""Runs the Raft scenario files (`testdata/*.txt`) and compares their output. Those named `alone*` have a single voter.

A scenario file lists commands, each block followed by its expected output. A stage is the object that runs the commands.
"""

from pathlib import Path

import pytest

from ..scenarios import run_scenario, scenario_files
from .stage import Stage
from .voter_stage import VoterStage


@pytest.mark.parametrize("path", scenario_files(__file__), ids=lambda path: path.stem)
def test_scenario_gives_the_expected_output(path: Path, rewrite: bool) -> None:
    run_scenario(path, VoterStage() if path.stem.startswith("alone") else Stage(), rewrite=rewrite)
