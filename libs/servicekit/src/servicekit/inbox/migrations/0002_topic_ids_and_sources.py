"""Positions get the id of their topic, and events their source. Both are empty in existing rows."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("servicekit_inbox", "0001_initial")]
    operations = [
        migrations.AddField("consumedposition", "topic_id", models.TextField(default="", db_default="")),
        migrations.AddField("consumedevent", "source", models.TextField(default="", db_default="")),
    ]
