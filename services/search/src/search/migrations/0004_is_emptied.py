"""Converts a small search index of shape 3, which has no column for emptied posts, in the same way as the previous migrations."""

from importlib import import_module

from django.db import migrations

reindex = import_module("search.migrations.0002_reindex").reindex


class Migration(migrations.Migration):
    # The engine takes its write lock before it opens the transaction.
    atomic = False
    dependencies = [("search", "0003_poll_text")]
    operations = [migrations.RunPython(reindex, migrations.RunPython.noop)]
