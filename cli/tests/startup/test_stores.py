"""Tests the comparison of the databases with the Kafka log at a board's start."""

import sys

from board_cli.deployment.layout import Layout
from board_cli.services import SERVICES
from board_cli.startup import stores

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
