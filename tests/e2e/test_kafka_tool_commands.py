"""Pastes the drills' commands into a shell that has Apache Kafka's own tools, and checks that they show what each claims."""

import asyncio
import os
import shlex
import subprocess
from collections.abc import Iterable
from pathlib import Path

import log_guard
import pytest
from board_lessons import tools
from board_lessons.drills import DRILLS
from expected_outages import expect_drill
from lesson_outputs import check_output
from peers.apache_kafka import TOOLS
from peers.java import PROGRAM_FLAGS, java
from running_board import EmbeddedBoard, embedded_board, given_board
from tinykraft_cluster.snapshots import NoResponse, take_snapshot
from waiting import wait_until

pytestmark = [
    pytest.mark.usefixtures("kafka_jars"),
    pytest.mark.skipif(given_board() is not None, reason="the commands break the brokers of a board of their own"),
]
ROOT = Path(__file__).parents[2]
BLOCK_TIMEOUT_SECONDS = 600
RECOVERY_SECONDS = 120


def write_scripts(directory: Path) -> None:
    """Write a script for each tool, like those of Kafka's directory bin. The jars from Maven come without them."""
    directory.mkdir()
    for name, main_class in TOOLS.items():
        script = directory / f"kafka-{name}.sh"
        script.write_text(f'#!/bin/sh\nexec {shlex.join(java([*PROGRAM_FLAGS, main_class], log_level="OFF"))} "$@"\n')
        script.chmod(0o755)


def is_whole(board: EmbeddedBoard) -> bool:
    try:
        cluster = asyncio.run(take_snapshot(board.bootstrap_servers))
    except NoResponse:
        return False
    return cluster.in_sync and len(cluster.alive) == len(board.layout.broker_ids)


def check_blocks(directory: Path, names: Iterable[str]) -> None:
    """Run the blocks in this order on a new board, because each finds the topics that the earlier ones have left."""
    write_scripts(directory / "bin")
    expect_drill()
    log_guard.expect("supervisor", r"broker-\d (died|ended|exited)")  # The commands signal the brokers behind its back.
    with embedded_board(directory / "board") as board:
        environment = board.environment | {"PATH": f"{directory / 'bin'}{os.pathsep}{os.environ['PATH']}"}
        for name in names:
            block = "\n".join(tools.commands(DRILLS[name], tools.place(board.bootstrap_servers)))
            done = subprocess.run(
                ["bash", "-c", block],
                cwd=ROOT,
                env=environment,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                timeout=BLOCK_TIMEOUT_SECONDS,
                check=False,
            )
            check_output(name, done)
            wait_until(lambda: is_whole(board), f"a whole cluster after {name}", RECOVERY_SECONDS)


@pytest.mark.timeout(900)
def test_kafkas_tools_show_a_post_and_a_new_leader(tmp_path: Path) -> None:
    check_blocks(tmp_path, ["one-post", "leader-dies"])


@pytest.mark.soak
@pytest.mark.timeout(3600)
def test_kafkas_tools_show_the_claim_of_every_drill(tmp_path: Path) -> None:
    check_blocks(tmp_path, DRILLS)
