"""Adds `position` and `listed` to boards, so that staff can reorder the menu. Until they do, boards are sorted by id."""

from django.db import migrations, models

LAST = 2**31 - 1


class Migration(migrations.Migration):
    dependencies = [("article", "0005_moderation")]

    operations = [
        migrations.AddField("board", "listed", models.BooleanField(db_default=True, default=True)),
        migrations.AddField("board", "position", models.IntegerField(db_default=LAST, default=LAST)),
    ]
