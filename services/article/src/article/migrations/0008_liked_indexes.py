"""Adds the indexes for listing articles by their number of likes."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0007_tombstones")]

    operations = [
        migrations.AddIndex("article", models.Index(fields=["-like_count", "-id"], name="article_liked")),
        migrations.AddIndex("article", models.Index(fields=["board", "-like_count", "-id"], name="article_board_liked")),
    ]
