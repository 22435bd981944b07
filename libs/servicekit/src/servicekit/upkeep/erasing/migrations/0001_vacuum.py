"""Runs VACUUM once, because an SQLite file written without `PRAGMA secure_delete` still holds the text of deleted rows.

VACUUM blocks all writers, so it runs in a migration, while the service handles no requests.
"""

from typing import Any

from django.db import migrations


def vacuum(apps: Any, schema_editor: Any) -> None:
    if schema_editor.connection.vendor == "sqlite":
        schema_editor.execute("VACUUM")


class Migration(migrations.Migration):
    # VACUUM cannot run in a transaction.
    atomic = False
    operations = [migrations.RunPython(vacuum, migrations.RunPython.noop)]
