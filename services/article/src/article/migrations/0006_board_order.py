"""Adds each board's `position` in the menu, and whether it is `listed` there. Until staff move them, boards sort by id."""

from django.db import migrations, models

LAST = 2**31 - 1  # The largest integer, so that a board which nobody has moved sorts last.


class Migration(migrations.Migration):
    dependencies = [("article", "0005_moderation")]

    operations = [
        migrations.AddField("board", "listed", models.BooleanField(db_default=True, default=True)),
        migrations.AddField("board", "position", models.IntegerField(db_default=LAST, default=LAST)),
    ]
