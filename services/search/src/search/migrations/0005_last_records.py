"""Converts a search index of shape 4, whose positions have no column for the last record. Its entries stay as they are.

The migration uses the current code, so it runs only while that code's SHAPE is 5. Otherwise the worker builds the index again.
"""

from importlib import import_module

from django.apps.registry import Apps
from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from search.engines import run
from search.positions import IndexPositions
from search.tables import LIVE, NEXT, SHAPE

POSITION = import_module("search.migrations.0002_reindex").POSITION


def add_last_records(apps: Apps, editor: BaseDatabaseSchemaEditor) -> None:
    with LIVE.engine.writing():
        if SHAPE != 5 or IndexPositions(LIVE).shape() != 4:
            return
        # The table is replaced, because SQLite cannot change the default of the column `shape`.
        NEXT.drop()
        NEXT.create()
        run("DELETE FROM next_position")
        run(f"INSERT INTO next_position ({POSITION}) SELECT {POSITION} FROM live_position")  # noqa: S608 - fixed names
        run("DROP TABLE live_position")
        run("ALTER TABLE next_position RENAME TO live_position")
        NEXT.drop()


class Migration(migrations.Migration):
    # The engine takes its write lock before it opens the transaction.
    atomic = False
    dependencies = [("search", "0004_is_emptied")]
    operations = [migrations.RunPython(add_last_records, migrations.RunPython.noop)]
