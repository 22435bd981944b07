"""Adds the mark of an edit by staff."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("comment", "0007_tombstones"),
    ]

    operations = [
        migrations.AddField(
            model_name="comment",
            name="edited_by_staff",
            field=models.BooleanField(db_default=False, default=False),
        ),
    ]
