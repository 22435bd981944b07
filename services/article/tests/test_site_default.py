"""Who reads a site whose staff have not chosen: members if it has a public address, unless it dates from before 2.0."""

import os
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest
from article.models import Origin, Site
from django.test import Client
from service_suite import client_of

URL = "https://board.example.org"


def policy() -> tuple[str, bool]:
    response = Client().get("/v1/reading").json()
    return response["site"], response["site_is_inherited"]


def choose(audience: str) -> None:
    assert client_of(6, staff=True).put("/v1/reading", {"site": audience}, "application/json").status_code == 200


def test_public_address_closes_the_site_at_once_and_until_staff_open_it(database: Any, settings: Any) -> None:
    assert Client().get("/v1/articles").status_code == 200
    settings.PUBLIC_URL = URL
    assert Client().get("/v1/articles").status_code == 401
    assert policy() == ("members", False)
    settings.PUBLIC_URL = ""
    assert policy() == ("members", False)
    settings.PUBLIC_URL = URL
    choose("everybody")
    assert policy() == ("everybody", False)


def test_variable_opens_a_public_site_but_not_against_its_staff(database: Any, settings: Any) -> None:
    settings.PUBLIC_URL, settings.BOARD_READING = URL, "everybody"
    assert policy() == ("everybody", False)
    choose("members")
    assert policy() == ("members", False)


def test_inherited_audience_stays_until_somebody_closes_the_site(database: Any, settings: Any) -> None:
    Site.objects.create(id=1, origin=Origin.INHERITED)
    settings.PUBLIC_URL = URL
    assert policy() == ("everybody", True)
    settings.BOARD_READING = "members"
    assert policy() == ("members", False)


def test_local_trial_of_an_earlier_release_closes_when_it_becomes_public(database: Any, settings: Any) -> None:
    Site.objects.create(id=1, origin=Origin.INHERITED)
    assert policy() == ("everybody", False)
    settings.PUBLIC_URL = URL
    assert policy() == ("members", False)


@pytest.mark.full
@pytest.mark.parametrize(("was_used", "expected"), [(True, ("everybody", "inherited")), (False, ("members", "default"))])
def test_migrate_closes_only_a_database_that_was_never_used(tmp_path: Path, was_used: bool, expected: tuple[str, str]) -> None:
    """A database that has some migrations but was never used is what an interrupted first start leaves."""
    env = os.environ | {"DATABASE_URL": f"sqlite:///{tmp_path / 'db'}", "BOARD_PUBLIC_URL": URL}
    migrate = [sys.executable, Path(__file__).parents[1] / "manage.py", "migrate", "-v0"]
    subprocess.run([*migrate, "article", "0017"], env=env, check=True)
    with closing(sqlite3.connect(tmp_path / "db")) as database:
        if was_used:
            database.execute("INSERT INTO article_tombstone VALUES (1, 1, '2026-01-01', 2)")
            database.commit()
        subprocess.run(migrate, env=env, check=True)
        assert database.execute("SELECT reading, origin FROM article_site").fetchall() == [expected]
