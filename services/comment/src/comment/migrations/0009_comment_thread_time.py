"""Adds the index with which a deletion finds the newest remaining comment without reading the whole thread."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("comment", "0008_comment_edited_by_staff"),
    ]

    operations = [
        migrations.AddIndex(
            model_name="comment",
            index=models.Index(fields=["article_id", "created_at"], name="comment_thread_time"),
        ),
    ]
