"""Tests the system checks of the databases and the table names, each in a new Django project.

The backend `mysql_like` is SQLite under another vendor's name, because the checks look at nothing else.
"""

import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import pytest
from django.apps import apps
from django.db import connection, models
from django.test.utils import isolate_apps
from servicekit import database_checks
from wheels import must, run

BACKEND = """
from django.db.backends.sqlite3 import base, features

class DatabaseFeatures(features.DatabaseFeatures):
    supports_json_field = True  # SQLite's backend would connect to find that out.

class DatabaseWrapper(base.DatabaseWrapper):
    vendor = "mysql"
    features_class = DatabaseFeatures
"""
SETTINGS = """
SQLITE = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3"}
MYSQL = {"ENGINE": "mysql_like", "NAME": "mysql.sqlite3"}
DATABASES = {"default": SQLITE}
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
OURS = ["servicekit", "servicekit.outbox", "servicekit.inbox"]
INSTALLED_APPS = ["worker", *OURS]

class Router:
    def __init__(self, app_label):
        self.app_label = app_label

    def db_for_write(self, model, **hints):
        return "legacy" if model._meta.app_label == self.app_label else None

class StrictRouter(Router):
    def allow_migrate(self, db, app_label, **hints):
        return (db == "legacy") == (app_label == self.app_label)
"""
# The app's name sorts after ours, so Django runs its migrations later unless it is told otherwise.
MODELS = """
from django.db import models

class Event(models.Model):
    name = models.TextField()

    class Meta:
        db_table = "{table}"
"""
LEGACY = 'DATABASES["legacy"] = MYSQL\n'
PUBLISH_IN_LEGACY = """
from django.db import transaction
from servicekit.outbox import NewEvent, publish

with transaction.atomic("legacy"):
    publish(NewEvent("order.placed", 7, {}, topic="orders"))
"""


class Project:
    def __init__(self, directory: Path) -> None:
        self.directory = directory
        for package in ("mysql_like", "worker"):
            (directory / package).mkdir()
            (directory / package / "__init__.py").touch()
        (directory / "mysql_like/base.py").write_text(BACKEND)

    def write(self, settings: str = "", table: str = "free_name") -> None:
        (self.directory / "settings.py").write_text(SETTINGS + settings)
        (self.directory / "worker/models.py").write_text(MODELS.format(table=table))

    def manage(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        return run(self.directory, sys.executable, "-B", "-m", "django", *arguments, "--settings=settings")

    def must(self, *arguments: str) -> str:
        return must(self.directory, sys.executable, "-B", "-m", "django", *arguments, "--settings=settings")


@pytest.fixture
def project(tmp_path: Path) -> Project:
    return Project(tmp_path)


@pytest.mark.full
@pytest.mark.parametrize("command", ["migrate", "worker"])
def test_an_unsupported_database_stops_the_command(project: Project, command: str) -> None:
    project.write('DATABASES["default"] = MYSQL')
    done = project.manage(command)
    assert done.returncode == 1
    for app in ("outbox", "inbox"):
        assert f"servicekit.{app}: (servicekit.E007) Its tables are in the database 'default', which is mysql" in done.stderr
    assert not (project.directory / "mysql.sqlite3").exists()


@pytest.mark.full
@pytest.mark.parametrize(
    ("settings", "refused"),
    [
        ("", []),
        ('DATABASE_ROUTERS = [Router("worker")]', []),
        ('DATABASE_ROUTERS = [Router("servicekit_inbox")]', ["servicekit.inbox"]),
        ('DATABASE_ROUTERS = [Router("servicekit_outbox")]', ["servicekit.outbox"]),
        ('OUTBOX_DATABASES = ["default", "legacy"]', ["servicekit.outbox"]),
        ('DATABASES["default"] = MYSQL; INSTALLED_APPS = ["servicekit"]', []),
    ],
)
def test_only_a_database_with_our_tables_must_be_supported(project: Project, settings: str, refused: list[str]) -> None:
    project.write(LEGACY + settings)
    done = project.manage("check")
    assert [line.partition(":")[0] for line in done.stderr.splitlines() if "servicekit.E007" in line] == refused
    assert done.returncode == (1 if refused else 0), done.stderr


@pytest.mark.ci
def test_a_routed_database_of_another_vendor_has_no_outbox(project: Project) -> None:
    project.write(LEGACY + 'DATABASE_ROUTERS = [Router("worker")]')
    assert "'legacy', which is mysql. Only SQLite and PostgreSQL" in project.manage("shell", "-c", PUBLISH_IN_LEGACY).stderr


@pytest.mark.full
def test_the_hint_resolves_a_clash_and_keeps_the_rows(project: Project) -> None:
    project.write('INSTALLED_APPS = ["worker"]', table="outbox_event")
    project.must("makemigrations", "worker")
    project.must("migrate")
    project.must("shell", "-c", "Event.objects.create(name='kept')")
    project.write(table="outbox_event")
    error = project.manage("migrate").stderr
    assert "worker.Event: (servicekit.E008) Its table 'outbox_event' is also a table of servicekit.outbox" in error

    project.write(table=error.partition('Set db_table = "')[2].partition('"')[0])
    project.must("makemigrations", "--name", "rename")
    with (project.directory / "worker/migrations/0002_rename.py").open("a") as migration:
        migration.write(f"    {error.split('`')[1]}\n")
    project.must("migrate")
    with closing(sqlite3.connect(project.directory / "db.sqlite3")) as connection:
        assert connection.execute("SELECT name FROM app_outbox_event").fetchall() == [("kept",)]
        assert connection.execute("SELECT topic FROM outbox_event").fetchall() == []
    (project.directory / "db.sqlite3").unlink()
    project.must("migrate")


@pytest.mark.full
@pytest.mark.parametrize(("router", "is_warned"), [("Router", True), ("StrictRouter", False)])
def test_with_routers_a_clash_is_a_warning_unless_they_keep_the_tables_apart(
    project: Project, router: str, is_warned: bool
) -> None:
    project.write(f'{LEGACY}DATABASE_ROUTERS = [{router}("worker")]', table="outbox_event")
    assert ("servicekit.W008" in project.must("check")) == is_warned


def messages_with(monkeypatch: pytest.MonkeyPatch, fields: dict | None = None, **options: object) -> list[str]:
    """Return the check's messages for the sample service, if that had one more model with these options in its Meta."""
    with isolate_apps():
        meta = type("Meta", (), {"app_label": "shop", **options})
        model = type("Thing", (models.Model,), {"__module__": "shop.models", "Meta": meta, **(fields or {})})
    installed = apps.get_models()
    monkeypatch.setattr(apps, "get_models", lambda: [*installed, model])
    return [f"{message.id} {message.hint}" for message in database_checks.check_table_names()]


@pytest.mark.parametrize(
    ("table", "migration"),
    [
        ("outbox_event", ("servicekit_outbox", "0001_initial")),
        ("relay_lease", ("servicekit_outbox", "0001_initial")),
        ("idempotency_key", ("servicekit_outbox", "0002_idempotency_keys")),
        ("log_standing", ("servicekit_outbox", "0004_ledger")),
        ("log_position", ("servicekit_outbox", "0004_ledger")),
        ("consumed_event", ("servicekit_inbox", "0001_initial")),
        ("consumed_position", ("servicekit_inbox", "0001_initial")),
        ("closed_letter", ("servicekit_inbox", "0003_closed_letters")),
        ("worker_lease", ("servicekit_ids", "0001_initial")),
    ],
)
def test_a_clash_names_the_migration_that_creates_our_table(
    monkeypatch: pytest.MonkeyPatch, table: str, migration: tuple
) -> None:
    (message,) = messages_with(monkeypatch, db_table=table)
    assert message.startswith("servicekit.E008") and f"run_before = [{migration!r}]" in message


@pytest.mark.parametrize("is_indexed", [True, False])
def test_a_clash_names_the_indexes_that_both_tables_have(database, monkeypatch: pytest.MonkeyPatch, is_indexed: bool) -> None:
    (index,) = [
        name
        for name, constraint in connection.introspection.get_constraints(connection.cursor(), "consumed_event").items()
        if constraint["columns"] == ["consumed_at"] and constraint["index"]
    ]
    (message,) = messages_with(monkeypatch, {"consumed_at": models.DateTimeField(db_index=is_indexed)}, db_table="consumed_event")
    assert (index in message) == is_indexed


def test_an_unmanaged_model_may_read_our_table(monkeypatch: pytest.MonkeyPatch) -> None:
    assert messages_with(monkeypatch, db_table="outbox_event", managed=False) == []
