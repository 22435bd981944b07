"""Tests the comparison of the databases with the Kafka log at a board's start."""

import sys

from board_cli.deployment.layout import Layout
from board_cli.installation import PROGRAM
from board_cli.startup import stores

CHECK = """
import os, sys
if os.environ["DATABASE_URL"].endswith("article/db.sqlite3"):
    sys.exit("a log line\\nCommandError: the log was lost. Run `board republish`")
"""


def test_a_disagreement_is_a_warning_with_its_remedy(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(Layout, "manage", lambda *_: (sys.executable, "-S", "-c", CHECK))
    assert stores.log_warnings(Layout(tmp_path), lambda: None) == [f"article: the log was lost. Run `{PROGRAM} republish`"]
