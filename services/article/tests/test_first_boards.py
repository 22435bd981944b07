"""The default boards that `manage.py migrate` creates. A site with a public URL (a club) gets none about Kafka and Django."""

import os
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest

pytestmark = pytest.mark.ci


def slugs_after_start(path: Path, url: str) -> list[str]:
    env = os.environ | {"DATABASE_URL": f"sqlite:///{path}", "BOARD_PUBLIC_URL": url, "BOARD_CONSOLE": ""}
    subprocess.run([sys.executable, Path(__file__).parents[1] / "manage.py", "migrate", "-v0"], env=env, check=True)
    with closing(sqlite3.connect(path)) as database:
        return [slug for (slug,) in database.execute("SELECT slug FROM board ORDER BY position")]


def test_a_new_club_has_no_boards_for_developers(tmp_path: Path) -> None:
    assert slugs_after_start(tmp_path / "db", "https://board.example.org") == ["free", "questions", "show", "notice"]


@pytest.mark.full
def test_existing_site_keeps_the_developer_boards_when_it_gets_a_public_url(tmp_path: Path) -> None:
    before = slugs_after_start(tmp_path / "db", "")
    assert {"kafka", "django"} < set(before) and slugs_after_start(tmp_path / "db", "https://board.example.org") == before
