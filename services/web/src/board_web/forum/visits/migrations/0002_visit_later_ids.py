"""Adds the comments that a member has seen although older ones, on other pages of the thread, are still unseen."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("visits", "0001_initial")]

    operations = [migrations.AddField("visit", "later_ids", models.TextField(default="", db_default=""))]
