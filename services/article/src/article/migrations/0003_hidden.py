"""Adds `hidden_reason` to articles, so that staff can hide them."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("article", "0002_boards")]
    operations = [
        migrations.AddField(
            "article", "hidden_reason", models.CharField(db_default="", default="", max_length=200), preserve_default=True
        )
    ]
