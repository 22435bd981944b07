"""The Django system checks of where servicekit's tables are: in a supported database, and under names that no other model has.

They read only the settings, the routers and the models, so they need no connection. `migrate` and `worker` run them first.
"""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from django.apps import apps
from django.core.checks import ERROR, WARNING, CheckMessage, Error
from django.core.exceptions import ImproperlyConfigured
from django.db import connections, router
from django.db.models import Model

from servicekit.outbox import databases

TAG = "servicekit_tables"


def check_vendors(**_: Any) -> list[CheckMessage]:
    """Refuse an outbox or an inbox in a database that is neither SQLite nor PostgreSQL. Other databases may be anything."""
    errors: list[CheckMessage] = []
    for app, alias, remedy in _places():
        vendor = connections[alias].vendor
        # An empty entry in DATABASES has the vendor "unknown", and Django has its own message for that.
        if vendor not in (*databases.VENDORS, "unknown"):
            text = f"Its tables are in the database {alias!r}, which is {vendor}. Only SQLite and PostgreSQL are supported."
            hint = f"Use one of them for {alias!r}, or {remedy}. If you do not use {app}, remove it from INSTALLED_APPS."
            errors.append(Error(text, hint, obj=app, id="servicekit.E007"))
    return errors


def _places() -> Iterator[tuple[str, str, str]]:
    """Yield the name of an app, the alias of a database that holds its tables, and how to choose another database."""
    if apps.is_installed("servicekit.outbox"):
        with suppress(ImproperlyConfigured):  # The worker and `publish` report an invalid setting themselves.
            for alias in databases.aliases():
                yield "servicekit.outbox", alias, f"list only such databases in {databases.SETTING}, and publish in those"
    if apps.is_installed("servicekit.inbox"):
        from servicekit.inbox.models import database  # noqa: PLC0415 - its app is optional

        with suppress(Exception):  # A router that needs a tenant may raise anything without one.
            alias = connections[database()].alias
            yield "servicekit.inbox", alias, "route servicekit_inbox and your handlers' models to such a database"


def check_table_names(**_: Any) -> list[CheckMessage]:
    """Explain how to resolve a clash of table names, of which Django's own check (models.E028) says only that it exists."""
    models = [model for model in apps.get_models() if model._meta.managed and not model._meta.proxy]
    ours = {model._meta.db_table: model for model in models if model.__module__.startswith("servicekit.")}
    messages = []
    for model in models:
        our_model = ours.get(model._meta.db_table, model)
        if our_model is not model and _may_share_a_database(model, our_model):
            messages.append(_clash(model, our_model))
    return messages


def _may_share_a_database(*models: type[Model]) -> bool:
    try:
        return any(all(router.allow_migrate_model(alias, model) for model in models) for alias in connections)
    except Exception:  # noqa: BLE001 - a router that needs a tenant may raise anything without one
        return True


def _clash(model: type[Model], our_model: type[Model]) -> CheckMessage:
    table, our_app = model._meta.db_table, our_model._meta.app_config.name
    hint = f'Set db_table = "app_{table}" or another free name in the Meta of your model, and run makemigrations.'
    if migration := _creating_migration(our_model):
        hint += (
            f" If the new migration renames your table, add `run_before = [{migration!r}]` to it, so that the name is free in"
            " time, also in a new database. The rows are kept."
        )
    if indexes := sorted(_index_names(model) & _index_names(our_model)):
        hint += (
            f" A renamed table keeps the names of its indexes, and {our_app} needs these too: {', '.join(indexes)}. Free each in"
            ' that migration, with RunSQL("ALTER INDEX name RENAME TO other_name"), or on SQLite by DROP INDEX and CREATE INDEX.'
        )
    # As in Django's own check, this is only a warning with routers, because a project may migrate each app to its own database.
    level, letter = (WARNING, "W") if router.routers else (ERROR, "E")
    text = f"Its table {table!r} is also a table of {our_app}, which cannot use another name."
    return CheckMessage(level, text, hint, obj=model, id=f"servicekit.{letter}008")


def _index_names(model: type[Model]) -> set[str]:
    """Return the names of the indexes that Django creates for the model's fields. It derives them from table and column."""
    names = set()
    for connection in connections.all():
        if connection.vendor in databases.VENDORS:
            editor: Any = connection.schema_editor()  # Django has no public way to get these names.
            for field in model._meta.local_fields:
                names |= {str(statement.parts["name"]) for statement in editor._field_indexes_sql(model, field)}
    return names


def _creating_migration(model: type[Model]) -> tuple[str, str] | None:
    """Return the app label and the name of the migration that creates the model, or None if its migrations are turned off."""
    from django.db.migrations import CreateModel  # noqa: PLC0415 - every process imports this file, and few have a clash
    from django.db.migrations.loader import MigrationLoader  # noqa: PLC0415

    loader = MigrationLoader(None, load=False)
    loader.load_disk()
    for (app_label, name), migration in loader.disk_migrations.items():
        created = [operation.name for operation in migration.operations if isinstance(operation, CreateModel)]
        if app_label == model._meta.app_label and model.__name__ in created:
            return app_label, name
    return None
