"""Rewrites an SQLite database that was written without `secure_delete`: now, while no request waits for it."""

from typing import Any

from django.db import migrations


def vacuum(apps: Any, schema_editor: Any) -> None:
    if schema_editor.connection.vendor == "sqlite":
        schema_editor.execute("VACUUM")


class Migration(migrations.Migration):
    # VACUUM cannot run in a transaction.
    atomic = False
    operations = [migrations.RunPython(vacuum, migrations.RunPython.noop)]
