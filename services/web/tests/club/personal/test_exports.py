"""Tests of the export file of a member's data: who may fetch it, and when it is deleted. `test_writings` checks its content.

A member requests the export on PAGE, a background task writes it, and FILE downloads it. A purge calls `export_files.erase`,
because an export may hold deleted texts.
"""

import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from board_web.accounts import limits
from board_web.accounts.models import User
from board_web.club.personal import export, export_files, leaving, retry_sweeper
from board_web.club.personal.models import Export
from board_web.shared.clients import writings
from page_visitor import Visitor
from servicekit.outbox.publishing import now
from servicekit.rest.problems import Unavailable
from web_tasks import run_tasks

Join = Callable[..., Visitor]
PAGE, FILE = "/settings/export", "/settings/export/file"


@pytest.fixture(autouse=True)
def directory(settings: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the directory of export files, and stub the members' texts as empty."""
    settings.MEDIA_ROOT = tmp_path
    for name in ("articles", "comments", "likes", "votes"):
        monkeypatch.setattr(writings, name, lambda user: iter(()))
    monkeypatch.setattr(export, "_of_notifications", lambda user: {})
    return tmp_path / export_files.DIRECTORY


def prepared(visitor: Visitor) -> Visitor:
    """Request an export and run its task. Return the visitor."""
    assert visitor.post(PAGE).location == PAGE
    assert run_tasks() == [None]
    return visitor


def name_in_file(visitor: Visitor) -> str | None:
    """Download the visitor's export, and return the account name in it, or None if there is no file."""
    response = visitor.client.get(FILE)
    return json.loads(response.getvalue())["account"]["name"] if response.status_code == 200 else None


def test_export_is_written_once_and_only_its_owner_can_fetch_it(join: Join, guest: Visitor, directory: Path) -> None:
    minji, jun = join("민지"), join("jun")
    assert f'action="{PAGE}"' in minji.get("/settings").html
    assert minji.post(PAGE).location == minji.post(PAGE).location == PAGE
    assert "준비하고 있습니다" in minji.get(PAGE).text and name_in_file(minji) is None  # "being prepared"
    assert run_tasks() == run_tasks(again=True) == [None]
    assert FILE in minji.get(PAGE).html and FILE not in jun.get(PAGE).html
    assert [name_in_file(visitor) for visitor in (minji, jun, guest)] == ["민지", None, None]
    assert [path.stat().st_mode & 0o777 for path in directory.iterdir()] == [0o600]


@pytest.mark.full
def test_member_has_one_export_and_requests_are_rate_limited(join: Join, directory: Path) -> None:
    minji = join("minji")
    for _ in range(limits.DOWNLOADS_PER_ACCOUNT):
        prepared(minji)
    assert minji.post(PAGE).status == 429 and name_in_file(minji) == "minji"
    assert len(list(directory.iterdir())) == 1


@pytest.mark.ci
def test_export_is_deleted_after_a_day_by_a_purge_and_with_its_account(join: Join, directory: Path) -> None:
    minji = prepared(join("minji"))
    Export.objects.update(created_at=now() - export_files.RETENTION)
    assert name_in_file(minji) is None
    retry_sweeper.RetrySweeper().sweep()  # The periodic clean-up job.
    assert not Export.objects.exists() and not list(directory.iterdir())

    prepared(minji)
    # A purge.
    export_files.erase(now() + export_files.RETENTION)
    assert name_in_file(minji) is None and not list(directory.iterdir())

    prepared(minji)
    leaving.account_delete(User.objects.get(), by=None)
    export_files.remove_strays()  # Deletes the files that have no database row.
    assert not list(directory.iterdir())


def test_export_is_written_again_if_a_purge_ran_meanwhile(join: Join, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    minji = join("minji")
    minji.post(PAGE)
    with monkeypatch.context() as patch:
        # A purge runs in the middle of the task.
        patch.setattr(export, "_of_notifications", lambda user: export_files.erase(now() + export_files.RETENTION) or {})
        assert run_tasks() == [None]
    assert name_in_file(minji) is None and not list(directory.iterdir())
    assert run_tasks() == [None] and name_in_file(minji) == "minji"


def test_export_is_retried_after_an_outage_and_limited_in_size(join: Join, monkeypatch: pytest.MonkeyPatch) -> None:
    def down(user: User) -> Iterator[Any]:
        raise Unavailable("comment does not answer")

    minji = join("minji")
    minji.post(PAGE)
    with monkeypatch.context() as patch:
        patch.setattr(writings, "comments", down)
        assert run_tasks()[0] is not None
    assert run_tasks(again=True) == [None] and name_in_file(minji) == "minji"
    # An export that is too large is not stored. The page then offers the direct download.
    monkeypatch.setattr(export_files, "BYTES_MAX", 100)
    assert name_in_file(prepared(minji)) is None and 'action="/settings/data"' in minji.get(PAGE).html


def test_after_a_restore_the_page_offers_a_new_file(join: Join, directory: Path) -> None:
    minji = prepared(join("minji"))
    next(directory.iterdir()).unlink()  # A restored backup has the export's row, but not its file.
    assert FILE not in minji.get(PAGE).html and name_in_file(minji) is None
    assert name_in_file(prepared(minji)) == "minji"
