"""Tests the comparison of the databases with the Kafka log at a board's start."""

import sys

import pytest
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.startup import stores
from board_cli.services import SERVICES

CHECK = """
import os, sys
if os.environ["DATABASE_URL"].endswith("article/db.sqlite3"):
    sys.exit("a log line\\nCommandError: the log was lost. Run `board republish`")
"""


def test_a_disagreement_is_a_warning_with_its_remedy(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(Layout, "manage", lambda *_: (sys.executable, "-S", "-c", CHECK))
    layout = Layout(tmp_path)
    assert stores.log_problem(layout, SERVICES["article"], lambda: None) == "the log was lost. Run `board republish`"
    assert stores.log_problem(layout, SERVICES["comment"], lambda: None) is None


@pytest.mark.parametrize(
    ("program", "seconds", "cause"),
    [
        ("raise SystemExit('CommandError: the log cannot be read: timed out')", 30, "timed out"),
        ("import time; time.sleep(60)", 0, "took more than 0 s"),
    ],
)
def test_a_slow_or_unreachable_kafka_is_no_disagreement(tmp_path, monkeypatch, program: str, seconds: int, cause: str) -> None:
    monkeypatch.setattr(Layout, "manage", lambda *_: (sys.executable, "-S", "-c", program))
    monkeypatch.setattr(stores, "LOG_CHECK_SECONDS", seconds)
    with pytest.raises(CliError, match=cause):
        stores.log_problem(Layout(tmp_path), SERVICES["article"], lambda: None)
