"""Tests the lock that lets several replicas run `manage.py migrate` at the same time."""

import io
from concurrent.futures import ThreadPoolExecutor

import pytest
from django.core.management import CommandError, call_command
from django.core.management.commands.migrate import Command as DjangoCommand
from django.db import connection
from service_suite import Database
from servicekit.db.management.commands import migrate


def test_second_migrate_waits_for_the_lock_and_a_failure_releases_it(database: Database, monkeypatch: pytest.MonkeyPatch) -> None:
    output = io.StringIO()

    def second() -> None:
        """Run `migrate` as another replica would, with a stub for Django's own migration work."""
        monkeypatch.setattr(DjangoCommand, "handle", lambda *_, **__: output.write("migrated"))
        try:
            call_command("migrate", stdout=output)
        finally:
            connection.close()

    monkeypatch.setattr(migrate, "WAIT_SECONDS", -1)  # A command that finds the lock taken gives up at once.
    with ThreadPoolExecutor(1) as other:
        # The first `migrate` runs the second one while it holds the lock. The second gives up, and its error fails the first.
        monkeypatch.setattr(DjangoCommand, "handle", lambda *_, **__: other.submit(second).result())
        with pytest.raises(CommandError, match="another `migrate` has not finished"):
            call_command("migrate")
        other.submit(second).result()  # The failure has released the lock, so this attempt succeeds.
    assert output.getvalue() == "Waiting for another process that is migrating this database.\nmigrated"
