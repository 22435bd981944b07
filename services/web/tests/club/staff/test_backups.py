"""Tests of which backup the staff area offers. `personal/test_second_factor.py` covers who may download it."""

import os
import time
from collections.abc import Callable
from datetime import timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from board_cli.running.clients import notes
from board_cli.upkeep.backups import retention
from board_web.accounts import second_factor, standing
from board_web.accounts.models import User
from board_web.base.site import set_up_note
from board_web.club.staff import health_notes
from page_visitor import Visitor

HOUR = 3600
NONE = "There is no backup to download"


@pytest.fixture
def data(settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    settings.DATA_DIRECTORY = str(tmp_path)
    monkeypatch.delenv("BOARD_BACKUPS", raising=False)
    monkeypatch.setattr(set_up_note, "transaction", SimpleNamespace(on_commit=lambda action: action()))  # Tests never commit.
    (tmp_path / "backups").mkdir()
    return tmp_path


@pytest.fixture
def chair(data: Path, join: Callable[..., Visitor], monkeypatch: pytest.MonkeyPatch) -> Visitor:
    """The first member of staff, who set the board up five hours ago, and may download backups."""
    visitor = join("olga", is_staff=True, language="en")
    User.objects.update(created_at=User.objects.get().created_at - timedelta(hours=5))
    os.utime(data / "notes/set-up", (0, time.time() - 5 * HOUR))
    monkeypatch.setattr(second_factor, "of", lambda user: SimpleNamespace(may_download=True))
    return visitor


def nightly(data: Path, began_at: float, suffix: str = ".zip") -> str:
    name = time.strftime(retention.STEM, time.gmtime(began_at)) + suffix
    (data / "backups" / name).write_bytes(b"an archive")
    return name


def offer(chair: Visitor) -> str:
    return " ".join(chair.get("/mod/backup").text.split())


@pytest.mark.parametrize("has_note", [True, False], ids=["new board", "board of an earlier release"])
def test_a_backup_from_before_the_first_staff_is_not_offered(chair: Visitor, data: Path, has_note: bool) -> None:
    if not has_note:
        (data / "notes/set-up").unlink()
    nightly(data, time.time() - 6 * HOUR)
    assert NONE in offer(chair)
    began_at = time.time() - HOUR
    name = nightly(data, began_at)
    assert name in offer(chair) and f"It was made at {health_notes.shown(began_at)['time']}" in offer(chair)


def test_only_the_first_saving_of_a_step_outdates_the_backup(chair: Visitor, data: Path) -> None:
    name = nightly(data, time.time() - HOUR)
    chair.post("/mod/site", site_name="Hikers")
    assert NONE in offer(chair) and notes.set_up_at(data) > time.time() - HOUR
    os.utime(data / "notes/set-up", (0, time.time() - 2 * HOUR))
    chair.post("/mod/site", site_name="Climbers")
    assert name in offer(chair)


def test_only_the_first_staff_renews_the_note(data: Path, join: Callable[..., Visitor]) -> None:
    join("mina")
    assert notes.set_up_at(data) == 0
    standing.set_staff(User.objects.get(), True, by=None)
    (data / "notes/set-up").unlink()
    join("olga", is_staff=True)
    assert notes.set_up_at(data) == 0


def test_the_operators_file_is_offered_while_it_is_the_newest_and_unchanged(chair: Visitor, data: Path) -> None:
    older, file = nightly(data, time.time() - 3 * HOUR), data / "mine.zip"
    file.write_bytes(b"an archive")
    notes.note_manual_backup(data, time.time() - 2 * HOUR, file, is_complete=True)
    assert "mine.zip" in offer(chair) and "has a newer one" not in offer(chair)
    newer = nightly(data, time.time() - HOUR)
    assert newer in offer(chair)
    (data / "backups" / newer).unlink()
    file.write_bytes(b"something else")
    assert older in offer(chair) and "has a newer one" in offer(chair) and "Your text has been kept" not in offer(chair)


def test_foreign_and_future_names_are_passed_over_and_a_lack_of_files_is_told(chair: Visitor, data: Path) -> None:
    name = nightly(data, time.time() - HOUR, retention.INCOMPLETE_SUFFIX)
    nightly(data, time.time() + HOUR)
    (data / "backups/nightly-mine.zip").touch()
    assert name in offer(chair) and "lacks pictures or files" in offer(chair)
