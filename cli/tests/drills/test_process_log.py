"""Tests that a drill can read a worker's log in debug mode, which has no JSON."""

import logging
from pathlib import Path

from board_cli.drills.process_log import ProcessLog
from servicekit.runtime.logs import PlainFormatter


def test_the_assigned_offsets_are_found_in_a_plain_log(tmp_path: Path) -> None:
    path = tmp_path / "worker.log"
    path.touch()
    log = ProcessLog(path)
    record = logging.makeLogRecord({"name": "a.b", "levelname": "INFO", "msg": "assigned article-topic-1 from 7"})
    path.write_text(PlainFormatter().format(record))
    assert log.first_offsets() == {("article-topic", 1): 7}
