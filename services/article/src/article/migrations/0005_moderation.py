"""Adds the fields for locking and pinning articles, and indexes for finding the articles and likes of one person."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0004_board_staff_only")]
    operations = [
        migrations.AddField("article", "locked", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("article", "pinned", models.BooleanField(db_default=False, default=False)),
        migrations.AddField("article", "moderation_version", models.PositiveBigIntegerField(db_default=0, default=0)),
        migrations.AddIndex("article", models.Index(fields=["writer_id", "-id"], name="article_writer")),
        migrations.AddIndex(
            "article", models.Index(fields=["board", "-id"], condition=models.Q(pinned=True), name="article_pinned")
        ),
        migrations.AddIndex("like", models.Index(fields=["user_id", "-article"], name="like_user")),
    ]
