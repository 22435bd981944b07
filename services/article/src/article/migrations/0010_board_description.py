"""Adds the description of a board."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0009_reading")]
    operations = [migrations.AddField("board", "description", models.CharField(max_length=300, default="", db_default=""))]
