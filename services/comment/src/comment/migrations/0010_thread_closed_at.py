"""Adds the time at which a thread was closed, because its author was deleting the article."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("comment", "0009_comment_thread_time")]

    operations = [migrations.AddField("thread", "closed_at", models.DateTimeField(null=True))]
