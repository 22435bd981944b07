"""Adds the time zone to the site's settings. It begins empty, so an existing board keeps its zone."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("site", "0002_look_and_mode")]

    operations = [migrations.AddField("site", "zone", models.CharField(db_default="", default="", max_length=100))]
