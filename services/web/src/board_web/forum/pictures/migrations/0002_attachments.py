"""Adds `name`, so that the picture table can also hold attached files. It is the file name, and empty for a picture."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [("pictures", "0001_initial")]

    operations = [migrations.AddField("picture", "name", models.CharField(db_default="", default="", max_length=255))]
