"""Drops the counts of a post's first day, and lists the recent posts whose viewers 1.4.0 may have failed to count."""

from datetime import timedelta
from typing import Any

from django.db import migrations, models
from django.utils import timezone
from servicekit.ids import first_imported_id

LIST = """
    INSERT INTO suspect_count (article_id, view_count, viewer_count)
    SELECT article_id, view_count, viewer_count FROM article_views WHERE viewer_count < view_count AND article_id >= %s
"""


def list_suspects(apps: Any, schema_editor: Any) -> None:
    lowest_ranked_id = first_imported_id(timezone.now() - timedelta(days=30))
    schema_editor.execute(LIST, [lowest_ranked_id])


class Migration(migrations.Migration):
    dependencies = [("counting", "0003_viewer_count")]
    operations = [
        migrations.RemoveField("views", "first_day_count"),
        migrations.RemoveField("views", "first_day_version"),
        migrations.RemoveField("views", "first_day_at"),
        migrations.CreateModel(
            "SuspectCount",
            fields=[
                ("article_id", models.BigIntegerField(primary_key=True, serialize=False)),
                ("view_count", models.PositiveBigIntegerField()),
                ("viewer_count", models.PositiveBigIntegerField()),
            ],
            options={"db_table": "suspect_count"},
        ),
        migrations.RunPython(list_suspects, migrations.RunPython.noop),
    ]
