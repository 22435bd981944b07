"""Runs the group coordinator's scenario files (`testdata/*.txt`), and tests how group ids map to partitions.

A scenario file lists commands, such as `join m1`, with their expected output. `GroupStage` executes them on a simulated
coordinator. With pytest's `--rewrite` option, the files are updated instead of compared. A group's partition of
`__consumer_offsets` decides which broker coordinates it; the Korean word ("read") and the emoji test Java's UTF-16 hash.
"""

from pathlib import Path

import pytest
from tinykraft.coordinator.runtime import partition_of

from ..scenarios import run_scenario, scenario_files
from .stage import GroupStage


@pytest.mark.parametrize("path", scenario_files(__file__), ids=lambda path: path.stem)
def test_scenario_gives_the_expected_output(path: Path, rewrite: bool) -> None:
    run_scenario(path, GroupStage(), rewrite=rewrite)


@pytest.mark.parametrize(
    ("group_id", "partition"),
    # Utils.abs(groupId.hashCode()) % 50 in Java; the last one's hash is the smallest int.
    [("", 0), ("read-view", 46), ("popular", 13), ("console-consumer", 40), ("읽기", 31), ("😀", 49), ("polygenelubricants", 0)],
)
def test_group_maps_to_the_same_partition_as_in_kafka(group_id: str, partition: int) -> None:
    assert partition_of(group_id, 50) == partition
