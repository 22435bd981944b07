"""Adds the last record before each position, to detect a log that went back. Old rows get "", and the worker fills them in."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("servicekit_inbox", "0003_closed_letters")]
    operations = [migrations.AddField("consumedposition", "last_record", models.TextField(default="", db_default=""))]
