"""Adds an index for listing the comments of one writer."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("comment", "0001_initial")]
    operations = [migrations.AddIndex("comment", models.Index(fields=["writer_id", "-id"], name="comment_writer"))]
