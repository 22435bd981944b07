"""Adds the mark of an edit by staff."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("article", "0012_poll_totals_and_backfill"),
    ]

    operations = [
        migrations.AddField(
            model_name="article",
            name="edited_by_staff",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
