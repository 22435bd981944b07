"""Tests of how the commands get tokens and make staff through the web service's manage.py, and find their message board.

`log_in` returns tokens by user id. It gives staff rights to an account that somebody has registered only with `existing`, and
`sample` selects a separate account for sample data. `ensure_board(layout, slug, Korean name, English name)` returns the id of a
forum section, whose `reading` says who may read it.
"""

import os
import subprocess
from pathlib import Path
from types import SimpleNamespace

import migrated_databases
import pytest
from board_cli.deployment.layout import Layout
from board_cli.errors import CliError
from board_cli.running.clients.api import Board
from board_cli.running.clients.people import ensure_board, log_in, make_staff
from board_cli.running.startup.stores import make_keys, migrate
from board_cli.services import SERVICES

WEB = next(service for service in SERVICES.values() if service.keys)  # Only the web service has the signing keys.
SIGN_UP = "from board_web.accounts.services import sign_up; sign_up(name='minji', password='long enough', address='127.0.0.1')"


@pytest.mark.full
def test_registered_account_becomes_staff_only_on_explicit_request(tmp_path: Path) -> None:
    layout = Layout(tmp_path)
    migrated_databases.copy_into(layout, os.environ)
    make_keys(layout, lambda: None)
    if not layout.paths.database_file(WEB).exists():  # Only a run of `./board test` has migrated databases to copy.
        migrate(layout, WEB, lambda: None)
    command = layout.manage("shell", "--command", SIGN_UP)
    without_article = layout.service_env(WEB) | {"READING_CHECKS": "off"}  # A sign-up asks whether the site is closed.
    subprocess.run(command, cwd=WEB.directory, env=without_article, check=True, capture_output=True)
    with pytest.raises(CliError, match="--existing"):
        log_in(layout, "minji", staff=True)
    assert log_in(layout, "minji", staff=True, existing=True).keys() == log_in(layout, "minji").keys()
    assert log_in(layout, "minji", sample=True).keys().isdisjoint(log_in(layout, "minji"))
    make_staff(layout, "minji")
    with pytest.raises(CliError, match="nobody has signed up as 'minjy'"):
        make_staff(layout, "minjy")


def test_ensure_board_rejects_a_board_that_is_only_for_staff(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    boards = [{"id": "8", "slug": "load", "reading": "members"}, {"id": "9", "slug": "drills", "reading": "staff"}]
    monkeypatch.setattr(Board, "call", lambda *_: SimpleNamespace(json=lambda: {"items": boards}))
    assert ensure_board(Layout(tmp_path), "load", "부하", "Load") == "8"
    with pytest.raises(CliError, match="drills is for staff"):
        ensure_board(Layout(tmp_path), "drills", "훈련", "Drills")
