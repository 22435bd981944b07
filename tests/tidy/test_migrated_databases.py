"""Copies of migrated databases must not replace what a test is about: stored data, or the first start of a club."""

from pathlib import Path

import pytest
from board_cli.deployment.layout import Layout
from migrated_databases import VARIABLE, copy_into


def test_stored_data_gets_no_copies(tmp_path: Path) -> None:
    stored = tmp_path / "board/article"
    stored.mkdir(parents=True)
    copy_into(Layout(stored.parent), {VARIABLE: str(tmp_path)})
    assert list(stored.parent.rglob("*")) == [stored]


@pytest.mark.parametrize("setting", [{"BOARD_MODE": "club"}, {"BOARD_PUBLIC_URL": "https://board.example.org"}])
def test_a_club_gets_no_copies(tmp_path: Path, setting: dict[str, str]) -> None:
    copy_into(Layout(tmp_path / "board"), {VARIABLE: str(tmp_path), **setting})
    assert not (tmp_path / "board").exists()
