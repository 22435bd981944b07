"""Runs the replication scenario files (`testdata/*.txt`). Those named `replicas_*` use three brokers, the others one.

A scenario file lists commands, each block followed by its expected output. A stage is the object that runs the commands.
"""

from pathlib import Path

import pytest

from ..scenarios import run_scenario, scenario_files
from .cluster_stage import ClusterStage
from .stage import ReplicationStage


@pytest.mark.ci
@pytest.mark.parametrize("path", scenario_files(__file__), ids=lambda path: path.stem)
def test_scenario_gives_the_expected_output(path: Path, rewrite: bool) -> None:
    stage = ClusterStage() if path.stem.startswith("replicas_") else ReplicationStage()
    run_scenario(path, stage, rewrite=rewrite)
