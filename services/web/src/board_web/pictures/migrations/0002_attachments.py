"""Attachments share the table of pictures, and have a name."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("pictures", "0001_initial")]

    operations = [migrations.AddField("picture", "name", models.CharField(db_default="", default="", max_length=255))]
