"""Tests servicekit's backend for PostgreSQL."""

import psycopg
import pytest
from django.db.utils import ConnectionHandler
from peers.postgresql import IMAGE_LOCALE, has_image_locale
from servicekit.runtime import environment


def test_json_keeps_any_text_in_a_database_that_was_made_without_a_locale(postgresql_url, monkeypatch, django_db_blocker) -> None:
    with psycopg.connect(postgresql_url, autocommit=True) as admin:
        admin.execute("CREATE DATABASE no_locale ENCODING 'SQL_ASCII' LOCALE 'C' TEMPLATE template0")
    monkeypatch.setenv("DATABASE_URL", postgresql_url)
    connection = ConnectionHandler({"default": environment.database("DATABASE_URL") | {"NAME": "no_locale"}})["default"]
    with django_db_blocker.unblock(), connection.cursor() as cursor:
        cursor.execute("SELECT %s ->> 0", [connection.ops.adapt_json_value(["아마도, peut-être 🙂"], None)])
        assert cursor.fetchall() == [("아마도, peut-être 🙂",)]
    connection.close()


def test_the_server_of_the_tests_sorts_like_that_of_the_docker_image(postgresql_url) -> None:
    if not has_image_locale():
        pytest.skip(f"no locale {IMAGE_LOCALE}; on Debian: apt-get install locales && localedef -i en_US -f UTF-8 en_US.UTF-8")
    with psycopg.connect(postgresql_url) as connection:
        assert connection.execute("SELECT 'a' < 'B'").fetchone() == (True,)
