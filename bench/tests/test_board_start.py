"""Runs the baseline of the board's start time, which patches `./board up` and so can break when that command changes."""

import pytest
from running_board import EmbeddedBoard

from bench.board import pages

pytestmark = pytest.mark.full


def test_the_baseline_gets_ready_without_web(tmp_path):
    board = EmbeddedBoard(tmp_path)
    with board.reserved_ports:
        pages.start_seconds(board)  # Only a start with web creates the keys.
        for log in board.layout.paths.log_directory.glob("*.log"):
            log.unlink()
        pages.start_seconds(board, "web")
    started = {log.stem for log in board.layout.paths.log_directory.glob("*.log")}
    assert "article" in started
    assert "web" not in started
