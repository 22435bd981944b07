"""Tests servicekit's backend for PostgreSQL."""

import psycopg
from django.db.utils import ConnectionHandler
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
