"""Converts a small search index in place to format version (shape) 5, so that search works right after an upgrade.

Shape 2 has other search terms than shape 1, which are made again from the stored texts, and shapes 3 to 5 each add a column.
The migration uses the current code, so it runs only while that code's SHAPE is 5. In all other cases the worker builds the index
from the Kafka log.
"""

from django.apps.registry import Apps
from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from search.engines import run
from search.entries import Entries, Entry
from search.positions import IndexPositions
from search.tables import LIVE, NEXT, SHAPE

# Converting more entries would delay the start of the board for too long.
ENTRIES_MAX, BATCH = 20_000, 200
POSITION = "topic, number, topic_id, first_offset, next_offset, end_offset, current_ms"  # The columns of the Kafka offsets.


def reindex(apps: Apps, editor: BaseDatabaseSchemaEditor) -> None:
    with LIVE.engine.writing():
        ((count,),) = run("SELECT count(*) FROM live_entry")
        if SHAPE != 5 or not 0 < count <= ENTRIES_MAX or IndexPositions(LIVE).has_current_shape():
            return
        NEXT.drop()  # NEXT is a second set of the index's tables (next_*), which replaces LIVE (live_*) at the end.
        NEXT.create()
        run("DELETE FROM next_position")
        run(f"INSERT INTO next_position ({POSITION}) SELECT {POSITION} FROM live_position")  # noqa: S608 - fixed names
        for offset in range(0, count, BATCH):
            for row in run("SELECT * FROM live_entry ORDER BY article_id, comment_id LIMIT %s OFFSET %s", [BATCH, offset]):
                entry = Entry(*row)
                Entries(NEXT).replace(Entry(entry.article_id, entry.comment_id), entry)  # Replacing an empty entry inserts.
        LIVE.drop()
        NEXT.rename(LIVE)


class Migration(migrations.Migration):
    # The engine takes its write lock before it opens the transaction.
    atomic = False
    dependencies = [("search", "0001_initial")]
    operations = [migrations.RunPython(reindex, migrations.RunPython.noop)]
