"""Converts a small search index of shape 2, which has no column for polls, in the same way as the previous migration."""

from importlib import import_module

from django.db import migrations

reindex = import_module("search.migrations.0002_reindex").reindex


class Migration(migrations.Migration):
    # The engine takes its write lock before it opens the transaction.
    atomic = False
    dependencies = [("search", "0002_reindex")]
    operations = [migrations.RunPython(reindex, migrations.RunPython.noop)]
