"""Adds what is needed to pass the decisions about an imported text on to its new writer."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("notification", "0006_block_changes")]

    operations = [
        migrations.AddField("text", "handed_over_at", models.DateTimeField(null=True)),
        migrations.AddField("notification", "staff_id", models.BigIntegerField(null=True)),
    ]
