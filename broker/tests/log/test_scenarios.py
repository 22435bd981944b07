"""Runs the log's scenario files (`testdata/*.txt`), whose commands `stage.py` implements, and compares their output.

A scenario file lists commands, such as appends and crashes, each block followed by its expected output. `LogStage` runs them on a
log on a simulated disk.
"""

from pathlib import Path

import pytest

from ..scenarios import run_scenario, scenario_files
from .stage import LogStage


@pytest.mark.parametrize("path", scenario_files(__file__), ids=lambda path: path.stem)
def test_scenario_gives_the_expected_output(path: Path, rewrite: bool) -> None:
    run_scenario(path, LogStage(), rewrite=rewrite)
