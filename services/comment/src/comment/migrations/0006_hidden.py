"""Adds `hidden_reason` to comments, so that staff can hide them."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("comment", "0005_comment_version")]
    operations = [migrations.AddField("comment", "hidden_reason", models.CharField(db_default="", default="", max_length=200))]
