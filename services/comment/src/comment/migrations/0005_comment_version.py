"""Adds `version` to comments, for optimistic locking of edits."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("comment", "0004_modified_at")]
    operations = [migrations.AddField("comment", "version", models.PositiveBigIntegerField(db_default=1, default=1))]
