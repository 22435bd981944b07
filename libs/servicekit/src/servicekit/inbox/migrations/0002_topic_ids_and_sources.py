"""Adds Kafka's topic id to stored offsets, to detect a recreated topic, and the publisher to handled events. Old rows get ""."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("servicekit_inbox", "0001_initial")]
    operations = [
        migrations.AddField("consumedposition", "topic_id", models.TextField(default="", db_default="")),
        migrations.AddField("consumedevent", "source", models.TextField(default="", db_default="")),
    ]
