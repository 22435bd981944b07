"""Runs the log's scenario files (`testdata/*.txt`), whose commands `stage.py` implements, and compares their output."""

from pathlib import Path

import pytest

from ..scenarios import run_scenario, scenario_files
from .stage import LogStage


@pytest.mark.parametrize("path", scenario_files(__file__), ids=lambda path: path.stem)
def test_scenario_gives_the_expected_output(path: Path, rewrite: bool) -> None:
    run_scenario(path, LogStage(), rewrite=rewrite)
