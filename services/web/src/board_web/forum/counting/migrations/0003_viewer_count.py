"""Adds the number of a post's viewers. It stays null for the posts that have views already."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("counting", "0002_first_day")]
    operations = [migrations.AddField("views", "viewer_count", models.PositiveBigIntegerField(null=True))]
