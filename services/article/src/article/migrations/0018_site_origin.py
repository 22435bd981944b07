"""Records where the site's audience comes from, so that a site that exists keeps its readers."""

from typing import Any

from django.db import migrations, models

# A database with a row in one of these tables has been in use. The outbox fills the last two at the worker's first start.
SIGNS_OF_USE = {"article", "article_tombstone", "relay_lease", "log_standing"}


def mark_inherited(apps: Any, editor: Any) -> None:
    sites = apps.get_model("article", "Site").objects.using(editor.connection.alias)
    with editor.connection.cursor() as cursor:
        for table in SIGNS_OF_USE.intersection(editor.connection.introspection.table_names(cursor)):
            cursor.execute(f"SELECT 1 FROM {table} LIMIT 1")  # noqa: S608 - the names are constants
            if cursor.fetchone():
                sites.get_or_create(id=1)
    sites.update(origin="inherited")


class Migration(migrations.Migration):
    dependencies = [("article", "0017_mark_emptied")]

    operations = [
        migrations.AddField("site", "origin", models.CharField(db_default="inherited", default="default", max_length=16)),
        migrations.RunPython(mark_inherited, migrations.RunPython.noop),
    ]
