"""Adds what finds the copies that a deletion erases. Existing ones get the present time, so that no earlier deletion does."""

from django.db import migrations, models
from django.db.models.functions import Now


class Migration(migrations.Migration):
    dependencies = [("moderation", "0004_closable_from")]
    operations = [
        migrations.AddField("report", "article_id", models.BigIntegerField(null=True)),
        migrations.AddField("report", "article_writer_id", models.BigIntegerField(null=True)),
        migrations.AddField("reportedtext", "erasable_from", models.DateTimeField(null=True, db_default=Now())),
    ]
